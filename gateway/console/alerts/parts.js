// What the list and the page of one alert share.
import { access } from '../base/access.js';
import { path, send } from '../base/api.js';
import { h } from '../base/dom.js';
import { duration } from '../base/format.js';
import { act, badge } from '../base/parts.js';

const STATES = { open: ['bad', 'Open'], closed: ['plain', 'Closed'], retracted: ['plain', 'Retracted'] };

export const stateBadge = ({ state }) => badge(...(Object.hasOwn(STATES, state) ? STATES[state] : ['plain', 'Unknown']));
export const lasted = (alert) => alert.end_ns && duration(BigInt(alert.end_ns) - BigInt(alert.start_ns));

// A second click removes the mark.
export function markButtons({ id, verdict }, changed) {
  if (!access.may('write', id)) return h('div.marks', {}, verdict !== undefined && badge(verdict ? 'good' : 'warn', verdict ? 'True' : 'False'));
  const mark = (value) => act(async () => {
    await send('POST', path`v1/label/${id}`, { json: value === verdict ? { remove: ['verdict'] } : { set: [`verdict=${value}`] } });
    changed();
  });
  return h('div.marks.group', { role: 'group', 'aria-label': 'Was it real?' }, [true, false].map((value) =>
    h('button', { class: value ? 'good' : 'warn', 'aria-pressed': String(value === verdict), onclick: () => mark(value) }, value ? 'True' : 'False')));
}
