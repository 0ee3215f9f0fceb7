// Talks to the node that has served the page.

/** A request that has failed. The status is 0 if the node has not answered. */
export class Failure extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** What is kept in this browser. It stands in for localStorage where the user has turned that off. @type {Map<string, string>} */
const kept = new Map();

/** @param {string} name */
export function recall(name) {
  try {
    return localStorage.getItem(location.pathname + name) ?? kept.get(name);
  } catch {
    return kept.get(name);
  }
}

/** Keeps a value under this page's path, since a proxy may serve several nodes under one origin. @param {string} name @param {string} value */
export function remember(name, value) {
  kept.set(name, value);
  try {
    localStorage.setItem(location.pathname + name, value);
  } catch {
    // It lasts until the page is closed.
  }
}

/**
 * Asks the node. With a body, it is a POST.
 * @param {string} path
 * @param {number} seconds how long the node may take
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
    throw new Failure(0, "the node does not answer");
  }
  if (!response.ok) throw new Failure(response.status, answer.error);
  return answer;
}
