// Turns counters, which count since the nodes started, into rates and latencies of the last seconds.

export const WINDOW_MS = 10_000;
const BOUNDS_NS = [1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11].flatMap((decade) => [decade, 2 * decade, 5 * decade]).concat(1e12);

// Interpolates within a bucket of the API's latency histogram. Null if it is empty.
export function percentile(buckets, share) {
  let rank = share * buckets.reduce((sum, each) => sum + each, 0);
  for (const [index, inside] of buckets.entries()) {
    const low = BOUNDS_NS[index - 1] ?? 0;
    if (inside > 0 && rank <= inside) return low + ((BOUNDS_NS[index] ?? low) - low) * rank / inside;
    rank -= inside;
  }
  return null;
}

export class Meter {
  #series = new Map();

  // Records counters under a name. Returns {seconds, grown} for the window, or null until there are two readings.
  // The counters are sums over the nodes that respond. They fall when a node restarts or is cut off, and jump back
  // above their peak when it returns with its counts. The window starts again in both cases.
  read(name, counters, now = performance.now()) {
    let { readings = [], peak = null } = this.#series.get(name) ?? {};
    const last = readings.at(-1)?.counters ?? [];
    if (last.some((value, index) => value > (counters[index] ?? 0))) [readings, peak] = [[], Math.max(peak ?? 0, last[0])];
    else if (peak !== null && counters[0] >= peak) [readings, peak] = [[], null];
    readings = [...readings.filter(({ time }) => now - time <= WINDOW_MS), { time: now, counters }];
    this.#series.set(name, { readings, peak });
    const [first] = readings;
    return now > first.time ? { seconds: (now - first.time) / 1000, grown: counters.map((value, index) => value - (first.counters[index] ?? 0)) } : null;
  }

  // Events and writes per second, and the mean duration of a run.
  lambda({ name, events = 0, runs = 0, run_ns: runNs = 0, effects = 0 }) {
    const window = this.read(`lambda ${name}`, [events, runs, runNs, effects]);
    const perSecond = (index) => window && window.grown[index] / window.seconds;
    return { rate: perSecond(0), writes: perSecond(3), run: window?.grown[1] > 0 ? window.grown[2] / window.grown[1] : null };
  }

  flow(graph, { from, to, count, buckets = [] }) {
    const window = this.read(`flow ${graph} ${from} ${to}`, [count, ...buckets]);
    const recent = window?.grown.slice(1) ?? [];
    return { rate: window && window.grown[0] / window.seconds, p50: percentile(recent, 0.5), p99: percentile(recent, 0.99) };
  }
}
