// The Clients and Logs tabs.

import { h } from "./dom.js";
import { clock, duration, exact, some } from "./format.js";
import { card, choice, empty, members, menu, nodeColumn, nodeName, viewed } from "./parts.js";
import { changed, latest } from "./state.js";
import { filter, numeric, table } from "./table.js";

/** @typedef {import("./parts.js").Section} Section */

const clientTable = table({
  row: (/** @type {ClientInfo} */ c) => ({ key: `${c.node} ${c.id} ${c.addr}` }),
  sort: "Address",
  columns: [
    { name: "Name", style: "wide", value: (c) => c.name, cell: (c) => (c.name === "" ? h("span.faint", {}, "unnamed") : h("code", {}, c.name)) },
    { name: "Address", value: (c) => c.addr },
    { name: "Library", value: (c) => c.lib, cell: (c) => h("span.name", {}, c.lib || "–") },
    { name: "Last command", value: (c) => c.last_command, cell: (c) => h("code", {}, c.last_command) },
    numeric("Idle", (c) => c.idle_s, duration),
    numeric("Age", (c) => c.age_s, duration),
    nodeColumn,
  ],
});

const clientFilter = filter("Filter the clients");

/** @type {Section} */
export const clients = {
  title: "Clients",
  queries: () => [{ name: "clients", every: 5 }],
  draw: () => card("Clients", clientFilter.field(), viewed("clients", ({ total, clients }) => {
    const shown = clients.filter((c) => clientFilter.matches(c.addr, c.name, c.lib, c.last_command, c.node));
    shown.sort((a, b) => a.id - b.id); // keep the row order stable
    if (total === 0) return empty("No client is connected.");
    return [
      h("p.faint", {}, `The cluster has ${some(total, "client")}.`, clients.length < total && ` Showing the ${exact(clients.length)} most recently active; CLIENT LIST shows all.`),
      shown.length === 0 ? empty("No client matches the filter.") : clientTable(shown),
    ];
  })),
};

const logFilter = filter("Filter the lines");
let level = "info";
let node = "";
let paused = false;

/** @param {LogLine} line */
function logLine(line) {
  const ms = Math.floor(line.time_us / 1000);
  const kind = line.level.toLowerCase();
  return h("li", { key: `${line.node} ${line.time_us}`, "data-level": kind },
    h("time", {}, `${clock(ms)}.${String(ms % 1000).padStart(3, "0")}`),
    h("span.level", {}, kind),
    nodeName(line.node),
    h("span.message", {}, line.message, line.attrs.map(([key, value]) => [" ", h("span.attr", {}, h("span.faint", {}, `${key}=`), value)])));
}

function logTools() {
  const pause = () => {
    paused = !paused;
    changed();
  };
  return [
    choice("Minimum level", [["debug", "Debug"], ["info", "Info"], ["warn", "Warnings"], ["error", "Errors"]], level, (l) => { level = l; paused = false; }),
    h("button", { onclick: pause }, paused ? "Follow" : "Pause"),
    menu("Node", [["", "All nodes"], ...members().map((m) => [m.addr, m.addr])], node, (n) => { node = n; paused = false; }),
    logFilter.field(),
  ];
}

/** @type {Section} */
export const logs = {
  title: "Logs",
  queries: () => {
    if (!members().some((m) => m.addr === node)) node = ""; // the selected node has left the cluster
    return paused && latest("logs") ? [] : [{ name: "logs", every: 2, query: `?${new URLSearchParams({ level, node })}` }];
  },
  draw: () => card("Logs", logTools(), viewed("logs", ({ lines }) => {
    const shown = lines.filter((l) => logFilter.matches(l.node, l.message, ...l.attrs.map((a) => a.join("=")))).reverse();
    return shown.length === 0 ? empty("No matching log lines.") : h("ol.log", { "aria-label": "Log lines, newest first" }, shown.map(logLine));
  })),
};
