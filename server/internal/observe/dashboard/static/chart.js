// Time series charts with one line per node. The pointer and the arrow keys select the time that the legend shows.

import { h } from "./dom.js";
import { clock } from "./format.js";
import { byAddress, choice, colourOf, empty, nodeName } from "./parts.js";
import { changed, latest } from "./state.js";

/** @typedef {{title: string, of: (s: Sample) => number, format: (n: number) => string, binary?: boolean}} Measure */

const width = 600; // in SVG units; the chart is stretched to fit
const height = 100;
const maxLegend = 8; // nodes; the legend lists those with the highest values
const leastSpan = 60_000; // minimum time range in ms, for a newly started cluster

let span = 300; // seconds
let moment = 0; // the time selected in all charts, in Unix ms, or 0

/** @returns {import("./state.js").Query} */
export const historyQuery = () => ({ name: "history", query: `?span=${span}`, every: Math.min(60, Math.max(3, span / 360)) });

export const spanChoice = () =>
  choice("Span of time", [[300, "5 min"], [3600, "1 h"], [21600, "6 h"], [86400, "24 h"]], span, (s) => (span = s));

/** Returns the smallest round number >= n whose half is also round. @param {number} n @param {boolean} binary for bytes */
function roundUp(n, binary) {
  if (n <= 0) return 1;
  if (binary) return 2 ** Math.ceil(Math.log2(n));
  const unit = 10 ** Math.floor(Math.log10(n));
  return unit * ([1, 2, 3, 4, 6, 8].find((m) => m * unit >= n) ?? 10);
}

/** Splits samples at gaps in the recording. @param {Sample[]} samples @param {number} gap ms */
function runsOf(samples, gap) {
  /** @type {Sample[][]} */
  const runs = [];
  samples.forEach((s, i) => (i > 0 && s.time_ms - samples[i - 1].time_ms <= gap ? runs[runs.length - 1].push(s) : runs.push([s])));
  return runs;
}

/** @param {Sample[]} samples @param {number} time @param {number} gap maximum distance in ms */
function nearest(samples, time, gap) {
  const away = (/** @type {Sample} */ s) => Math.abs(s.time_ms - time);
  return samples.filter((s) => away(s) <= gap).sort((a, b) => away(a) - away(b))[0];
}

/** @param {Resources} history @param {Measure} measure */
export function chart(history, { title, of, format, binary = false }) {
  const frame = (/** @type {import("./dom.js").Content[]} */ ...content) => h("figure.card.chart", { key: title }, h("figcaption", {}, title), content);
  const all = history.nodes.flatMap((n) => n.samples);
  if (all.length === 0) return frame(empty("The nodes have recorded nothing yet."));

  const step = history.step_s * 1000;
  const gap = 2.5 * step;
  const end = Math.max(all.reduce((t, s) => Math.max(t, s.time_ms), 0), (latest("status")?.now_ms ?? 0) - gap);
  const begin = Math.max(end - span * 1000, all.reduce((t, s) => Math.min(t, s.time_ms), end - leastSpan));
  const top = roundUp(all.reduce((most, s) => Math.max(most, of(s)), 0), binary);
  const x = (/** @type {number} */ time) => (((time - begin) / (end - begin)) * width).toFixed(1);
  const y = (/** @type {Sample} */ s) => (height - (of(s) / top) * height).toFixed(1);

  const lines = history.nodes.map((n) => {
    const runs = runsOf(n.samples.filter((s) => s.time_ms >= begin), gap);
    const paths = runs.map((run) => `M${run.map((s) => `${x(s.time_ms)} ${y(s)}`).join("L")}h0`);
    const areas = paths.map((path, i) => `${path}V${height}H${x(runs[i][0].time_ms)}Z`);
    const colour = colourOf(n.node);
    return [history.nodes.length <= 4 && h("path.area", { d: areas.join(""), fill: colour }), h("path.line", { d: paths.join(""), stroke: colour })];
  });

  const pointed = moment >= begin && moment <= end;
  const figures = history.nodes.map((n) => {
    const sample = nearest(n.samples, pointed ? moment : end, gap);
    return { node: n.node, value: sample ? of(sample) : -1 };
  });
  if (figures.length > maxLegend) figures.sort((a, b) => b.value - a.value).length = maxLegend;
  figures.sort((a, b) => byAddress(a.node, b.node));

  const point = (/** @type {number} */ time) => {
    moment = time && Math.min(end, Math.max(begin, time));
    changed();
  };
  const onpointermove = (/** @type {PointerEvent} */ e) => {
    const box = /** @type {Element} */ (e.currentTarget).getBoundingClientRect();
    point(begin + ((e.clientX - box.left) / box.width) * (end - begin));
  };
  const onkeydown = (/** @type {KeyboardEvent} */ e) => {
    const from = pointed ? moment : end;
    const to = { ArrowLeft: from - step, ArrowRight: from + step, Home: begin, End: end, Escape: 0 }[e.key];
    if (to === undefined || e.altKey || e.metaKey) return;
    e.preventDefault();
    point(to);
  };
  const leave = () => point(0);

  return frame(
    h("div.axes", {},
      h("div.y", { "aria-hidden": "true" }, [top, top / 2, 0].map((n) => h("span", {}, n === 0 ? "0" : format(n)))),
      h("div.plot", { tabindex: 0, role: "img", "aria-label": `${title}. The arrow keys choose a moment.`, onpointermove, onkeydown, onpointerleave: leave, onblur: leave },
        h("svg", { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none" },
          [0, height / 2, height].map((at) => h("line.grid", { x1: 0, x2: width, y1: at, y2: at })),
          lines,
          pointed && h("line.cursor", { x1: x(moment), x2: x(moment), y1: 0, y2: height }))),
      h("div.x", {}, h("span", {}, clock(begin)), pointed && h("b", {}, clock(moment)), h("span", {}, clock(end)))),
    h("ul.legend", {}, figures.map((f) => h("li", { key: f.node }, nodeName(f.node), h("b", {}, f.value < 0 ? "–" : format(f.value))))));
}
