// Time series charts. The pointer and the arrow keys select the time that all legends show.

import { h } from "./dom.js";
import { byteRate, bytes, clock, orDash, timeOfDay } from "./format.js";
import { completeHistory } from "./history.js";
import { sum } from "./measures.js";
import { alive, choice, colourOf, empty, heading, members, menu, naturalOrder, nodeName, viewed } from "./parts.js";
import { roundUp, seriesOf, timeTicks, valueAt } from "./series.js";
import { changed, latest } from "./state.js";

/** @typedef {import("./measures.js").Measure} Measure */
/** @typedef {import("./series.js").Point} Point */

/** A time axis in ms. `x` returns a percentage of the width. @typedef {{begin: number, end: number, step: number, x: (time: number) => number}} Axis */

const maxColoured = 8; // nodes whose lines can be told apart
const outliers = 4; // lines that keep their colour among more than maxColoured
const minSpan = 60_000; // ms, for a newly started cluster
const maxGap = 2.5; // steps without a sample that interrupt a line
const labelWidth = 24; // of an event's label, in percent of the narrowest chart

/** The labels of events. Where they would overlap, the earlier in this list wins, then the newer event. */
export const eventNames = new Map(Object.entries({
  failover: "failover", rebalance: "rebalance", drain: "drain", down: "node down", up: "node up", "rebalance-end": "rebalance end",
}));

let span = 300; // seconds
let scope = "cluster"; // or "nodes", or a node's address
let selected = 0; // the time selected in all charts, in Unix ms, or 0

/** @returns {import("./state.js").Query[]} */
export const chartQueries = () => [
  { name: "history", query: `?span=${span}`, every: Math.min(60, Math.max(3, span / 360)) },
  { name: "events", every: 3 },
];

/** @param {Timeline} history @returns {Axis} */
function timeAxis({ nodes, step_s }) {
  const end = Math.max(latest("status")?.now_ms ?? 0, ...nodes.map((n) => n.samples.at(-1)?.time_ms ?? 0));
  const begin = Math.max(end - span * 1000, Math.min(end - minSpan, ...nodes.map((n) => n.samples[0]?.time_ms ?? end)));
  return { begin, end, step: step_s * 1000, x: (time) => Number((((time - begin) / (end - begin)) * 100).toFixed(2)) };
}

/** @param {Axis} axis */
function eventMarks({ begin, end, x }) {
  const events = (latest("events")?.events ?? []).filter((e) => e.time_ms >= begin && e.time_ms <= end).reverse();
  const labelAt = (/** @type {ClusterEvent} */ e) => Math.min(x(e.time_ms), 100 - labelWidth / 3);
  /** @type {number[]} */
  const taken = [];
  return [...eventNames].map(([kind, name]) => events.filter((e) => e.kind === kind).map((e) => {
    const attrs = { "data-kind": kind, title: `${clock(e.time_ms)} ${e.text}` };
    const labelled = taken.every((at) => Math.abs(at - labelAt(e)) >= labelWidth);
    if (labelled) taken.push(labelAt(e));
    return [h("i.mark", { ...attrs, style: `left: ${x(e.time_ms)}%` }), labelled && h("span.flag", { ...attrs, style: `left: ${labelAt(e)}%` }, name)];
  }));
}

/** Returns the event handlers that select a time. @param {Axis} axis */
function cursorHandlers({ begin, end, step }) {
  const select = (/** @type {number} */ time) => {
    selected = time && Math.min(end, Math.max(begin, time));
    changed();
  };
  return {
    onpointermove(/** @type {PointerEvent} */ e) {
      const box = /** @type {Element} */ (e.currentTarget).getBoundingClientRect();
      select(begin + ((e.clientX - box.left) / box.width) * (end - begin));
    },
    onkeydown(/** @type {KeyboardEvent} */ e) {
      const from = selected || end;
      const to = { ArrowLeft: from - step, ArrowRight: from + step, Home: begin, End: end, Escape: 0 }[e.key];
      if (to === undefined || e.altKey || e.metaKey) return;
      e.preventDefault();
      select(to);
    },
    onpointerleave: () => select(0),
    onblur: () => select(0),
  };
}

/** Chooses what a chart draws: the total, nodes in their colours, and nodes in grey. @param {import("./series.js").Series} series @param {Measure} measure */
function linesOf({ total, nodes }, { extreme, lowIsBad }) {
  const many = nodes.length > maxColoured;
  if (scope === "cluster") return { total: many || !extreme ? total : [], coloured: many ? [] : nodes, grey: [] };
  if (scope !== "nodes") return { total: [], coloured: nodes.filter((n) => n.node === scope), grey: [] };
  if (!many) return { total: [], coloured: nodes, grey: [] };
  const ranked = nodes.filter((n) => n.points.length > 0)
    .map((n) => ({ ...n, mean: sum(n.points.map((p) => p.value)) / n.points.length }))
    .sort((a, b) => (lowIsBad ? a.mean - b.mean : b.mean - a.mean));
  return { total: [], coloured: ranked.slice(0, outliers), grey: ranked.slice(outliers) };
}

/** @param {string} addr */
const isAlive = (addr) => members().some((m) => m.addr === addr && alive(m));

/** @param {Timeline} history @param {Measure} measure @param {Axis} axis */
function chart(history, measure, axis) {
  const { title, note, format } = measure;
  const { begin, end, step, x } = axis;
  const series = seriesOf(history, measure);
  const { total, coloured, grey } = linesOf(series, measure);
  const visible = (/** @type {Point[]} */ points) => points.filter((p) => p.time >= begin);
  const peaks = [total, ...[...coloured, ...grey].map((n) => n.points)].map((points) => Math.max(0, ...visible(points).map((p) => p.value)));
  const top = roundUp(Math.max(...peaks), format === bytes || format === byteRate);
  const path = (/** @type {Point[]} */ points) => visible(points).map((p, i, all) => {
    const at = `${x(p.time)} ${(100 - (p.value / top) * 100).toFixed(1)}`;
    return i > 0 && p.time - all[i - 1].time <= maxGap * step ? `L${at}` : `M${at}h0`;
  }).join("");

  const cursor = selected && Math.max(selected, begin);
  const reading = (/** @type {Point[]} */ points) => h("b", {}, orDash(format, valueAt(points, cursor || end, (cursor ? 1.5 : 3) * step)));
  const ticks = timeTicks(begin, end);
  const seconds = ticks.some((t) => t % 60_000 !== 0);

  return h("figure.card.chart", { key: title, "aria-label": title },
    h("figcaption", {}, h("b", {}, title), h("span.faint", {}, note), cursor > 0 && h("time", {}, clock(cursor))),
    h("div.axes", {},
      h("div.y", { "aria-hidden": "true" }, [top, top / 2, 0].map((n) => h("span", {}, n === 0 ? "0" : format(n)))),
      h("div.plot", { tabindex: 0, role: "img", "aria-label": `${title}. The arrow keys select a time.`, ...cursorHandlers(axis) },
        h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
          h("path.grid", { d: `M0 0H100M0 50H100M0 100H100${ticks.map((t) => `M${x(t)} 0V103`).join("")}` }),
          grey.length > 0 && h("path.others", { d: grey.map((n) => path(n.points)).join("") }),
          coloured.map((n) => h("path.line", { d: path(n.points), stroke: colourOf(n.node), "data-node": n.node })),
          total.length > 0 && h("path.total", { d: path(total) }),
          cursor > 0 && h("path.cursor", { d: `M${x(cursor)} 0V100` })),
        eventMarks(axis)),
      h("div.ticks", { "aria-hidden": "true" }, ticks.filter((t) => x(t) < 96).map((t) => h("span", { style: `left: ${x(t)}%` }, timeOfDay(t, seconds))))),
    h("ul.legend", {},
      h("li.sum", {}, h("span.node-name", {}, total.length > 0 && h("i.dot"), measure.total), reading(series.total)),
      coloured.toSorted((a, b) => naturalOrder(a.node, b.node)).map((n) => h("li", { key: n.node }, nodeName(n.node), reading(cursor || isAlive(n.node) ? n.points : []))),
      grey.length > 0 && h("li", {}, `${grey.length} ${measure.lowIsBad ? "higher" : "lower"} nodes in grey`)));
}

/** Renders a chart for each measure, and the controls that they share. @param {Measure[]} shown */
export function charts(shown) {
  const scopes = [["cluster", "Cluster"], ["nodes", "Compare nodes"], ...members().map((m) => [m.addr, m.addr])];
  if (!scopes.some(([value]) => value === scope)) scope = "cluster"; // the selected node has been removed
  return h("section", { key: "charts", "aria-label": "Metrics" },
    heading("Metrics", [
      menu("Nodes in the charts", scopes, scope, (s) => (scope = s)),
      choice("Time range", [[300, "5m"], [3600, "1h"], [21600, "6h"], [86400, "24h"]], span, (s) => (span = s)),
    ]),
    viewed("history", (response) => {
      const history = completeHistory(response, span, latest("status")?.now_ms ?? 0);
      if (history.nodes.every((n) => n.samples.length === 0)) return empty("No samples yet.");
      const axis = timeAxis(history);
      return h("div.charts", {}, shown.map((measure) => chart(history, measure, axis)));
    }));
}
