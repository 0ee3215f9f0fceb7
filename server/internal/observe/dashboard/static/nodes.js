// The table of nodes.

import { askDrain, askFailover, askRebalance, askRemove, askUndrain, canAct } from "./actions.js";
import { h } from "./dom.js";
import { bytes, count, duration, exact, micros, orDash, percent, some } from "./format.js";
import { measures, sum } from "./measures.js";
import { alive, card, empty, members, meter, nodeName } from "./parts.js";
import { latest } from "./state.js";
import { filter, numeric, table } from "./table.js";

/** A node with its maxmemory (0 if none) and its newest sample, if it is alive and has one. @typedef {Member & {limit: number, now: Sample[]}} Row */

const shownRows = 10;
const nodeFilter = filter("Filter the nodes");

/** @returns {Row[]} */
export const nodeRows = () => members().map((m) => {
  const resources = alive(m) ? latest("now")?.nodes.find((n) => n.id === m.id) : undefined;
  return { ...m, limit: resources?.memory_limit ?? 0, now: resources?.samples.slice(-1) ?? [] };
});

/** @param {Row} m */
const stateOf = (m) => (m.drained ? "drained" : m.degraded && m.state === "up" ? "degraded" : m.state);

/** Describes a journal that is neither off nor in order. @param {Row} m */
function journalNote({ journal }) {
  if (!journal || journal.state === "ok") return "";
  if (journal.state === "loading") return `Journal loading: ${journal.percent ?? 0}%`;
  if (journal.problem) return `Journal ${journal.state === "failed" ? "failed" : "damaged"}: ${journal.problem}`;
  return `Journal ${journal.state}`;
}

/** Sorts the nodes that need attention first, so that they are among the rows shown. @param {Row} m */
const urgency = (m) => `${!alive(m) ? 0 : stateOf(m) !== "up" || m.disk || journalNote(m) ? 1 : 2} ${stateOf(m)}`;

/** @param {Row} m */
function name(m) {
  const roles = [m.id.slice(0, 8), m.leader && "leader", m.addr === latest("status")?.self && "this node", m.zone && `zone ${m.zone}`];
  return [
    nodeName(m.addr),
    h("small.faint.roles", {}, roles.filter(Boolean).join(" · ")),
    m.disk && h("small.error", {}, `Disk error: ${m.disk}`),
    journalNote(m) !== "" && h(m.journal?.problem ? "small.error" : "small.warn", {}, journalNote(m)),
    m.open && h("small.warn", { title: "Other machines can use this node without a password." }, "No password"),
  ];
}

/** @param {Row} m */
function memory(m) {
  const used = measures.memory.of(m.now);
  return [orDash(bytes, used), m.limit > 0 && used >= 0 && [h("span.faint.limit", {}, ` / ${bytes(m.limit)}`), meter(used / m.limit, true)]];
}

/** @param {Row} m */
function buttons(m) {
  const button = (/** @type {string} */ verb, /** @type {(m: Member) => void} */ action, possible = true) =>
    h("button", { "aria-label": `${verb} ${m.addr}`, disabled: !possible || !canAct(), onclick: () => action(m) }, verb);
  const drained = m.state === "draining" && m.primary_slots === 0; // it keeps the replicas that no other node can take
  return h("div.buttons", {},
    m.state === "down" || drained ? button("Remove", askRemove) : button("Fail over", askFailover, alive(m) && m.primary_slots > 0),
    m.state !== "down" && (m.state === "draining" ? button("Undrain", askUndrain) : button("Drain", askDrain, alive(m))));
}

const nodeTable = table({
  row: (/** @type {Row} */ m) => ({ key: m.id, class: "node", "data-addr": m.addr, "data-state": m.state }),
  sort: "State",
  limit: shownRows,
  columns: [
    { name: "Node", style: "address", value: (m) => m.addr, cell: name },
    { name: "State", value: urgency, cell: (m) => h("span.badge", { "data-state": stateOf(m) === "degraded" ? "warning" : m.state }, stateOf(m)) },
    { name: "Version", value: (m) => m.version ?? "", cell: (m) => h("span.version", { title: m.version }, m.version ?? "–") },
    numeric("Uptime", (m) => (alive(m) && m.uptime_s) || NaN, duration),
    numeric("Ops/s", (m) => measures.ops.of(m.now), count),
    numeric("Hit rate", (m) => measures.hitRate.of(m.now), percent),
    { ...numeric("p99", (m) => measures.p99.of(m.now), micros, "minor"), hint: "99th percentile of server execution time" },
    { name: "Memory", style: "num", hint: "Used memory and maxmemory", value: (m) => measures.memory.of(m.now), cell: memory },
    { ...numeric("CPU", (m) => measures.cpu.of(m.now), percent, "minor"), hint: measures.cpu.note },
    numeric("Keys", (m) => (alive(m) ? m.keys : NaN), count, "minor"),
    numeric("Primary slots", (m) => m.primary_slots, exact, "minor"),
    numeric("Replica slots", (m) => m.replica_slots, exact, "minor"),
    { name: "Actions", style: "actions", cell: buttons },
  ],
});

/** @param {Row[]} rows @param {Status} status */
export function nodes(rows, { cluster, rebalance }) {
  const up = rows.filter(alive);
  const many = rows.length > shownRows;
  const shown = rows.filter((m) => !many || nodeFilter.matches(m.addr, m.id, stateOf(m), m.zone, m.version ?? ""));
  return card("Nodes", [
    h("span.faint.summary", {},
      h("span", { class: up.length < rows.length && "warn" }, `${up.length} of ${rows.length} up`),
      !cluster.unknown_since && ` · ${some(sum(up.map((m) => m.keys)), "key")}`),
    many && nodeFilter.field(),
    h("button", { id: "rebalance", disabled: rebalance.state === "running" || !canAct(), onclick: askRebalance }, "Rebalance"),
  ], h("div.nodes", {}, shown.length > 0 ? nodeTable(shown) : empty("No node matches the filter.")));
}
