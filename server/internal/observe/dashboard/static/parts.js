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

/** Compares strings, with runs of digits as numbers. */
export const naturalOrder = new Intl.Collator("en", { numeric: true }).compare;

/** Returns the nodes, which the server sorts by address. */
export const members = () => latest("status")?.cluster.nodes ?? [];

/** Reports whether a node's statistics are current. @param {Member} m */
export const alive = (m) => m.state !== "down" && m.state !== "unknown";

/** Returns a node's colour, given its address or ID. @param {string} node */
export function colourOf(node) {
  const i = members().findIndex((m) => m.addr === node || m.id === node);
  return i < 0 ? "#8a93a3" : palette[i] ?? `hsl(${50 + ((i * 107) % 280)} 55% ${48 + (i % 3) * 8}%)`;
}

/** Renders a node's address with a dot in its colour. @param {string} addr */
export const nodeName = (addr) => h("span.node-name", {}, h("i.dot", { style: `background: ${colourOf(addr)}` }), addr);

/** @type {import("./table.js").Column<{node: string}>} */
export const nodeColumn = { name: "Node", value: (row) => row.node, cell: (row) => nodeName(row.node) };

/** Renders text between backticks as code. @param {string} text */
export const withCode = (text) => text.split(/`([^`]+)`/).map((piece, i) => (i % 2 === 1 ? h("code", {}, piece) : piece));

/** @param {string} title @param {Content} tools @param {Content[]} content */
export function card(title, tools, ...content) {
  return h("section.card", { key: title, "aria-label": title }, heading(title, tools), content);
}

/** @param {string} title @param {Content} tools */
export const heading = (title, tools) => h("div.heading", { key: `${title} heading` }, h("h2", {}, title), h("div.tools", {}, tools));

/** @param {string} text */
export const empty = (text) => h("p.empty", {}, text);

/**
 * Renders a response once it has arrived, or why it has not.
 * @template {Exclude<keyof Answers, "status">} N
 * @param {N} name
 * @param {(view: Answers[N]) => Content} draw
 * @returns {Content}
 */
export function viewed(name, draw) {
  const view = latest(name);
  const error = state.goneSince ? "" : errorOf(name);
  if (error !== "" && latest("status")?.cluster.unknown_since) return empty("Unavailable without a quorum.");
  return [
    error !== "" && h("p.note.bad", { key: "error" }, view && "This data is stale. ", sentence(error)),
    view ? draw(view) : error === "" && empty(state.goneSince ? "No data." : "Loading…"),
  ];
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
 * Renders a drop-down menu.
 * @param {string} label
 * @param {string[][]} choices values and their labels
 * @param {string} chosen
 * @param {(value: string) => void} choose
 */
export function menu(label, choices, chosen, choose) {
  const onchange = (/** @type {Event} */ e) => {
    choose(/** @type {HTMLSelectElement} */ (e.target).value);
    changed();
  };
  return h("select", { "aria-label": label, onchange }, choices.map(([value, name]) => h("option", { key: value, value, selected: value === chosen }, name)));
}

/** Renders a bar. @param {number} part from 0 to 1 @param {boolean} [limited] whether to warn when it is nearly full */
export function meter(part, limited) {
  return h("span.meter", { class: limited && part >= 0.9 && "full" }, h("span", { style: `width: ${(Math.min(1, Math.max(0, part)) * 100).toFixed(1)}%` }));
}

/** Renders a figure with a bar. @param {string} text @param {number} value */
export const share = (text, value, max = 1) => h("span.share", {}, text, meter(value / max));
