// Caches the node's latest responses, and polls for the data on screen. A hidden tab does not poll.

import { ask, Failure } from "./api.js";

/** @typedef {keyof Answers} Name */

/**
 * A polling subscription. The request is repeated `every` seconds after each response.
 * @typedef {{name: Name, every: number, query?: string}} Query
 */

/** @typedef {{query: string, busy: boolean, at: number, error: string, value?: any}} Feed */

const statusTimeout = 5; // seconds until the dashboard reports its node as unreachable
const viewTimeout = 15; // seconds; a view waits for nodes that hang

export const state = {
  needsLogin: false,
  /** Why the last login or user was refused, or "". */
  refusal: "",
  /** The time of the last response if the node is unreachable; otherwise 0. */
  goneSince: 0,
};

/** @type {Map<Name, Feed>} */
const feeds = new Map();
let heardAt = Date.now();
let queries = /** @returns {Query[]} */ () => [];
let draw = () => {};
let frame = 0;
let timer = 0;

/** Returns an endpoint's latest response. @template {Name} N @param {N} name @returns {Answers[N] | undefined} */
export const latest = (name) => feeds.get(name)?.value;

/** Returns the error of an endpoint's latest request, or "". @param {Name} name */
export const errorOf = (name) => feeds.get(name)?.error ?? "";

/** Triggers a redraw, and fetches the data that the dashboard now needs. */
export function changed() {
  frame ||= requestAnimationFrame(() => {
    frame = 0;
    draw();
  });
  poll();
}

/** Discards an endpoint's response, so that it is requested again. @param {Name} name */
export function refetch(name) {
  feeds.delete(name);
  changed();
}

/** Discards all responses, including those in flight. @param {boolean} needsLogin */
export function reset(needsLogin, refusal = "") {
  state.refusal = refusal;
  feeds.clear();
  state.needsLogin = needsLogin;
  state.goneSince = 0;
  changed();
}

/** @param {() => Query[]} wanted returns the endpoints to poll @param {() => void} drawn draws the page */
export function start(wanted, drawn) {
  queries = wanted;
  draw = drawn;
  document.addEventListener("visibilitychange", changed);
  changed();
}

function poll() {
  clearTimeout(timer);
  if (document.hidden || state.needsLogin) return;
  let wait = Infinity;
  for (const { name, every, query = "" } of queries()) {
    if (state.goneSince && name !== "status") continue;
    let feed = feeds.get(name);
    if (!feed || feed.query !== query) {
      feed = { query, busy: false, at: -Infinity, error: "" };
      feeds.set(name, feed);
    }
    if (feed.busy) continue;
    const seconds = feed.error ? Math.min(every, 3) : every;
    const left = feed.at + seconds * 1000 - performance.now();
    if (left > 0) wait = Math.min(wait, left);
    else void load(name, feed);
  }
  if (wait < Infinity) timer = setTimeout(poll, wait);
}

/** @param {Name} name @param {Feed} feed */
async function load(name, feed) {
  feed.busy = true;
  let failure;
  try {
    feed.value = await ask(name + feed.query, name === "status" ? statusTimeout : viewTimeout);
  } catch (error) {
    failure = /** @type {Failure} */ (error);
  }
  if (feeds.get(name) !== feed) return;
  if (failure?.status === 401) return reset(true);
  if (failure?.status === 403) {
    if (name === "status") return reset(true, failure.message);
    feed.value = undefined;
  }
  Object.assign(feed, { busy: false, at: performance.now(), error: failure?.message ?? "" });
  if (name === "status") {
    if (failure?.status !== 0) heardAt = Date.now();
    state.goneSince = failure?.status === 0 ? heardAt : 0;
  }
  changed();
}
