// Background work that is waiting, as findings and on the Cluster page.
import { h } from '../base/dom.js';
import { duration, visible } from '../base/format.js';
import { badge, card, table } from '../base/parts.js';

const SHOWN_AFTER_MS = 3000; // shorter waits would only make the page jump
const TITLES = {
  lambda: 'Lambda', backfill: 'The backfill of', timers: 'A timer or window of', mirror: 'Mirror', retention: 'Retention', expiry: 'Expiry',
  collection: 'The collection of large objects', catch_up: 'Replica catch-up', repair: 'Repair', scrub: 'The scrub',
};

const title = ({ kind, name }) => [TITLES[kind] ?? kind, name].filter(Boolean).join(' ');
const age = (activity) => duration(activity.no_progress_ms * 1e6);

// The longest wait comes first.
export function activities(cluster, mirrors) {
  return [
    ...cluster.nodes.flatMap((node) => (node.activities ?? []).map((each) => ({ ...each, name: each.lambda, node: node.id }))),
    ...mirrors.filter(({ activity }) => activity).map(({ activity, name }) => ({ ...activity, name })),
  ].sort((a, b) => b.no_progress_ms - a.no_progress_ms);
}

// One cause usually stalls an activity in many shards, and gets one finding.
export function stallFindings(all) {
  const stalled = all.filter((each) => each.stalled);
  return stalled.filter((each) => each === stalled.find((other) => title(other) === title(each)))
    .map((each) => ({ tone: 'warn', text: `${title(each)} has made no progress for ${age(each)}.`, advice: `It waits for ${visible(each.waits_for)}.` }));
}

export function activitiesCard(all) {
  const shown = all.filter((each) => each.stalled || each.no_progress_ms >= SHOWN_AFTER_MS);
  if (shown.length === 0) return null;
  return card('activities', 'Waiting background work', null,
    table(['Activity', 'State', 'Node', 'Shard', '#No progress for', 'Waits for'], shown.map((each, key) => ({
      key,
      cells: [visible(title(each)), each.stalled ? badge('warn', 'stalled') : badge('plain', 'waiting'), each.node ?? '–', each.shard ?? '–', age(each), h('span.reason', {}, visible(each.waits_for))],
    }))));
}
