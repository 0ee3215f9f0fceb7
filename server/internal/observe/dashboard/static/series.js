// Turns the nodes' samples into time series, and chooses the axes of a chart.

/** @typedef {import("./measures.js").Measure} Measure */
/** @typedef {{time: number, value: number}} Point */
/** @typedef {{total: Point[], nodes: {node: string, points: Point[]}[]}} Series */

/** Charts are redrawn at each move of the pointer, so series are computed once per response. @type {WeakMap<Timeline, Map<Measure, Series>>} */
const cache = new WeakMap();

const maxSkew = 7500; // ms between samples that count as simultaneous; nodes take one every 5 s

/** Drops the sample of a node that died during the step, because its successors count the same keys. @param {Sample[]} group */
function simultaneous(group) {
  const median = group.map((s) => s.time_ms).sort((a, b) => a - b)[group.length >> 1];
  return group.filter((s) => Math.abs(s.time_ms - median) <= maxSkew);
}

/** Groups the samples of all nodes by step, oldest first. @param {Timeline} history */
function byStep({ nodes, step_s }) {
  /** @type {Map<number, Sample[]>} */
  const steps = new Map();
  for (const { samples } of nodes) {
    let previous = NaN;
    samples.forEach((s, i) => {
      const step = Math.floor(s.time_ms / 1000 / step_s);
      if (step === previous && i < samples.length - 1) return;
      previous = step === previous ? step + 1 : step; // the last sample may cover the unfinished step
      steps.get(previous)?.push(s) ?? steps.set(previous, [s]);
    });
  }
  const groups = [...steps].sort(([a], [b]) => a - b).map(([, group]) => simultaneous(group));
  // Nodes do not sample at the same instant. An incomplete step at either end would look like a drop of the total.
  const last = groups.length - 1;
  return groups.filter((group, i) => last === 0 || (i > 0 && i < last) || group.length >= groups[i === 0 ? 1 : last - 1].length);
}

/** @param {Timeline} history @param {Measure} measure @returns {Series} */
export function seriesOf(history, measure) {
  const points = (/** @type {Sample[][]} */ groups) =>
    groups.map((group) => ({ time: group[0].time_ms, value: measure.of(group) })).filter((p) => !Number.isNaN(p.value));
  const known = cache.get(history) ?? new Map();
  const series = known.get(measure) ??
    { total: points(byStep(history)), nodes: history.nodes.map((n) => ({ node: n.node, points: points(n.samples.map((s) => [s])) })) };
  cache.set(history, known.set(measure, series));
  return series;
}

/** Returns the value nearest to a time, or NaN. @param {Point[]} points @param {number} time @param {number} within ms */
export function valueAt(points, time, within) {
  const away = (/** @type {Point} */ p) => Math.abs(p.time - time);
  return points.filter((p) => away(p) <= within).sort((a, b) => away(a) - away(b))[0]?.value ?? NaN;
}

/** Returns the smallest round number >= n whose half is also round. @param {number} n @param {boolean} binary for bytes */
export function roundUp(n, binary) {
  if (binary) return 2 ** Math.ceil(Math.log2(Math.max(n, 1024)));
  if (n <= 0) return 1;
  const unit = 10 ** Math.floor(Math.log10(n));
  // Small counts, such as of clients, get whole numbers.
  return unit * ([1, 1.2, 1.6, 2, 3, 4, 5, 6, 8].find((m) => m * unit >= n && (unit !== 1 || m === 1 || m % 2 === 0)) ?? 10);
}

/** Returns up to six round local times in a range of Unix ms. @param {number} begin @param {number} end */
export function timeTicks(begin, end) {
  const fits = (/** @type {number} */ seconds) => (end - begin) / 1000 / seconds <= (seconds < 60 ? 4 : 6); // labels with seconds are wider
  const step = 1000 * ([15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200].find(fits) ?? 14400);
  const zone = new Date(end).getTimezoneOffset() * 60_000;
  const times = [];
  for (let t = Math.ceil((begin - zone) / step) * step + zone; t < end; t += step) times.push(t);
  return times;
}
