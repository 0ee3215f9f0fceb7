// HTTP client for the node that served the dashboard.

/** A failed request. The status is 0 if the node did not respond. */
export class Failure extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** In-memory fallback for when localStorage is disabled. @type {Map<string, string>} */
const kept = new Map();

/** @param {string} name */
export function recall(name) {
  try {
    return localStorage.getItem(location.pathname + name) ?? kept.get(name);
  } catch {
    return kept.get(name);
  }
}

/** Stores a value under this page's path, since a proxy may serve several nodes under one origin. @param {string} name @param {string} value */
export function remember(name, value) {
  kept.set(name, value);
  try {
    localStorage.setItem(location.pathname + name, value);
  } catch {
    // The in-memory value lasts until the page is closed.
  }
}

/**
 * Sends a request to the node: a POST if there is a body, otherwise a GET.
 * @param {string} path
 * @param {number} seconds the timeout
 * @param {object} [body]
 * @returns {Promise<any>}
 */
export async function ask(path, seconds, body) {
  let response, answer;
  try {
    response = await fetch(`api/${path}`, {
      method: body ? "POST" : "GET",
      body: body && JSON.stringify(body),
      headers: { "X-Ringcache-Page": recall("token") || "none" },
      signal: AbortSignal.timeout(seconds * 1000),
    });
    answer = await response.json();
  } catch {
    throw new Failure(0, "the node did not respond");
  }
  if (!response.ok) throw new Failure(response.status, answer.error);
  return answer;
}
