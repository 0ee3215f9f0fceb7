// What tiles, tables and charts measure, and how the nodes' values add up to the cluster's.

import { byteRate, bytes, count, micros, percent, rate } from "./format.js";

/**
 * @typedef {object} Measure
 * @property {string} title
 * @property {string} note what the values are
 * @property {(samples: Sample[]) => number} of combines simultaneous samples of one or more nodes; NaN if unknown
 * @property {string} total the name of the combined value
 * @property {(n: number) => string} format
 * @property {boolean} [extreme] the combined value is that of one node
 * @property {boolean} [lowIsBad]
 */

/** @param {number[]} values */
export const sum = (values) => values.reduce((a, b) => a + b, 0);

/** Combines a field of the samples that have it: older nodes lack some. @param {keyof Sample} field @param {(values: number[]) => number} combine */
const over = (field, combine) => (/** @type {Sample[]} */ samples) => {
  const values = samples.map((s) => s[field]).filter((v) => v !== undefined);
  return values.length > 0 ? combine(values) : NaN;
};

/** Reports whether a field was lost with its node's history. Only a node's own samples have cpu. @param {Sample} s @param {keyof Sample} field */
const lost = (s, field) => s.cpu === undefined && s[field] === undefined;

/** A total is unknown if one node's share is lost. @param {keyof Sample} field */
const summed = (field) => ({
  total: "Total", of: (/** @type {Sample[]} */ samples) => (samples.some((s) => lost(s, field)) ? NaN : over(field, sum)(samples)),
});

/** Percentiles cannot be added up. An idle node reports 0. @param {keyof Sample} field */
const latency = (field) => ({
  note: "server execution time", total: "Slowest node", extreme: true, format: micros, of: over(field, (v) => Math.max(...v) || NaN),
});

const hits = over("hits", sum);
const misses = over("misses", sum);

/** In the order of the Metrics tab. @satisfies {Record<string, Measure>} */
export const measures = {
  ops: { title: "Throughput", note: "ops/s", format: count, ...summed("ops") },
  hitRate: { title: "Hit rate", note: "of key reads", total: "Cluster", lowIsBad: true, format: percent, of: (s) => hits(s) / (hits(s) + misses(s)) },
  p99: { title: "p99 latency", ...latency("p99_us") },
  p50: { title: "Median latency", ...latency("p50_us") },
  stall: {
    title: "Stall latency", note: "longest wait for a primary or replica", total: "Slowest node", extreme: true, format: micros,
    of: over("stall_us", (v) => Math.max(...v)),
  },
  memory: { title: "Memory", note: "used, replicas included", format: bytes, ...summed("memory_used") },
  keys: { title: "Keys", note: "on primaries", format: count, ...summed("keys") },
  evicted: { title: "Evictions", note: "keys", format: rate, ...summed("evicted") },
  expired: { title: "Expirations", note: "keys", format: rate, ...summed("expired") },
  errors: { title: "Errors", note: "error replies", format: rate, ...summed("errors") },
  refused: { title: "Out of memory", note: "rejected commands", format: rate, ...summed("refused") },
  lag: { title: "Replication lag", note: "not yet acknowledged", format: bytes, ...summed("repl_lag_bytes") },
  clients: { title: "Clients", note: "connections", format: count, ...summed("clients") },
  cpu: { title: "CPU", note: "100% is one core", format: percent, ...summed("cpu") },
  resident: { title: "Process memory", note: "resident set size", format: bytes, ...summed("memory_resident") },
  buffers: { title: "Buffers", note: "requests, replies and replication", format: bytes, ...summed("memory_buffers") },
  memoryWaits: { title: "Waits for memory", note: "by clients", format: rate, ...summed("memory_waits") },
  evictedClients: { title: "Evicted clients", note: "disconnected for memory", format: rate, ...summed("evicted_clients") },
  netIn: { title: "Network in", note: "", format: byteRate, ...summed("net_in") },
  netOut: { title: "Network out", note: "", format: byteRate, ...summed("net_out") },
  slots: { title: "Slots", note: "primaries and in-sync replicas", format: count, ...summed("slots") },
  disk: {
    title: "Free disk space", note: "for cluster metadata", total: "Lowest", extreme: true, lowIsBad: true, format: bytes,
    of: over("disk_free", (v) => Math.min(...v)),
  },
};
