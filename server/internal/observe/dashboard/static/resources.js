// The section with the charts of all resources.

import { chart, historyQuery, spanChoice } from "./chart.js";
import { h } from "./dom.js";
import { byteRate, bytes, count, micros, percent } from "./format.js";
import { heading, viewed } from "./parts.js";

/** The overview shows the first two. @type {import("./chart.js").Measure[]} */
export const measures = [
  { title: "Requests a second", of: (s) => s.ops, format: count },
  { title: "Latency, 99th percentile", of: (s) => s.p99_us, format: micros },
  { title: "Latency, median", of: (s) => s.p50_us, format: micros },
  { title: "Processor time (100% is one processor)", of: (s) => s.cpu, format: percent },
  { title: "Memory for keys", of: (s) => s.memory_used, format: bytes, binary: true },
  { title: "Memory of the process", of: (s) => s.memory_resident, format: bytes, binary: true },
  { title: "Network, in", of: (s) => s.net_in, format: byteRate, binary: true },
  { title: "Network, out", of: (s) => s.net_out, format: byteRate, binary: true },
  { title: "Keys", of: (s) => s.keys, format: count },
  { title: "Clients", of: (s) => s.clients, format: count },
  { title: "Free disk space", of: (s) => s.disk_free, format: bytes, binary: true },
];

/** @param {string} title @param {import("./chart.js").Measure[]} shown */
export function charts(title, shown) {
  return h("section", { key: title, "aria-label": title },
    heading(title, spanChoice()),
    viewed("history", (history) => h("div.charts", {}, shown.map((measure) => chart(history, measure)))));
}

/** @type {import("./parts.js").Section} */
export const resources = { title: "Resources", queries: () => [historyQuery()], draw: () => charts("Resources", measures) };
