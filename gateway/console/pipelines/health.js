// Shows the gateway's judgment of a lambda's health.
import { h } from '../base/dom.js';
import { duration, percent, visible } from '../base/format.js';
import { badge } from '../base/parts.js';

const TONES = { limited: 'plain', lagging: 'warn', stalled: 'warn', failing: 'bad' };

// Null if the lambda's state says all.
export const healthBadge = ({ status }) => (status in TONES ? badge(TONES[status], status) : null);

export const busyWorkers = (health) => (health.workers > 0 ? `${health.busy_workers.toFixed(1)} of ${health.workers}` : duration(null));
export const resultAge = (health) => duration(health.result_age_ns);
export const skippedShare = (health) => percent(health.skipped_share);

export function healthNotice({ name, health }) {
  return health.summary && h('p.notice', { key: name, class: TONES[health.status] }, visible(`${name} ${health.summary}. ${health.advice}`));
}
