// UI components shared by several sections.

import { h } from "./dom.js";
import { sentence } from "./format.js";
import { changed, errorOf, latest, state } from "./state.js";

/** @typedef {import("./dom.js").Content} Content */

/**
 * A dashboard section.
 * @typedef {{title: string, queries: () => import("./state.js").Query[], draw: (status: Status) => Content}} Section
 */

/** The colours of the first nodes. Red is reserved for errors. */
const palette = ["#4d94ee", "#1cb597", "#e2a33a", "#a981ee", "#8fb63c", "#e07cc0", "#38b6d8", "#a8896c"];

/** Compares addresses in natural (numeric) order. */
export const byAddress = new Intl.Collator("en", { numeric: true }).compare;

/** @type {WeakMap<Member[], Member[]>} */
const sorted = new WeakMap();

/** Returns the nodes, sorted by address. @returns {Member[]} */
export function members() {
  const nodes = latest("status")?.cluster.nodes ?? [];
  const list = sorted.get(nodes) ?? nodes.toSorted((a, b) => byAddress(a.addr, b.addr));
  sorted.set(nodes, list);
  return list;
}

/** Returns a node's colour, given its address or ID. @param {string} node */
export function colourOf(node) {
  const i = members().findIndex((m) => m.addr === node || m.id === node);
  return i < 0 ? "#8a93a3" : palette[i] ?? `hsl(${50 + ((i * 107) % 280)} 55% ${48 + (i % 3) * 8}%)`;
}

/** Renders a node's address with a dot in its colour. @param {string} addr */
export const nodeName = (addr) => h("span.node-name", {}, h("i.dot", { style: `background: ${colourOf(addr)}` }), addr);

/** @param {string} title @param {Content} tools @param {Content[]} content */
export function card(title, tools, ...content) {
  return h("section.card", { key: title, "aria-label": title }, heading(title, tools), content);
}

/** @param {string} title @param {Content} tools */
export const heading = (title, tools) => h("div.heading", { key: `${title} heading` }, h("h2", {}, title), h("div.tools", {}, tools));

/** @param {string} text */
export const empty = (text) => h("p.empty", {}, text);

/**
 * Renders a response once it has arrived, with a note about any missing data.
 * @template {Exclude<keyof Answers, "status">} N
 * @param {N} name
 * @param {(view: Answers[N]) => Content} draw
 * @returns {Content}
 */
export function viewed(name, draw) {
  const view = latest(name);
  const error = state.goneSince ? "" : errorOf(name);
  return [
    error !== "" && h("p.note.bad", { key: "error" }, view ? "This is not up to date. " : "This cannot be shown. ", sentence(error)),
    view ? [missing(view.missing), draw(view)] : error === "" && empty(state.goneSince ? "Nothing is known of this." : "Loading…"),
  ];
}

/** @param {Silent[]} silent */
function missing(silent) {
  const named = silent.slice(0, 5).map((s) => `${s.node} (${s.error})`);
  if (silent.length > named.length) named.push(`${silent.length - named.length} more`);
  return named.length > 0 && h("p.note.warn.missing", { key: "missing" }, `No answer from ${named.join(", ")}.`);
}

/**
 * Renders a group of mutually exclusive buttons.
 * @template {string | number} T
 * @param {string} label
 * @param {[T, string][]} choices values and their labels
 * @param {T} chosen
 * @param {(value: T) => void} choose
 */
export function choice(label, choices, chosen, choose) {
  const button = (/** @type {[T, string]} */ [value, name]) =>
    h("button", { "aria-pressed": String(value === chosen), onclick: () => { choose(value); changed(); } }, name);
  return h("div.choice", { role: "group", "aria-label": label, key: label }, choices.map(button));
}

/**
 * Renders a table. On a phone, each row becomes a block that repeats the column names.
 * @template T
 * @param {T[]} rows
 * @param {(row: T) => string} key
 * @param {[name: string, style: "" | "num" | "wide", cell: (row: T) => Content][]} columns
 */
export function table(rows, key, columns) {
  return h("table", {},
    h("thead", {}, h("tr", {}, columns.map(([name, style]) => h("th", { scope: "col", class: style }, name)))),
    h("tbody", {}, rows.map((row) =>
      h("tr", { key: key(row) }, columns.map(([name, style, cell]) => h("td", { class: style, "data-name": name }, cell(row)))))));
}

/** Renders a meter bar. @param {number} part from 0 to 1 @param {string} [style] */
export function meter(part, style = "") {
  return h("span.meter", { class: style }, h("span", { style: `width: ${(Math.min(1, Math.max(0, part)) * 100).toFixed(1)}%` }));
}
