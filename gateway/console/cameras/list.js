// The list of events, and its filters.
import { h } from '../base/dom.js';
import { count, duration, plural, visible } from '../base/format.js';
import { iconButton, keyName, note } from '../base/parts.js';
import { route } from '../base/route.js';
import { colorOf, shortLabel } from '../objects/detections.js';
import { SECOND, dayAround, formatClock } from '../time/time.js';

export const ROWS = 50; // of a page

const chooseDay = (day) => route.go({ day, at: null, from: null, to: null });

function choice(name, title, all, options, describe) {
  const value = route.get(name) ?? '';
  const onchange = (event) => route.go({ [name]: event.target.value, show: null });
  return h(`select#${name}`, { 'aria-label': title, value, onchange }, h('option', { value: '' }, all),
    [...new Set([...options, value])].filter(Boolean).map((each) => h('option', { key: each, value: each }, describe(each))));
}

export function filters(cameras, labels, day) {
  // While a year is being typed, it is 0002.
  const onchange = ({ target }) => target.validity.valid && chooseDay(target.value);
  return h('div.filters', {},
    choice('camera', 'Camera', 'All cameras', cameras.map(({ key }) => key), visible),
    choice('label', 'Label', 'All labels', labels, shortLabel),
    day && h('div.group', {},
      iconButton('left', 'Previous day', () => chooseDay(dayAround(day.from, -1).name)),
      h('input#day', { type: 'date', 'aria-label': 'Day', min: '1970-01-01', max: '2261-12-31', value: day.name, onchange }),
      iconButton('right', 'Next day', () => chooseDay(dayAround(day.from, 1).name))));
}

export function row(event, { image, why } = {}, current, onclick) {
  const { camera, label, from, to, best } = event;
  return h('li', { key: `${from} ${camera}\0${label}` }, h('button.event', { onclick, 'aria-current': current && 'true' },
    h('span.thumbnail', { title: why }, image ?? (why && (/gone|no longer/.test(why) ? 'Video no longer kept' : 'No picture'))),
    h('span.about', {},
      h('span.what', {}, h('bdi.label', { style: { '--color': colorOf(label) } }, shortLabel(label) || 'no label'), Number.isFinite(best.score) && h('small', {}, best.score.toFixed(2))),
      h('span', {}, h('time', {}, formatClock(from, 0)), to - from >= SECOND && h('span.muted', {}, ` · ${duration(to - from)}`)),
      h('small', {}, keyName(camera)))));
}

export function gapList(gaps, show) {
  const item = (gap) => h('button.gap', { key: `${gap.from} ${gap.camera}`, onclick: () => show(gap) },
    h('time', {}, formatClock(gap.from, 0)), h('span.length', {}, duration(gap.to - gap.from)), keyName(gap.camera));
  return gaps.length > 0 && h('details#gaps', {}, h('summary', {}, `${plural(gaps.length, 'gap')} in the recording`),
    gaps.slice(0, ROWS).map(item), gaps.length > ROWS && note(`The last ${ROWS} are listed.`));
}

export function pager(first, total, turn) {
  return total > ROWS && h('footer', {},
    h('button', { disabled: first === 0, onclick: () => turn(first - ROWS) }, 'Later'),
    note(`${count(first + 1)}–${count(Math.min(first + ROWS, total))} of ${count(total)}`),
    h('button', { disabled: first + ROWS >= total, onclick: () => turn(first + ROWS) }, 'Earlier'));
}

export const summary = (total, finished) => h('h2#found', { role: 'status' }, finished ? plural(total, 'event') : 'Searching…');
