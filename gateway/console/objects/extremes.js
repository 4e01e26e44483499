// The minimum and maximum of each step of a long history. The store computes them, so no peak falls between samples.
import { get, path } from '../base/api.js';
import { PLOTTED_MAX } from './decode.js';

const limited = (value) => Math.min(Math.max(value, -PLOTTED_MAX), PLOTTED_MAX);

// {step, steps, count, skipped}. Each of `steps` is {from, to, min, max, mean, count}, and has at least one number.
export async function readExtremes(key, member, { from, to, step }, clock, signal) {
  const found = { step, steps: [], count: 0, skipped: 0 };
  let page = {};
  do {
    page = await get(path`v1/aggregates/${key}`, { member, clock, from, to, step, origin: from, gaps: true, cursor: page.cursor }, signal);
    for (const { start_ns: start, min, max, mean, count, skipped } of page.series.flatMap(({ steps }) => steps)) {
      if (count > 0) found.steps.push({ from: BigInt(start), to: BigInt(start) + step, min: limited(min), max: limited(max), mean: limited(mean ?? NaN), count });
      found.count += count;
      found.skipped += skipped;
    }
  } while (page.cursor);
  return found;
}
