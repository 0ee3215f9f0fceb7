// The one place that reports problems of the cluster, and of the connection to it.

import { h } from "./dom.js";
import { clock, sentence } from "./format.js";
import { alive, members, withCode } from "./parts.js";
import { errorOf, latest, state } from "./state.js";

const maxNamed = 5; // nodes

/** Returns the server's verdict, unless it is stale. @param {Cluster} cluster @returns {[style: string, text: string]} */
export function verdict({ health }) {
  if (state.goneSince) return ["critical", "Disconnected"];
  if (health.state === "healthy") return ["up", "Healthy"];
  return health.state === "degraded" ? ["warning", "Degraded"] : ["critical", "Down"];
}

/** Names the nodes that are missing from the views on screen, unless the verdict explains that. @param {import("./state.js").Query[]} queries */
function partialData(queries) {
  const missing = new Set(queries.flatMap(({ name }) => (name === "status" ? [] : latest(name)?.missing ?? [])).map((m) => m.node));
  const names = members().filter((m) => missing.has(m.addr) && alive(m) && m.state !== "suspect").map((m) => m.addr);
  const more = names.length > maxNamed ? ` and ${names.length - maxNamed} more` : "";
  return names.length > 0 && h("p.note.warn.missing", {},
    `Some data from ${names.slice(0, maxNamed).join(", ")}${more} is missing. A node may be unreachable, busy, or on an older version.`);
}

/** @param {Status | undefined} status @param {import("./state.js").Query[]} queries of the current tab */
export function problems(status, queries) {
  if (state.goneSince) {
    return h("p.note.bad", {}, `The node that serves this dashboard has not responded since ${clock(state.goneSince)}, so the data is stale. ` +
      "Reconnecting… You can also open the dashboard of another node.");
  }
  if (errorOf("status")) return h("p.note.bad", {}, sentence(errorOf("status")));
  if (!status) return null;
  const { health, unknown_since } = status.cluster;
  return [
    health.state !== "healthy" && h("p.note.verdict", { class: health.state === "degraded" ? "warn" : "bad" },
      withCode(sentence(health.reason)),
      (status.cluster.problems ?? []).map((p) => h("small", {}, withCode(p.action))),
      Boolean(unknown_since) && h("small", {}, withCode("Actions are disabled. Start the missing nodes or repair the network. If the nodes are lost, see `cachectl recover`."))),
    !unknown_since && partialData(queries),
  ];
}
