// Human-readable formatting.

/** Formats a number with about three significant digits. @param {number} n */
function short(n) {
  return String(Number(n.toFixed(n >= 100 ? 0 : n >= 10 ? 1 : 2)));
}

/** @param {number} n @param {number} base @param {string[]} units */
function scaled(n, base, units) {
  let i = 0;
  for (; n >= 999.5 && i < units.length - 1; i++) n /= base;
  return short(n) + units[i];
}

/** @param {number} n */
export const count = (n) => scaled(n, 1000, ["", "k", "M", "G", "T"]);

/** @param {number} n */
export const rate = (n) => `${count(n)}/s`;

/** @param {number} n */
export const exact = (n) => Math.round(n).toLocaleString("en-US");

/** @param {number} n */
export const bytes = (n) => scaled(n, 1024, ["B", "KB", "MB", "GB", "TB", "PB"]);

/** @param {number} n */
export const byteRate = (n) => `${bytes(n)}/s`;

/** @param {number} n */
export const micros = (n) => scaled(n, 1000, ["µs", "ms", "s"]);

/** @param {number} part a fraction; 1 is 100% */
export const percent = (part) => `${Number((part * 100).toFixed(part < 1 ? 1 : 0))}%`;

/** @param {number} n @param {string} thing */
export const some = (n, thing) => `${exact(n)} ${thing}${n === 1 ? "" : "s"}`;

/** Formats a number that is NaN if unknown. @param {(n: number) => string} format @param {number} n */
export const orDash = (format, n) => (Number.isNaN(n) ? "–" : format(n));

/** @param {number} seconds */
export function duration(seconds) {
  const s = Math.round(seconds);
  if (s < 120) return `${s}s`;
  if (s < 7200) return `${Math.round(s / 60)}m`;
  return s < 172800 ? `${Math.round(s / 3600)}h` : `${Math.round(s / 86400)}d`;
}

const timeFormat = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const dayFormat = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });

/** @param {number} ms @param {boolean} seconds whether to include them */
export const timeOfDay = (ms, seconds) => timeFormat.format(ms).slice(0, seconds ? 8 : 5);

/** Formats a local time, with the date unless it is today. @param {number} ms */
export function clock(ms) {
  const day = dayFormat.format(ms);
  return (day === dayFormat.format(Date.now()) ? "" : `${day} `) + timeFormat.format(ms);
}

/** Formats a server message as a sentence. A leading host name keeps its case. @param {string} text */
export const sentence = (text) => text.replace(/^[a-z](?=[a-z]* )/, (c) => c.toUpperCase()) + (text.endsWith(".") ? "" : ".");
