// The Overview tab: key figures, advice, nodes, the main charts, the hit-rate forecast and the slot map.

import { chartQueries, charts } from "./chart.js";
import { h } from "./dom.js";
import { forecast } from "./forecast.js";
import { bytes, orDash, percent, some } from "./format.js";
import { measures, sum } from "./measures.js";
import { nodeRows, nodes } from "./nodes.js";
import { card, meter, viewed, withCode } from "./parts.js";
import { slotMap, slotsQuery } from "./slots.js";
import { errorOf, latest } from "./state.js";

/** @typedef {import("./dom.js").Content} Content */
/** @typedef {import("./nodes.js").Row} Row */

/** Kinds of advice that would repeat the health banner. */
const coveredByHealth = ["node-down", "node-silent"];

/** @param {string} name @param {Content} figure @param {Content} detail @param {{style?: string | false, hint?: string}} [options] */
function tile(name, figure, detail, { style, hint } = {}) {
  return h("div.card", { "data-name": name, title: hint }, h("dt", {}, name), h("dd.figure", { class: style }, figure), h("dd.faint", {}, detail));
}

/** @param {Row[]} rows */
function memoryTile(rows) {
  const known = rows.filter((m) => m.now.length > 0);
  if (known.length === 0) return tile("Memory", "–", "");
  const samples = known.flatMap((m) => m.now);
  const used = measures.memory.of(samples);
  const saved = sum(samples.map((s) => s.compression_saved ?? 0));
  const unlimited = known.filter((m) => m.limit === 0).length;
  const limit = sum(known.map((m) => m.limit));
  const detail = unlimited === 0 ? [`${percent(used / limit)} of ${bytes(limit)}`, meter(used / limit, true)] :
    unlimited < known.length ? `no limit on ${some(unlimited, "node")}` : "no maxmemory set";
  return tile("Memory", bytes(used), [detail, saved > 0 && h("div", {}, `compression saves ${bytes(saved)}`)],
    { hint: "Used memory of all live nodes, replicas included, against their maxmemory." });
}

/** @param {Cluster} cluster @param {string} lag */
function replicationTile({ slots, replicas, nodes, unknown_since }, lag) {
  const name = "Replication";
  const possible = Math.min(replicas, nodes.filter((m) => m.state !== "draining").length - 1);
  if (unknown_since) return tile(name, "–", "unknown");
  if (slots.unserved > 0) return tile(name, some(slots.unserved, "slot"), "not served", { style: "error" });
  if (slots.under_replicated > 0) return tile(name, some(slots.under_replicated, "slot"), "under-replicated", { style: "warn" });
  if (possible <= 0) return tile(name, "None", replicas > 0 ? "needs a second node" : "replicas is set to 0");
  return tile(name, "In sync", `${some(possible, "replica")} · lag ${lag}`, { style: "good" });
}

/** @param {Row[]} rows @param {Cluster} cluster */
function tiles(rows, cluster) {
  const samples = rows.flatMap((m) => m.now);
  const now = (/** @type {keyof typeof measures} */ name) => orDash(measures[name].format, measures[name].of(samples));
  return h("dl.totals", {},
    tile("Hit rate", now("hitRate"), samples.length > 0 && samples.every((s) => s.hits === 0 && s.misses === 0) ? "no key reads" : measures.hitRate.note),
    tile("Throughput", [now("ops"), h("small", {}, " ops/s")], orDash((n) => some(n, "client"), measures.clients.of(samples))),
    tile("p99 latency", now("p99"), measures.p99.note, { hint: "On the slowest node. Clients also wait for the network, forwarding and replication." }),
    memoryTile(rows),
    tile("Evictions", now("evicted"), `${now("expired")} expired`),
    tile("Errors", now("errors"), `${now("refused")} out of memory`, { style: measures.errors.of(samples) > 0 && "warn" }),
    replicationTile(cluster, now("lag")));
}

function advice() {
  const list = latest("advice")?.advice.filter((a) => !coveredByHealth.includes(a.kind)) ?? [];
  return (list.length > 0 || errorOf("advice") !== "") && card("Advice", null, viewed("advice", () => list.map((a) =>
    h("details.advice", { key: `${a.kind} ${a.node}`, open: a.severity === "critical" },
      h("summary", {}, h("span.badge", { "data-state": a.severity }, a.severity), a.title),
      h("ul.faint", {}, a.figures.map((figure) => h("li", {}, figure))),
      h("p", {}, withCode(a.action))))));
}

/** @type {import("./parts.js").Section} */
export const overview = {
  title: "Overview",
  queries: () => [{ name: "now", every: 2 }, ...chartQueries(), slotsQuery(), { name: "advice", every: 10 }],
  draw: (status) => {
    const { cluster } = status;
    const { migrating } = cluster.slots;
    const rows = nodeRows();
    return [
      errorOf("now") !== "" && viewed("now", () => null),
      tiles(rows, cluster),
      !cluster.unknown_since && advice(),
      nodes(rows, status),
      charts([measures.ops, measures.hitRate, measures.p99, measures.stall, measures.memory, measures.evicted]),
      !cluster.unknown_since && forecast(),
      card("Slots", migrating > 0 && h("span.faint", {}, `${some(migrating, "slot")} migrating`), h("div.compact", {}, slotMap(cluster, "primary"))),
    ];
  },
};
