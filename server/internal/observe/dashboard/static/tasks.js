// The progress and outcome of rebalances, failovers and drains, and the progress of the cluster's other operations.
// The node formats bytes, rate and remaining time, so that they read as in cachectl.

import { h } from "./dom.js";
import { bytes, duration, exact, some } from "./format.js";
import { changed, latest } from "./state.js";

/** @typedef {import("./dom.js").Content} Content */
/** @typedef {"running" | "complete" | "incomplete" | "cancelled"} Outcome */

/**
 * A failover or a drain that this browser tab has started.
 * @typedef {{drain: boolean, before: Member, stuck: number, left: number, movedAt: number, outcome: Outcome}} Handover
 */

const stallMs = 5000; // a failover counts as incomplete after this time without progress
const maxOperations = 5; // banners; after a restart, each node has an operation

/** Keyed by node ID. @type {Map<string, Handover>} */
const handovers = new Map();
let watched = 0; // ID of the rebalance whose outcome is shown: one that this tab has started or seen running

/** @param {number} id */
export function watchRebalance(id) {
  watched = id;
}

/** @param {Member} before @param {boolean} drain @param {number} stuck slots that cannot move */
export function watchHandover(before, drain, stuck) {
  handovers.set(before.id, { drain, before, stuck, left: -1, movedAt: 0, outcome: "running" });
}

/** @param {string} id of the node */
export const forgetHandover = (id) => handovers.delete(id);

/** Dismisses the operations that have ended, or all. */
export function dismissTasks(all = false) {
  const r = latest("status")?.rebalance;
  const hasEnded = r?.id === watched && r.state !== "running"; // the status may not show a new rebalance yet
  if (all || hasEnded) watched = 0;
  for (const [id, task] of handovers) if (all || task.outcome !== "running") handovers.delete(id);
}

/** @param {string} name @param {Outcome} outcome @param {number} part from 0 to 1 @param {string} text @param {Content} button */
function banner(name, outcome, part, text, button) {
  return h("section.card.task", { key: name, "aria-label": name, "data-outcome": outcome },
    h("h2", { "aria-live": "polite" }, `${name} ${outcome}`), h("p.faint", {}, text), button,
    outcome === "running" && h("progress", { max: 1, value: part.toFixed(3), "aria-label": name }));
}

/** @param {() => void} forget */
const dismiss = (forget) => h("button", { onclick: () => { forget(); changed(); } }, "Dismiss");

/** @param {Progress} p */
const shareOf = (p) => (p.bytes > 0 ? p.bytes_done / p.bytes : 0);

/** @param {Operation} o */
const operationBanner = (o) => banner(o.name.replace(/^./, (c) => c.toUpperCase()), "running", shareOf(o), `${o.text}.`, null);

/** @param {Rebalance} r @param {Content} stopButton */
function rebalanceBanner(r, stopButton) {
  const running = r.state === "running";
  if (running) watched = r.id;
  if (r.state === "none" || r.id !== watched) return null;
  const part = r.slots_done / Math.max(1, r.slots);
  const outcome = r.state !== "done" ? r.state : part < 1 ? "incomplete" : "complete";
  let text = `Moved ${exact(r.slots_done)} of ${some(r.slots, "slot")}`;
  text += r.progress ? `: ${r.progress.text}.` : ` (${bytes(r.bytes_done)} of ${bytes(r.bytes)}) in ${duration(r.elapsed_ms / 1000)}.`;
  if (outcome === "incomplete") text += " A node became unavailable. Rebalance again.";
  return banner("Rebalance", outcome, r.progress?.bytes ? shareOf(r.progress) : part, text, running ? stopButton : dismiss(() => (watched = 0)));
}

/** @param {Handover} task @param {Status} status */
function handoverBanner(task, { cluster, now_ms }) {
  const { before, drain, stuck } = task;
  const node = cluster.nodes.find((m) => m.id === before.id && m.state !== "down");
  // A drained node keeps its replicas if too few other nodes can take them.
  const able = cluster.nodes.filter((m) => m !== node && m.state !== "down" && m.state !== "draining" && !m.degraded).length;
  const toLeave = (/** @type {Member} */ m) => Math.max(0, m.primary_slots - stuck) + (drain && able > cluster.replicas ? m.replica_slots : 0);
  if (task.left !== 0) { // slots may still leave after a stall
    const left = node ? toLeave(node) : 0;
    if (left !== task.left || cluster.slots.migrating > 0) task.movedAt = now_ms;
    task.left = left;
    if (left === 0) task.outcome = node && stuck === 0 ? "complete" : "incomplete";
    else if (!drain && now_ms - task.movedAt > stallMs && !cluster.unknown_since) task.outcome = "incomplete";
  }
  let text = node ? `The node has ${some(node.primary_slots, "primary slot")} and ${some(node.replica_slots, "replica slot")}.` : "The node is unavailable.";
  if (stuck > 0) text += ` ${some(stuck, "slot")} had no in-sync replica. Try again when replication is in sync.`;
  const copying = drain && task.outcome === "running" && cluster.operations?.find((o) => o.kind === "drain");
  if (copying) text += ` Copied ${copying.text}.`;
  const part = copying ? shareOf(copying) : Math.max(0, 1 - task.left / Math.max(1, toLeave(before)));
  return banner(`${drain ? "Drain" : "Failover"} of ${before.addr}`, task.outcome, part, text, dismiss(() => forgetHandover(before.id)));
}

/** @param {Status} status @param {Content} stopButton cancels a rebalance */
export function tasks(status, stopButton) {
  const own = [...handovers.values()].map((task) => handoverBanner(task, status));
  const drains = [...handovers.values()].some((task) => task.drain && task.outcome === "running");
  const others = (status.cluster.operations ?? []).filter((o) => o.kind !== "rebalance" && !(drains && o.kind === "drain"));
  const more = others.length - maxOperations;
  return [
    rebalanceBanner(status.rebalance, stopButton), own, others.slice(0, maxOperations).map(operationBanner),
    more > 0 && h("p.note", {}, `${some(more, "more operation")} running.`),
  ];
}
