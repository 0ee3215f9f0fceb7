// The hit-rate forecast: a curve of the cluster's hit rate against its memory.

import { h } from "./dom.js";
import { bytes, duration, percent } from "./format.js";
import { card, withCode } from "./parts.js";
import { latest } from "./state.js";

/** Statuses of a cluster that is not used as a cache, and so needs no forecast. */
const notACache = ["no-maxmemory", "no-eviction"];

/** @param {ForecastPoint} p */
const hitRate = (p) => (p.at_least ? "≥ " : "") + percent(p.hit_rate);

/** Each point has twice the memory of the one before, so equal distances make a logarithmic axis. @param {ForecastPoint[]} points */
function curve(points) {
  const bottom = Math.min(0.8, Math.floor(Math.min(...points.map((p) => p.hit_rate)) * 5) / 5);
  const x = (/** @type {number} */ i) => ((i + 0.5) / points.length) * 100;
  const y = (/** @type {ForecastPoint} */ p) => (((1 - p.hit_rate) / (1 - bottom)) * 100).toFixed(1);
  const size = (/** @type {ForecastPoint} */ p) => `${bytes(p.memory_bytes)} (${p.factor === 1 ? "now" : `${p.factor}×`})`;
  return h("div.axes.forecast", {},
    h("div.y", { "aria-hidden": "true" }, [1, (1 + bottom) / 2, bottom].map((n) => h("span", {}, percent(n)))),
    h("div.plot", { role: "img", "aria-label": points.map((p) => `${size(p)}: ${hitRate(p)}`).join(", ") },
      h("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" },
        h("path.grid", { d: `M0 0H100M0 50H100M0 100H100${points.map((_, i) => `M${x(i)} 0V103`).join("")}` }),
        h("path.curve", { d: `M${points.map((p, i) => `${x(i)} ${y(p)}`).join("L")}` }),
        points.map((p, i) => h("path.point", { class: p.factor === 1 && "now", d: `M${x(i)} ${y(p)}h0` }))),
      points.map((p, i) => h("b", { style: `left: ${x(i)}%; top: ${y(p)}%` }, hitRate(p)))),
    h("div.ticks", { "aria-hidden": "true" }, points.map((p, i) => h("span", { style: `left: ${x(i)}%` }, size(p)))));
}

export function forecast() {
  const f = latest("advice")?.forecast;
  if (!f || notACache.includes(f.status)) return false;
  const title = "Hit rate by memory";
  if (f.points.length === 0) return card(title, null, h("p.empty", {}, withCode(f.text ?? "")));
  return card(title, h("span.faint", {}, `forecast from the last ${duration(f.window_s ?? 0)}`), curve(f.points));
}
