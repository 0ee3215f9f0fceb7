// Sortable tables and their filters.

import { h } from "./dom.js";
import { exact } from "./format.js";
import { naturalOrder } from "./parts.js";
import { changed } from "./state.js";

/** @typedef {import("./dom.js").Content} Content */

/**
 * A column sorts by `value`, and shows `cell`, or else the value. NaN and "" mean unknown, and sort last.
 * `style` has CSS classes: "num" aligns right, "wide" takes the spare width.
 * @template T
 * @typedef {{name: string, style?: string, hint?: string, value?: (row: T) => string | number, cell?: (row: T) => Content}} Column
 */

/**
 * Returns a numeric column.
 * @template T
 * @param {string} name @param {(row: T) => number} value @param {(n: number) => string} format @param {string} [style]
 * @returns {Column<T>}
 */
export function numeric(name, value, format, style = "") {
  return { name, style: `num ${style}`, value, cell: (row) => (Number.isNaN(value(row)) ? "–" : format(value(row))) };
}

/** @param {string | number} a @param {string | number} b @param {boolean} descending */
function compare(a, b, descending) {
  const [noA, noB] = [a, b].map((v) => Number(v === "" || Number.isNaN(v)));
  if (noA || noB) return noA - noB;
  return (descending ? -1 : 1) * (typeof a === "string" ? naturalOrder(a, String(b)) : a - Number(b));
}

/**
 * Creates a table, and returns the function that renders it. The table remembers its sort order.
 * @template T
 * @param {object} options
 * @param {(row: T) => import("./dom.js").Attrs} options.row returns a row's attributes, among them a unique key
 * @param {Column<T>[]} options.columns
 * @param {string} options.sort the column to sort by at first
 * @param {number} [options.limit] rows shown until the user asks for all
 * @returns {(rows: T[]) => Content}
 */
export function table({ row, columns, sort, limit = Infinity }) {
  let by = columns.find((c) => c.name === sort) ?? columns[0];
  let reversed = false;
  let expanded = false;
  const descending = () => Boolean(by.style?.includes("num")) !== reversed; // the largest number comes first

  const header = (/** @type {Column<T>} */ c) => {
    const onclick = () => {
      reversed = c === by && !reversed;
      by = c;
      changed();
    };
    return h("th", { scope: "col", class: c.style, title: c.hint, "aria-sort": c === by && (descending() ? "descending" : "ascending") },
      c.value ? h("button", { type: "button", onclick }, c.name) : h("span.sr-only", {}, c.name));
  };
  const toggle = () => {
    expanded = !expanded;
    changed();
  };

  return (rows) => {
    const sorted = rows.map((r) => ({ r, value: by.value?.(r) ?? "" })).sort((a, b) => compare(a.value, b.value, descending()));
    return h("div.table", { key: "table" },
      h("table", {},
        h("thead", {}, h("tr", {}, columns.map(header))),
        h("tbody", {}, sorted.slice(0, expanded ? Infinity : limit).map(({ r }) =>
          h("tr", row(r), columns.map((c) => h("td", { class: c.style, "data-name": c.name }, (c.cell ?? c.value)?.(r))))))),
      rows.length > limit && h("button.more", { type: "button", onclick: toggle }, expanded ? `Show the first ${limit}` : `Show all ${exact(rows.length)}`));
  };
}

/** Creates an input field that filters a list to the rows that contain its text. @param {string} label */
export function filter(label) {
  let text = "";
  const oninput = (/** @type {Event} */ e) => {
    text = /** @type {HTMLInputElement} */ (e.target).value;
    changed();
  };
  return {
    field: () => h("input", { type: "search", placeholder: "Filter", "aria-label": label, value: text, oninput }),
    /** @param {string[]} words of a row */
    matches: (...words) => words.join(" ").toLowerCase().includes(text.toLowerCase()),
  };
}
