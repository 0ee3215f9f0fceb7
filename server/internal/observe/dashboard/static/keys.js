// The Keys tab: key lookup, biggest keys and hot keys.

import { askScan, canAct } from "./actions.js";
import { byId, h } from "./dom.js";
import { bytes, clock, count, duration, exact, some } from "./format.js";
import { card, empty, nodeColumn, nodeName, share, viewed } from "./parts.js";
import { latest, refetch } from "./state.js";
import { numeric, table } from "./table.js";

/** @typedef {import("./dom.js").Content} Content */

/** The key being looked up. @type {{key: string, db: string} | undefined} */
let wanted;

const field = (/** @type {string} */ id) => /** @type {HTMLInputElement} */ (byId(id));

/** @param {Event} [e] */
function lookUp(e) {
  e?.preventDefault();
  wanted = { key: field("key").value, db: String(field("db").valueAsNumber || 0) };
  refetch("key");
}

/** Renders a key's name, which looks the key up unless it is truncated. @param {HotKey | BigKey} k */
function keyName({ key, cut, db }) {
  const onclick = () => {
    field("key").value = key;
    field("db").value = String(db);
    field("key").focus();
    lookUp();
  };
  return cut ? [h("code", {}, key), h("span.faint", {}, "… (truncated)")] : h("button.link", { title: "Look up this key", onclick }, h("code", {}, key || '""'));
}

/** @param {KeyInfo} k */
function keyInfo(k) {
  const fact = (/** @type {string} */ name, /** @type {Content} */ value) => h("div", {}, h("dt", {}, name), h("dd", {}, value));
  return h("div.key-info", {},
    h("p", { role: "status" }, h("code", {}, k.key || '""'), h("span.faint", {}, `${k.exists ? "" : " does not exist"} in database ${k.db}`)),
    h("dl.facts", {},
      k.exists && [
        fact("Type", k.type),
        fact("Encoding", k.encoding),
        fact("TTL", k.ttl_ms < 0 ? "none" : k.ttl_ms < 1000 ? `${k.ttl_ms}ms` : duration(k.ttl_ms / 1000)),
        fact("Memory", bytes(k.bytes)),
        fact("Length", some(k.length, k.type === "string" ? "byte" : "element")),
      ],
      fact("Slot", k.slot),
      fact("Primary", nodeName(k.primary)),
      fact("Replicas", k.replicas.length > 0 ? k.replicas.map(nodeName) : "none")),
    k.preview_hidden && h("p.faint", {}, "Set a password (requirepass or ACL), and log in with it, to see values here."),
    k.preview && h("p.preview", {}, h("code", {}, k.preview), k.preview_cut && h("span.faint", {}, "… (truncated)")));
}

function lookup() {
  return card("Key lookup", null,
    h("form.lookup", { onsubmit: lookUp },
      h("input", { id: "key", "aria-label": "Key", placeholder: "Exact key name", value: wanted?.key, autocomplete: "off", autocapitalize: "off", spellcheck: "false" }),
      h("label.faint", {}, "DB ", h("input", { id: "db", type: "number", min: 0, value: wanted?.db ?? 0 })),
      h("button.primary", {}, "Look up")),
    wanted ? viewed("key", keyInfo) : h("p.faint", {}, "Shows a key's type, TTL, size, slot and nodes. Write unprintable bytes as \\xff."));
}

/** @param {HotKey | BigKey} k */
const row = (k) => ({ key: `${k.db} ${k.slot} ${k.key}` });

/** @type {import("./table.js").Column<HotKey | BigKey>[]} */
const [keyColumn, ...locationColumns] = [
  { name: "Key", style: "wide", value: (k) => k.key, cell: keyName },
  numeric("DB", (k) => k.db, String),
  numeric("Slot", (k) => k.slot, String),
  nodeColumn,
];

/** @type {(keys: BigKey[]) => Content} */
const bigTable = table({
  row: (/** @type {BigKey} */ k) => row(k),
  sort: "Memory",
  limit: 10,
  columns: [
    keyColumn,
    { name: "Type", value: (k) => k.type },
    { ...numeric("Length", (k) => k.length, exact), hint: "Bytes of a string, elements of other types" },
    { name: "Memory", style: "num", value: (k) => k.bytes, cell: (k) => share(bytes(k.bytes), k.bytes, latest("bigkeys")?.keys[0].bytes) },
    ...locationColumns,
  ],
});

const hotTable = table({
  row: (/** @type {HotKey} */ k) => row(k),
  sort: "Ops/s",
  limit: 10,
  columns: [
    keyColumn,
    { name: "Ops/s", style: "num", value: (k) => k.ops_per_sec, cell: (k) => share(count(k.ops_per_sec), k.ops_per_sec, latest("hotkeys")?.keys[0].ops_per_sec) },
    ...locationColumns,
  ],
});

function biggest() {
  const running = latest("bigkeys")?.state === "running";
  return card("Biggest keys", h("button", { id: "scan", disabled: running || !canAct(), onclick: askScan }, "Scan"),
    viewed("bigkeys", ({ state, scanned, total, started_ms, keys }) => state === "none" ? empty("Run a scan to find the keys that use the most memory.") : [
      h("p.faint", {}, running ? `Scanning: ${exact(scanned)} of ${some(total, "key")}.` : `Scanned ${some(scanned, "key")} at ${clock(started_ms)}.`),
      running && h("progress", { max: Math.max(1, total), value: scanned, "aria-label": "Scan progress" }),
      keys.length > 0 && bigTable(keys),
    ]));
}

/** @type {import("./parts.js").Section} */
export const keys = {
  title: "Keys",
  queries: () => [
    { name: "bigkeys", every: latest("bigkeys")?.state === "running" ? 1 : 2 },
    { name: "hotkeys", every: 2 },
    ...(wanted ? [{ name: /** @type {const} */ ("key"), every: 10, query: `?${new URLSearchParams(wanted)}` }] : []),
  ],
  draw: () => [
    lookup(),
    biggest(),
    card("Hot keys", null, viewed("hotkeys", ({ keys }) => (keys.length > 0 ? hotTable(keys) : empty("No hot keys in the last few seconds.")))),
  ],
};
