// Finds out which keys the lambdas write. No lambda declares that, so this asks for the causes of a sample of the keys.
import { orError } from '../base/api.js';
import { mapLimited } from '../base/loop.js';
import { causeOf } from '../objects/reads.js';
import { walk } from '../objects/walk.js';
import { compareTimes } from '../time/time.js';

const KEYS_MAX = 256;
const RECHECK_MS = 30_000; // a key that changes can get another writer

// Orders versions so that the first ones come from all parts of the tree of keys, and from each part the newest first.
// Names that differ only in their numbers, such as cow1 and cow2, are one part.
export function spread(versions) {
  const order = (entries, depth) => {
    const parts = [...Map.groupBy(entries, ({ shape }) => shape[depth])].map(([name, part]) => (name === undefined || part.length === 1 ? part : order(part, depth + 1)));
    return parts.flatMap((part) => part.map((entry, turn) => ({ entry, turn }))).sort((a, b) => a.turn - b.turn).map(({ entry }) => entry);
  };
  const newestFirst = versions.toSorted((a, b) => compareTimes(BigInt(b.time_ns), BigInt(a.time_ns)));
  return order(newestFirst.map((version) => ({ version, shape: version.key.replace(/\d+/g, '0').split('/') })), 0).map(({ version }) => version);
}

export class Writers {
  writes = null; // {key, lambda, event}: `event` is the key that the run handled. Null until the first search has ended.
  partial = false; // not all keys were examined
  #causes = new Map(); // key -> {version, read, lambda, event}

  async #read(key, version, signal) {
    const known = this.#causes.get(key);
    if (known && (known.version === version || performance.now() - known.read < RECHECK_MS)) return known;
    const { lambda, event } = await causeOf(key, null, signal).catch(orError);
    return { version, read: performance.now(), lambda, event: event?.key };
  }

  async search(signal) {
    const { versions, partial } = await walk('', false, signal);
    const latest = new Map(versions.map(({ key, version }) => [key, version]));
    const causes = new Map();
    // The events of a result lead to the earlier stages, which the sample may have missed.
    for (let keys = spread(versions).slice(0, KEYS_MAX).map(({ key }) => key); keys.length > 0 && causes.size < 2 * KEYS_MAX;) {
      await mapLimited(keys, async (key) => causes.set(key, await this.#read(key, latest.get(key), signal)));
      keys = [...new Set(keys.map((key) => causes.get(key).event))].filter((key) => key && !causes.has(key));
    }
    this.#causes = causes;
    this.partial = partial || versions.length > KEYS_MAX;
    this.writes = [...causes].filter(([, { lambda }]) => lambda).map(([key, { lambda, event }]) => ({ key, lambda, event }));
  }
}
