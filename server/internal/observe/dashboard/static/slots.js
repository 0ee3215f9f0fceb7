// The slot map: one cell per slot, in column-major order.

import { h } from "./dom.js";
import { bytes, count, exact, some } from "./format.js";
import { card, choice, colourOf, members, nodeName, viewed } from "./parts.js";
import { changed, latest } from "./state.js";

const slotCount = 16384;
const columns = 256;
const rows = slotCount / columns;
const unserved = "#e5484d";
const heat = "#f2762e";
const pale = 0.45; // opacity of an under-replicated slot

/** @typedef {"primary" | "ops" | "bytes"} Mode */
let mode = /** @type {Mode} */ ("primary");
let chosen = -1; // the selected slot, or -1

/** What each canvas shows, so that it is painted only when that changes. @type {WeakMap<Element, unknown[]>} */
const painted = new WeakMap();

/** Polls the slot grid frequently only while its cluster map differs from that of the status. @returns {import("./state.js").Query} */
export function slotsQuery() {
  const behind = latest("slots")?.epoch !== latest("status")?.cluster.epoch;
  return { name: "slots", every: behind ? 1 : 60 };
}

/** @param {CanvasRenderingContext2D} pen @param {number} first @param {number} last */
function fill(pen, first, last) {
  for (let slot = first; slot <= last; ) {
    const n = Math.min(last - slot + 1, rows - (slot % rows));
    pen.clearRect(Math.floor(slot / rows), slot % rows, 1, n);
    pen.fillRect(Math.floor(slot / rows), slot % rows, 1, n);
    slot += n;
  }
}

/** @param {CanvasRenderingContext2D} pen @param {Slots} slots @param {Cluster} cluster */
function paintPrimaries(pen, slots, cluster) {
  const wanted = Math.min(cluster.replicas, cluster.nodes.filter((m) => m.state !== "draining").length - 1);
  const colours = slots.nodes.map((id) => (cluster.nodes.some((m) => m.id === id && m.state === "down") ? unserved : colourOf(id)));
  pen.fillStyle = unserved;
  fill(pen, 0, slotCount - 1);
  for (const r of cluster.unknown_since ? [] : slots.ranges) {
    pen.fillStyle = colours[r.primary];
    pen.globalAlpha = r.replicas.length < wanted && colours[r.primary] !== unserved ? pale : 1;
    fill(pen, r.first, r.last);
  }
}

/** @param {SlotLoad} load @param {Mode} by */
const figuresOf = (load, by) => load.slots.map((s) => (by === "ops" ? s[3] : s[2]));

/** @param {CanvasRenderingContext2D} pen @param {SlotLoad} load @param {Mode} by */
function paintLoad(pen, load, by) {
  const figures = figuresOf(load, by);
  const most = Math.max(1, ...figures);
  pen.fillStyle = heat;
  load.slots.forEach(([slot], i) => {
    pen.globalAlpha = figures[i] && 0.12 + 0.88 * Math.sqrt(figures[i] / most);
    fill(pen, slot, slot);
  });
}

/** @param {number} slot @param {Slots} slots @param {SlotLoad | undefined} load */
function describe(slot, slots, load) {
  const name = (/** @type {number} */ i) => members().find((m) => m.id === slots.nodes[i])?.addr ?? "a removed node";
  const range = slots.ranges.find((r) => r.first <= slot && slot <= r.last);
  if (!range) return `Slot ${slot} has no primary.`;
  const [, keys, size, ops] = load?.slots.find((s) => s[0] === slot) ?? [slot, 0, 0, 0];
  return [
    `Slot ${slot}. Primary: ${name(range.primary)}.`,
    range.replicas.length > 0 ? `Replicas: ${range.replicas.map(name).join(", ")}.` : "No in-sync replica.",
    range.lagging.length > 0 ? `Syncing to ${range.lagging.map(name).join(", ")}.` : "",
    load ? `${some(keys, "key")}, ${bytes(size)}, ${exact(ops)} ops/s.` : "",
  ].join(" ");
}

/** @param {number} slot */
function choose(slot) {
  chosen = slot;
  changed();
}

/** @param {PointerEvent} e */
function onpointermove(e) {
  const box = /** @type {Element} */ (e.currentTarget).getBoundingClientRect();
  const cell = (/** @type {number} */ part, /** @type {number} */ cells) => Math.min(cells - 1, Math.max(0, Math.floor(part * cells)));
  choose(cell((e.clientX - box.left) / box.width, columns) * rows + cell((e.clientY - box.top) / box.height, rows));
}

/** @param {KeyboardEvent} e */
function onkeydown(e) {
  const step = { ArrowLeft: -rows, ArrowRight: rows, ArrowUp: -1, ArrowDown: 1 }[e.key];
  if (step === undefined || e.altKey || e.metaKey) return;
  e.preventDefault();
  choose(chosen < 0 ? 0 : (chosen + step + slotCount) % slotCount);
}

/** @param {Cluster} cluster @param {Mode} by @param {SlotLoad} [load] */
export function slotMap(cluster, by, load) {
  return viewed("slots", (slots) => {
    const paint = (/** @type {HTMLCanvasElement} */ canvas) => {
      const shows = [by, by === "primary" ? slots : load, cluster.nodes.map((m) => m.state).join()];
      const pen = canvas.getContext("2d");
      if (!pen || painted.get(canvas)?.every((was, i) => was === shows[i])) return;
      painted.set(canvas, shows);
      pen.globalAlpha = 1;
      pen.clearRect(0, 0, columns, rows);
      if (by === "primary") paintPrimaries(pen, slots, cluster);
      else if (load) paintLoad(pen, load, by);
    };
    const place = `left: ${((Math.floor(chosen / rows) + 0.5) / columns) * 100}%; top: ${(((chosen % rows) + 0.5) / rows) * 100}%`;
    const leave = (/** @type {PointerEvent} */ e) => e.pointerType === "touch" || choose(-1);
    return [
      h("div.slots", { key: "picture", class: by, tabindex: 0, role: "img", "aria-label": "Slot map. The arrow keys select a slot.",
        onpointermove, onpointerdown: onpointermove, onkeydown, onpointerleave: leave, onblur: () => choose(-1) },
        h("canvas", { width: columns, height: rows, paint }),
        chosen >= 0 && h("i", { style: place })),
      h("div.slot-axis", { key: "numbers", "aria-hidden": "true" }, [0, 4096, 8192, 12288, slotCount - 1].map((slot) => h("span", {}, slot))),
      by === "primary" ? primariesLegend(cluster) : load && loadLegend(load, by),
      h("p.faint.slot", { key: "slot", "aria-live": "polite" }, chosen < 0 ? "Point at a slot for details." : describe(chosen, slots, load)),
    ];
  });
}

/** @param {Cluster} cluster */
function primariesLegend({ slots, unknown_since }) {
  const entry = (/** @type {string} */ style, /** @type {string} */ text, /** @type {number} */ n) =>
    n > 0 && h("li", {}, h("span.node-name", {}, h("i.dot", { style }), text), h("b", {}, exact(n)));
  return h("ul.legend", {},
    !unknown_since && members().filter((m) => m.primary_slots > 0).map((m) => h("li", { key: m.id }, nodeName(m.addr), h("b", {}, exact(m.primary_slots)))),
    entry(`background: var(--faint); opacity: ${pale}`, "under-replicated (pale)", slots.under_replicated),
    entry(`background: ${unserved}`, "not served", slots.unserved));
}

/** @param {SlotLoad} load @param {Mode} by */
function loadLegend(load, by) {
  const figures = figuresOf(load, by);
  const most = Math.max(0, ...figures);
  const text = `${by === "ops" ? `${count(most)} ops/s` : bytes(most)}, in slot ${load.slots[figures.indexOf(most)]?.[0]}`;
  return h("ul.legend", {}, h("li", {}, most === 0 ? (by === "ops" ? "No traffic." : "All slots are empty.") :
    ["0", h("span.ramp", { style: `background: linear-gradient(to right, transparent, ${heat})` }), h("b", {}, text)]));
}

/** @type {import("./parts.js").Section} */
export const slots = {
  title: "Slots",
  queries: () => [slotsQuery(), { name: "slotload", every: 5 }],
  draw: ({ cluster }) => [
    card("Slots",
      choice("Colour by", /** @type {[Mode, string][]} */ ([["primary", "Primary"], ["ops", "Ops/s"], ["bytes", "Memory"]]), mode, (m) => (mode = m)),
      mode !== "primary" && viewed("slotload", () => null),
      slotMap(cluster, mode, latest("slotload"))),
  ],
};
