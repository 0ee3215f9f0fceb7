// The list sections: slow log, clients and logs.

import { h } from "./dom.js";
import { clock, duration, exact, micros, some } from "./format.js";
import { card, choice, empty, members, nodeName, table, viewed } from "./parts.js";
import { changed, latest } from "./state.js";

/** @typedef {import("./parts.js").Section} Section */

/** Creates an input field that filters a list to the rows that contain its text. @param {string} label */
function filter(label) {
  let text = "";
  const oninput = (/** @type {Event} */ e) => {
    text = /** @type {HTMLInputElement} */ (e.target).value;
    changed();
  };
  return {
    field: () => h("input", { type: "search", placeholder: "Filter", "aria-label": label, value: text, oninput }),
    /** @param {string[]} words of a row */
    fits: (...words) => words.join(" ").toLowerCase().includes(text.toLowerCase()),
  };
}

const slowFilter = filter("Filter the slow log");

/** @type {Section} */
export const slowlog = {
  title: "Slow log",
  queries: () => [{ name: "slowlog", every: 3 }],
  draw: () => card("Slow log", slowFilter.field(), viewed("slowlog", ({ entries }) => {
    const shown = entries.filter((e) => slowFilter.fits(...e.args, e.client_name, e.client_addr, e.node));
    if (shown.length === 0) return empty(entries.length > 0 ? "No entry fits the filter." : "No command has been slower than slowlog-log-slower-than.");
    return table(shown, (e) => `${e.node} ${e.id}`, [
      ["Command", "wide", (e) => h("code", {}, e.args.map((arg) => (arg === "" || /[ "]/.test(arg) ? `"${arg.replaceAll('"', '\\"')}"` : arg)).join(" "))],
      ["Took", "num", (e) => h("b", {}, micros(e.micros))],
      ["When", "", (e) => clock(e.time_ms)],
      ["Client", "", (e) => [e.client_addr, e.client_name !== "" && h("code.name", {}, e.client_name)]],
      ["Node", "", (e) => nodeName(e.node)],
    ]);
  })),
};

const clientFilter = filter("Filter the clients");

/** @type {Section} */
export const clients = {
  title: "Clients",
  queries: () => [{ name: "clients", every: 5 }],
  draw: () => card("Clients", clientFilter.field(), viewed("clients", ({ total, clients }) => {
    const shown = clients.filter((c) => clientFilter.fits(c.addr, c.name, c.lib, c.last_command, c.node));
    shown.sort((a, b) => a.id - b.id); // keep the row order stable
    if (total === 0) return empty("No client is connected.");
    return [
      h("p.faint", {}, `The cluster has ${some(total, "client")}.`, clients.length < total && ` The page knows the ${exact(clients.length)} that were active last; CLIENT LIST shows all.`),
      shown.length === 0 ? empty("No client fits the filter.") : table(shown, (c) => `${c.node} ${c.id} ${c.addr}`, [
        ["Name", "wide", (c) => (c.name === "" ? h("span.faint", {}, "no name") : h("code", {}, c.name))],
        ["Address", "", (c) => c.addr],
        ["Library", "", (c) => h("span.name", {}, c.lib || "–")],
        ["Last command", "", (c) => h("code", {}, c.last_command)],
        ["Idle", "num", (c) => duration(c.idle_s)],
        ["Age", "num", (c) => duration(c.age_s)],
        ["Node", "", (c) => nodeName(c.node)],
      ]),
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
  const onchange = (/** @type {Event} */ e) => {
    node = /** @type {HTMLSelectElement} */ (e.target).value;
    paused = false;
    changed();
  };
  const pause = () => {
    paused = !paused;
    changed();
  };
  return [
    choice("Lowest level", [["debug", "Debug"], ["info", "Info"], ["warn", "Warnings"], ["error", "Errors"]], level, (l) => { level = l; paused = false; }),
    h("button", { onclick: pause }, paused ? "Follow" : "Pause"),
    h("select", { "aria-label": "Node", onchange },
      h("option", { value: "" }, "All nodes"),
      members().map((m) => h("option", { key: m.addr, value: m.addr, selected: m.addr === node }, m.addr))),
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
    const shown = lines.filter((l) => logFilter.fits(l.node, l.message, ...l.attrs.map((a) => a.join("=")))).reverse();
    return shown.length === 0 ? empty("There are no such lines.") : h("ol.log", { "aria-label": "The newest line first" }, shown.map(logLine));
  })),
};
