// The Metrics tab: all charts, and the events that they mark.

import { chartQueries, charts, eventNames } from "./chart.js";
import { clock } from "./format.js";
import { measures } from "./measures.js";
import { card, empty, viewed } from "./parts.js";
import { numeric, table } from "./table.js";

const eventTable = table({
  row: (/** @type {ClusterEvent} */ e) => ({ key: `${e.time_ms} ${e.kind} ${e.node}` }),
  sort: "Time",
  limit: 10,
  columns: [
    { name: "Event", style: "wide", value: (e) => e.text },
    { name: "Type", value: (e) => eventNames.get(e.kind) ?? e.kind },
    numeric("Time", (e) => e.time_ms, clock),
  ],
});

/** @type {import("./parts.js").Section} */
export const metrics = {
  title: "Metrics",
  queries: chartQueries,
  draw: () => [
    charts(Object.values(measures)),
    card("Events", null, viewed("events", ({ events }) => (events.length > 0 ? eventTable(events) : empty("No failovers, drains or rebalances yet.")))),
  ],
};
