// Knows what the node has said last, and asks again for what is on the screen. A hidden tab asks nothing.

import { ask, Failure } from "./api.js";

/** @typedef {keyof Answers} Name */

/**
 * A wish for an answer. It is asked for again `every` seconds after it has come.
 * @typedef {{name: Name, every: number, query?: string}} Wish
 */

/** @typedef {{query: string, busy: boolean, at: number, error: string, value?: any}} Feed */

const statusPatience = 5; // seconds until the page says that its node does not answer
const viewPatience = 15; // seconds; a view waits for nodes that hang

export const state = {
  needsLogin: false,
  /** When the node answered last, if it does not answer now; otherwise 0. */
  goneSince: 0,
};

/** @type {Map<Name, Feed>} */
const feeds = new Map();
let heardAt = Date.now();
let wishes = /** @returns {Wish[]} */ () => [];
let draw = () => {};
let frame = 0;
let timer = 0;

/** The last answer of a name. @template {Name} N @param {N} name @returns {Answers[N] | undefined} */
export const latest = (name) => feeds.get(name)?.value;

/** Why the last request of a name has failed, or "". @param {Name} name */
export const errorOf = (name) => feeds.get(name)?.error ?? "";

/** Has the page drawn anew, and asks for what it needs by now. */
export function changed() {
  frame ||= requestAnimationFrame(() => {
    frame = 0;
    draw();
  });
  poll();
}

/** Drops all answers. Those that are on their way are dropped when they come. @param {boolean} needsLogin */
export function reset(needsLogin) {
  feeds.clear();
  state.needsLogin = needsLogin;
  state.goneSince = 0;
  changed();
}

/** @param {() => Wish[]} wanted says what the screen needs @param {() => void} drawn draws the page */
export function start(wanted, drawn) {
  wishes = wanted;
  draw = drawn;
  document.addEventListener("visibilitychange", changed);
  changed();
}

function poll() {
  clearTimeout(timer);
  if (document.hidden || state.needsLogin) return;
  let wait = Infinity;
  for (const { name, every, query = "" } of wishes()) {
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
    feed.value = await ask(name + feed.query, name === "status" ? statusPatience : viewPatience);
  } catch (error) {
    failure = /** @type {Failure} */ (error);
  }
  if (feeds.get(name) !== feed) return;
  if (failure?.status === 401) return reset(true);
  Object.assign(feed, { busy: false, at: performance.now(), error: failure?.message ?? "" });
  if (name === "status") {
    if (failure?.status !== 0) heardAt = Date.now();
    state.goneSince = failure?.status === 0 ? heardAt : 0;
  }
  changed();
}
