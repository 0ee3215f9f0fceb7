// Confirmation dialogs and progress bars for cluster operations.

import { ask, Failure } from "./api.js";
import { byId, h, render } from "./dom.js";
import { bytes, duration, exact, sentence, some } from "./format.js";
import { byAddress, nodeName, table } from "./parts.js";
import { changed, latest, reset } from "./state.js";

/** @typedef {import("./dom.js").Content} Content */

/**
 * A failover or a drain that this page has started.
 * @typedef {{drain: boolean, before: Member, stuck: number, left: number, movedAt: number, outcome: string}} Handover
 */

const actionTimeout = 75; // seconds; planning can be slow in a large cluster
const quietMs = 5000; // a failover counts as finished after this time without progress
const endedMs = 60_000; // how long a finished rebalance stays visible

const dialog = /** @type {HTMLDialogElement} */ (byId("confirm"));
let asked = 0; // dialog sequence number, so that a late response cannot change a newer dialog
let dismissed = 0; // id of the rebalance that is no longer shown

/** Keyed by node ID. @type {Map<string, Handover>} */
const handovers = new Map();

/**
 * Shows a confirmation dialog. Cancel has the focus, so that no stray key confirms it.
 * @param {string} question
 * @param {Content} explanation
 * @param {string} verb the label of the confirm button
 * @param {() => Promise<void>} [action] without it, the dialog cannot be confirmed
 */
function confirm(question, explanation, verb, action) {
  const mine = ++asked;
  const draw = (busy = false, error = "") => render(dialog,
    h("form", { onsubmit },
      h("h2", { id: "question" }, question),
      h("div.explanation", { key: "explanation" }, explanation),
      h("p.error", { role: "alert" }, error),
      h("div.buttons", { key: "buttons" },
        h("button", { type: "button", autofocus: true, onclick: () => dialog.close() }, busy ? "Close" : "Cancel"),
        h("button.primary", { disabled: busy || !action }, busy ? "Asking…" : verb))));

  /** @param {Event} e */
  async function onsubmit(e) {
    e.preventDefault();
    if (!action) return;
    draw(true);
    try {
      await action();
      if (mine === asked) dialog.close();
      scrollTo(0, 0); // the progress is shown there
    } catch (error) {
      const failure = /** @type {Failure} */ (error);
      if (failure.status === 401) return reset(true);
      if (mine === asked) {
        draw(false, failure.status === 0 ? "The node has not answered. The cluster may have begun all the same." : sentence(failure.message));
        if (!dialog.open) dialog.showModal();
      }
    }
    changed();
  }

  if (!dialog.open) render(dialog, null); // clear the input fields
  draw();
  if (!dialog.open) dialog.showModal();
}

/** Stops tracking the operations that this page started. Called when a session ends. */
export function forgetActions() {
  asked++;
  handovers.clear();
  dialog.close();
  render(dialog, null);
}

/** @param {string} before @param {string} after */
const change = (before, after) => [h("span.faint.before", {}, `${before} → `), after];

export async function askRebalance() {
  const question = "Rebalance the cluster?";
  confirm(question, h("p", {}, "The leader is making a plan…"), "Rebalance");
  const mine = asked;
  /** @type {Plan | Failure} */
  const plan = await ask("plan", actionTimeout, {}).catch((failure) => failure);
  if (mine !== asked || !dialog.open) return;
  if (plan instanceof Failure) return confirm(question, h("p.error", {}, sentence(plan.message)), "Rebalance");
  if (plan.slots === 0) return confirm(question, h("p", {}, "The cluster is balanced. No slot would move."), "Rebalance");
  confirm(question, [
    h("p", {}, `${some(plan.slots, "slot")} would move, and the nodes would send ${bytes(plan.bytes)}. Clients go on working meanwhile.`),
    table(plan.nodes.sort((a, b) => byAddress(a.addr, b.addr)), (n) => n.addr, [
      ["Node", "wide", (n) => nodeName(n.addr)],
      ["Slots", "num", (n) => change(exact(n.before.slots), exact(n.after.slots))],
      ["Memory", "num", (n) => change(bytes(n.before.total_bytes), bytes(n.after.total_bytes))],
    ]),
    h("label", {}, "MB/s from each node", h("input", { id: "rate", type: "number", min: 0.001, max: 1 << 20, step: "any", placeholder: "no limit" })),
  ], "Rebalance", async () => {
    const rate = Math.round(Number(/** @type {HTMLInputElement} */ (byId("rate")).value) * (1 << 20));
    if ((await ask("rebalance", actionTimeout, { rate })).id === 0) throw new Failure(409, "there is nothing to move any more");
  });
}

/** @param {Member} node @param {boolean} drain */
async function handOver(node, drain) {
  const { stuck } = await ask(drain ? "drain" : "failover", actionTimeout, { node: node.id });
  handovers.set(node.id, { drain, before: node, stuck, left: -1, movedAt: 0, outcome: "" });
}

/** @param {Member} node */
export function askFailover(node) {
  const text = `The node hands its ${some(node.primary_slots, "slot")} to the nodes that have copies of them. No request fails. ` +
    "It keeps its copies, and gets slots again after a restart or a rebalance.";
  confirm(`Fail over ${node.addr}?`, h("p", {}, text), "Fail over", () => handOver(node, false));
}

/** @param {Member} node */
export function askDrain(node) {
  const text = `The node hands over its ${some(node.primary_slots, "slot")}, and its copies are made anew at other nodes. No request fails. ` +
    "It gets no slots until you end the drain, even after a restart.";
  confirm(`Drain ${node.addr}?`, h("p", {}, text), "Drain", () => handOver(node, true));
}

/** @param {Member} node */
export function askUndrain(node) {
  confirm(`End the drain of ${node.addr}?`, h("p", {}, "The node may get slots again. A rebalance gives it its share."), "End the drain", async () => {
    await ask("undrain", actionTimeout, { node: node.id });
    handovers.delete(node.id);
  });
}

function askCancel() {
  confirm("Stop the rebalance?", h("p", {}, "Slots that have moved stay where they are now."), "Stop it", () => ask("cancel", actionTimeout, {}));
}

/** @param {string} key @param {string} title @param {number} part from 0 to 1 @param {string} text @param {Content} button */
function progress(key, title, part, text, button) {
  return h("section.card.task", { key, "aria-label": title },
    h("h2", { "aria-live": "polite" }, title), h("p.faint", {}, text), button, h("progress", { max: 1, value: part.toFixed(3), "aria-label": title }));
}

/** @param {() => void} forget */
const dismiss = (forget) => h("button", { onclick: () => { forget(); changed(); } }, "Dismiss");

/** @param {Rebalance} r @param {number} now the node's clock, in Unix ms */
function rebalanceProgress(r, now) {
  const running = r.state === "running";
  if (r.state === "none" || (!running && (r.id === dismissed || now - r.began_ms - r.elapsed_ms > endedMs))) return null;
  const part = r.slots_done / Math.max(1, r.slots);
  const seconds = r.elapsed_ms / 1000;
  let text = `${exact(r.slots_done)} of ${some(r.slots, "slot")} and ${bytes(r.bytes_done)} of ${bytes(r.bytes)} have moved in ${duration(seconds)}.`;
  const slower = r.bytes > 0 ? Math.min(part, r.bytes_done / r.bytes) : part; // slots that need no full sync move immediately
  if (running && slower > 0) text += ` About ${duration(seconds / slower - seconds)} are left.`;
  if (r.state === "done" && part < 1) text += " Nodes have gone meanwhile, so rebalance again.";
  const title = running ? "A rebalance is running" : r.state === "done" ? "The rebalance is done" : "The rebalance was stopped";
  return progress("rebalance", title, part, text, running ? h("button", { onclick: askCancel }, "Stop…") : dismiss(() => (dismissed = r.id)));
}

/** @param {Handover} task @param {Status} status */
function handoverProgress(task, { cluster, now_ms }) {
  const { before, drain, stuck } = task;
  const node = cluster.nodes.find((m) => m.id === before.id);
  // A drained node keeps its replicas if too few other nodes can take them.
  const able = cluster.nodes.filter((m) => m !== node && m.state !== "down" && m.state !== "draining").length;
  const toLeave = (/** @type {Member} */ m) => Math.max(0, m.primary_slots - stuck) + (drain && able > cluster.replicas ? m.replica_slots : 0);
  if (!task.outcome || (task.outcome === "has left some slots there" && task.left > 0)) { // slots may still leave after a long pause
    const left = node ? toLeave(node) : 0;
    if (left !== task.left || cluster.slots.migrating > 0) task.movedAt = now_ms;
    task.left = left;
    if (!node || node.state === "down") task.outcome = "has ended, because the node is gone";
    else if (left === 0) task.outcome = stuck > 0 ? "has left some slots there" : "is done";
    else if (!drain && now_ms - task.movedAt > quietMs && !cluster.unknown_since) task.outcome = "has left some slots there";
  }
  let text = node ? `The node is primary of ${some(node.primary_slots, "slot")}, and has copies of ${exact(node.replica_slots)}.` : "";
  if (stuck > 0) text += ` No other node has a copy in sync of ${some(stuck, "slot")}.`;
  const title = `The ${drain ? "drain" : "failover"} of ${before.addr} ${task.outcome || "is running"}`;
  return progress(before.id, title, Math.max(0, 1 - task.left / Math.max(1, toLeave(before))), text, dismiss(() => handovers.delete(before.id)));
}

/** Renders the running and recently finished operations. */
export function tasks() {
  const status = latest("status");
  return status && [rebalanceProgress(status.rebalance, status.now_ms), [...handovers.values()].map((task) => handoverProgress(task, status))];
}
