// The overview section: totals, advice, nodes, traffic and slots.

import { askDrain, askFailover, askRebalance, askUndrain } from "./actions.js";
import { historyQuery } from "./chart.js";
import { h } from "./dom.js";
import { byteRate, bytes, count, exact, micros, percent, some } from "./format.js";
import { card, heading, members, meter, nodeName, viewed } from "./parts.js";
import { charts, measures } from "./resources.js";
import { picture, slotsQuery } from "./slots.js";
import { latest, state } from "./state.js";

/** Reports whether a node's statistics are current. @param {Member} m */
export const alive = (m) => m.state !== "down" && m.state !== "unknown";

/** @param {number[]} figures */
const sum = (figures) => figures.reduce((a, b) => a + b, 0);

/** Returns a node's capacity and usage, if it has reported them. @param {Member} m */
function resourcesOf(m) {
  const has = latest("now")?.nodes.find((n) => n.id === m.id);
  const uses = has?.samples.at(-1);
  return alive(m) && has && uses ? { ...has, ...uses } : undefined;
}

/** @param {Cluster} cluster */
function totals(cluster) {
  const up = cluster.nodes.filter(alive);
  const known = up.flatMap((m) => resourcesOf(m) ?? []);
  const tile = (/** @type {string} */ name, /** @type {string} */ figure) => h("div.card", {}, h("dt", {}, name), h("dd", {}, figure));
  return h("dl.totals", {},
    tile("Nodes up", `${up.length} of ${cluster.nodes.length}`),
    tile("Requests a second", count(sum(up.map((m) => m.ops_per_sec)))),
    tile("Worst 99th percentile", known.some((r) => r.p99_us > 0) ? micros(Math.max(...known.map((r) => r.p99_us))) : "–"),
    tile("Keys", count(sum(up.map((m) => m.keys)))),
    tile("Memory, with copies", bytes(sum(up.map((m) => m.memory_bytes)))),
    tile("Clients", known.length > 0 ? count(sum(known.map((r) => r.clients))) : "–"));
}

/** Renders text between backticks as code. @param {string} text */
const withCode = (text) => text.split(/`([^`]+)`/).map((piece, i) => (i % 2 === 1 ? h("code", {}, piece) : piece));

function advice() {
  return card("Advice", null, viewed("advice", ({ advice }) => advice.length === 0 ? h("p.faint", {}, "Nothing needs to be done.") :
    h("ul.advice", {}, advice.map((a) =>
      h("li", {},
        h("h3", {}, h("span.badge", { "data-state": a.severity }, a.severity), a.title),
        h("ul.faint", {}, a.figures.map((figure) => h("li", {}, figure))),
        h("p", {}, withCode(a.action)))))));
}

/** @param {string} name @param {string} text @param {number} part */
function gauge(name, text, part) {
  return h("div.gauge", {}, h("span.faint", {}, name), h("span", {}, text), meter(part, part >= 0.9 ? "full" : ""));
}

/** @param {Member} m */
function gauges(m) {
  const r = resourcesOf(m);
  if (!r) return [gauge("Processor", "–", 0), gauge("Memory", alive(m) ? bytes(m.memory_bytes) : "–", 0), gauge("Disk", "–", 0)];
  const room = r.memory_limit || r.memory_machine;
  const busy = r.cpu / (r.processors || 1);
  return [
    gauge("Processor", `${percent(busy)} of ${count(r.processors)}`, busy),
    gauge("Memory", bytes(r.memory_used) + (room ? ` of ${bytes(room)}` : ""), room && r.memory_used / room),
    gauge("Disk", r.disk_total ? `${bytes(r.disk_free)} free` : "–", r.disk_total && 1 - r.disk_free / r.disk_total),
  ];
}

/** @param {Member} m @param {Status} status */
function nodeCard(m, { self }) {
  const r = resourcesOf(m);
  const fact = (/** @type {string} */ name, /** @type {string | false | undefined} */ figure) => h("div", {}, h("dt", {}, name), h("dd", {}, figure || "–"));
  const button = (/** @type {string} */ verb, /** @type {(m: Member) => void} */ action, /** @type {boolean} */ possible) =>
    h("button", { "aria-label": `${verb} ${m.addr}`, disabled: !possible || state.goneSince > 0, onclick: () => action(m) }, `${verb}…`);
  const roles = [m.leader && "leader", m.addr === self && "serves this page", m.zone && `zone ${m.zone}`, m.id.slice(0, 8)];
  return h("article.card.node", { key: m.id, "data-addr": m.addr, "data-state": m.state },
    h("h3", {}, nodeName(m.addr), h("span.badge", { "data-state": m.state }, m.state)),
    h("p.faint.roles", {}, roles.filter(Boolean).join(" · ")),
    gauges(m),
    h("dl.facts", {},
      fact("Requests/s", alive(m) && count(m.ops_per_sec)),
      fact("Keys", alive(m) && count(m.keys)),
      fact("Clients", r && count(r.clients)),
      fact("Slots", exact(m.primary_slots)),
      fact("Copies", exact(m.replica_slots)),
      fact("Network", r && byteRate(r.net_in + r.net_out))),
    m.disk && h("p.note.bad", { key: "disk" }, `The disk is in trouble: ${m.disk}`),
    m.open && h("p.note.warn", { key: "open" }, "Other machines can use this node without a password."),
    h("div.buttons", { key: "buttons" },
      button("Fail over", askFailover, alive(m) && m.primary_slots > 0),
      m.state === "draining" ? button("End the drain", askUndrain, true) : button("Drain", askDrain, alive(m))));
}

/** @type {import("./parts.js").Section} */
export const overview = {
  title: "Overview",
  queries: () => [{ name: "now", every: 2 }, historyQuery(), slotsQuery(), { name: "advice", every: 10 }],
  draw: (status) => {
    const { cluster, rebalance } = status;
    const moving = cluster.slots.migrating;
    const urgent = latest("advice")?.advice.some((a) => a.severity !== "info") ?? false;
    return [
      totals(cluster),
      urgent && advice(),
      h("section", { key: "nodes", "aria-label": "Nodes" },
        heading("Nodes", h("button", { id: "rebalance", disabled: rebalance.state === "running" || state.goneSince > 0, onclick: askRebalance }, "Rebalance…")),
        viewed("now", () => null),
        h("div.nodes", { key: "nodes" }, members().map((m) => nodeCard(m, status)))),
      charts("Traffic", measures.slice(0, 2)),
      h("div.pair", {}, card("Slots", moving > 0 && h("span.faint", {}, `${some(moving, "slot")} on the move`), picture(cluster, "owner")), !urgent && advice()),
    ];
  },
};
