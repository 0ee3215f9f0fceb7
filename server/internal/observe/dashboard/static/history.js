// Keeps a node's history in the charts after the node has died or restarted, and lost its own.

/** The last response for each time range, and its completed form. @type {Map<number, {response: Resources, complete: Timeline}>} */
const kept = new Map();

/**
 * Completes a response, first with the samples that this browser tab has fetched before, then with the few fields that
 * the nodes have observed of each other.
 * @param {Resources} response
 * @param {number} span the time range in seconds
 * @param {number} now Unix ms
 * @returns {Timeline}
 */
export function completeHistory(response, span, now) {
  const before = kept.get(span);
  if (before?.response === response) return before.complete;
  const stepOf = (/** @type {Sample} */ s) => Math.floor(s.time_ms / 1000 / response.step_s);
  /** @type {Map<string, NodeSamples>} */
  const nodes = new Map(response.nodes.map((n) => [n.node, n]));
  for (const { node, samples } of [...(before?.complete.nodes ?? []), ...(response.observed ?? [])]) {
    const known = nodes.get(node)?.samples ?? [];
    const steps = new Set(known.map(stepOf));
    const lost = samples.filter((s) => s.time_ms > now - span * 1000 && !steps.has(stepOf(s)));
    if (lost.length > 0) nodes.set(node, { node, samples: [...lost, ...known].sort((a, b) => a.time_ms - b.time_ms) });
  }
  const complete = { step_s: response.step_s, nodes: [...nodes.values()] };
  kept.set(span, { response, complete });
  return complete;
}
