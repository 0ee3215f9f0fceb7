// Cluster operations and their confirmation dialogs.

import { ask, Failure } from "./api.js";
import { byId, h, render } from "./dom.js";
import { bytes, exact, sentence, some } from "./format.js";
import { nodeName, withCode } from "./parts.js";
import { changed, latest, refetch, reset, state } from "./state.js";
import { table } from "./table.js";
import { dismissTasks, forgetHandover, watchHandover, watchRebalance } from "./tasks.js";

/** @typedef {import("./dom.js").Content} Content */

const actionTimeout = 75; // seconds; planning can be slow in a large cluster

const dialog = /** @type {HTMLDialogElement} */ (byId("confirm"));
let asked = 0; // dialog sequence number, so that a late response cannot change a newer dialog
let dialogContent = /** @returns {Content} */ () => null;

/** Reports whether the node is reachable and has a quorum. */
export const canAct = () => !state.goneSince && !latest("status")?.cluster.unknown_since;

export const drawDialog = () => render(dialog, dialogContent());

/**
 * Shows a confirmation dialog. Cancel has the focus, so that no stray key confirms it.
 * @param {string} question
 * @param {string | (() => Content)} explanation
 * @param {string} verb the label of the confirm button
 * @param {() => Promise<void>} [action] without it, the dialog cannot be confirmed
 */
function confirm(question, explanation, verb, action) {
  const mine = ++asked;
  let busy = false;
  let error = "";
  dialogContent = () =>
    h("form", { onsubmit },
      h("h2", { id: "question" }, question),
      h("div.explanation", { key: "explanation" }, typeof explanation === "string" ? h("p", {}, withCode(explanation)) : explanation()),
      h("p.error", { role: "alert" }, withCode(error)),
      h("div.buttons", { key: "buttons" },
        h("button", { type: "button", autofocus: true, onclick: () => dialog.close() }, busy ? "Close" : "Cancel"),
        h("button.primary", { disabled: busy || !action || !canAct() }, busy ? "Working…" : verb)));

  /** @param {Event} e */
  async function onsubmit(e) {
    e.preventDefault();
    if (!action) return;
    [busy, error] = [true, ""];
    drawDialog();
    dismissTasks();
    try {
      await action();
      if (mine === asked) dialog.close();
      scrollTo(0, 0); // the progress is shown there
    } catch (thrown) {
      const failure = /** @type {Failure} */ (thrown);
      if (failure.status === 401) return reset(true);
      busy = false;
      error = failure.status === 0 ? "The node did not respond. The operation may have started anyway." : sentence(failure.message);
      if (mine === asked && !dialog.open) dialog.showModal();
    }
    changed();
  }

  if (!dialog.open) render(dialog, null); // clear the input fields
  drawDialog();
  if (!dialog.open) dialog.showModal();
}

/** Stops tracking the operations that this page started. Called when a session ends. */
export function forgetActions() {
  asked++;
  dismissTasks(true);
  dialog.close();
  dialogContent = () => null;
}

/** @param {string} before @param {string} after */
const change = (before, after) => [h("span.faint.before", {}, `${before} → `), after];

const planTable = table({
  row: (/** @type {Plan["nodes"][0]} */ n) => ({ key: n.addr }),
  sort: "Node",
  limit: 10,
  columns: [
    { name: "Node", style: "wide", value: (n) => n.addr, cell: (n) => nodeName(n.addr) },
    { name: "Primary slots", style: "num", value: (n) => n.after.slots, cell: (n) => change(exact(n.before.slots), exact(n.after.slots)) },
    { name: "Memory", style: "num", value: (n) => n.after.total_bytes, cell: (n) => change(bytes(n.before.total_bytes), bytes(n.after.total_bytes)) },
  ],
});

export async function askRebalance() {
  const question = "Rebalance the cluster?";
  confirm(question, "Planning…", "Rebalance");
  const mine = asked;
  /** @type {Plan | Failure} */
  const plan = await ask("plan", actionTimeout, {}).catch((failure) => failure);
  if (mine !== asked || !dialog.open) return;
  if (plan instanceof Failure) return confirm(question, () => h("p.error", {}, sentence(plan.message)), "Rebalance");
  if (plan.slots === 0) return confirm(question, "The cluster is already balanced.", "Rebalance");
  confirm(question, () => [
    h("p", {}, `${some(plan.slots, "slot")} would move, and the nodes would send ${bytes(plan.bytes)}. The cluster stays available.`),
    planTable(plan.nodes),
    h("label", {}, "Rate limit per node, in MB/s", h("input", { id: "rate", type: "number", min: 0.001, max: 1 << 20, step: "any", placeholder: "no limit" })),
  ], "Rebalance", async () => {
    const rate = Math.round(Number(/** @type {HTMLInputElement} */ (byId("rate")).value) * (1 << 20));
    const { id } = await ask("rebalance", actionTimeout, { rate });
    if (id === 0) throw new Failure(409, "the cluster is already balanced");
    watchRebalance(id);
  });
}

/** @param {Member} node @param {boolean} drain */
async function handOver(node, drain) {
  const { stuck } = await ask(drain ? "drain" : "failover", actionTimeout, { node: node.id });
  watchHandover(node, drain, stuck);
}

/** @param {Member} node */
export function askFailover(node) {
  const text = `In-sync replicas take over the node's ${some(node.primary_slots, "primary slot")}. No request fails. ` +
    "The node remains a replica, and gets no primary slots until it restarts or you rebalance.";
  confirm(`Fail over ${node.addr}?`, text, "Fail over", () => handOver(node, false));
}

/** @param {Member} node */
export function askDrain(node) {
  const text = `The node's ${some(node.primary_slots, "primary slot")} and its replicas move to other nodes. No request fails. ` +
    "The node gets no slots until you undrain it, even after a restart.";
  confirm(`Drain ${node.addr}?`, text, "Drain", () => handOver(node, true));
}

/** @param {Member} node */
export function askUndrain(node) {
  confirm(`Undrain ${node.addr}?`, "The node can hold slots again. Rebalance afterwards to give it its share.", "Undrain", async () => {
    await ask("undrain", actionTimeout, { node: node.id });
    forgetHandover(node.id);
  });
}

/** @param {Member} node */
export function askRemove(node) {
  const text = "The node leaves the cluster permanently. To add it again, start it with `--join`.";
  confirm(`Remove ${node.addr}?`, text, "Remove", async () => {
    await ask("remove", actionTimeout, { node: node.id });
    forgetHandover(node.id);
  });
}

export function askScan() {
  confirm("Scan for the biggest keys?", "Every node scans its keys in the background. The scan is throttled to keep latency low.", "Scan", async () => {
    await ask("bigkeys", actionTimeout, {});
    refetch("bigkeys");
  });
}

export function askCancel() {
  confirm("Stop the rebalance?", "Slots that have already moved stay on their new nodes.", "Stop", () => ask("cancel", actionTimeout, {}));
}
