// The Commands tab: statistics by command, and the slow log.

import { h } from "./dom.js";
import { clock, exact, micros, percent } from "./format.js";
import { sum } from "./measures.js";
import { card, empty, nodeColumn, share, viewed } from "./parts.js";
import { filter, numeric, table } from "./table.js";

const commandTable = table({
  row: (/** @type {CommandStats & {part: number}} */ c) => ({ key: c.name }),
  sort: "Calls",
  limit: 10,
  columns: [
    { name: "Command", style: "wide", value: (c) => c.name, cell: (c) => h("code", {}, c.name.toUpperCase().replace("|", " ")) },
    numeric("Calls", (c) => c.calls, exact),
    { name: "Share", style: "num", value: (c) => c.part, cell: (c) => share(percent(c.part), c.part) },
    numeric("Mean time", (c) => (c.calls > 0 ? c.usec / c.calls : NaN), micros),
    numeric("Total time", (c) => c.usec, micros),
    numeric("Errors", (c) => c.failed, exact),
  ],
});

/** @param {SlowEntry} e */
const commandLine = (e) => e.args.map((arg) => (arg === "" || /[ "]/.test(arg) ? `"${arg.replaceAll('"', '\\"')}"` : arg)).join(" ");

const slowFilter = filter("Filter the slow log");
const slowTable = table({
  row: (/** @type {SlowEntry} */ e) => ({ key: `${e.node} ${e.id}` }),
  sort: "Time",
  columns: [
    { name: "Command", style: "wide", value: commandLine, cell: (e) => h("code", {}, commandLine(e)) },
    numeric("Duration", (e) => e.micros, micros),
    numeric("Time", (e) => e.time_ms, clock),
    { name: "Client", value: (e) => e.client_addr, cell: (e) => [e.client_addr, e.client_name !== "" && h("code.name", {}, e.client_name)] },
    nodeColumn,
  ],
});

/** @type {import("./parts.js").Section} */
export const commands = {
  title: "Commands",
  queries: () => [{ name: "commands", every: 3 }, { name: "slowlog", every: 3 }],
  draw: () => [
    card("Commands", h("span.faint", {}, "Calls and server execution time since each node started"), viewed("commands", ({ commands }) => {
      const calls = Math.max(1, sum(commands.map((c) => c.calls)));
      return commands.length > 0 ? commandTable(commands.map((c) => ({ ...c, part: c.calls / calls }))) : empty("No commands yet.");
    })),
    card("Slow log", slowFilter.field(), viewed("slowlog", ({ entries }) => {
      const shown = entries.filter((e) => slowFilter.matches(...e.args, e.client_name, e.client_addr, e.node));
      return shown.length > 0 ? slowTable(shown) : empty(entries.length > 0 ? "No entry matches the filter." : "No command has exceeded slowlog-log-slower-than.");
    })),
  ],
};
