// The controls of the Plot page. Each changes only the address.
import { orError } from '../base/api.js';
import { h } from '../base/dom.js';
import { visible } from '../base/format.js';
import { act, iconButton, toast } from '../base/parts.js';
import { route } from '../base/route.js';
import { fieldName } from '../objects/decode.js';
import { list } from '../objects/reads.js';
import { SECOND, TIME_MAX, clamp, formatTime, parseTime } from '../time/time.js';
import { LINES_MAX, currentClock, currentLines, isAge, setLines } from './address.js';

const SUGGESTIONS = 30;
const RANGES = [['', 'All versions'], ['-1h', 'Last hour'], ['-8h', 'Last 8 hours'], ['-24h', 'Last 24 hours'], ['-7d', 'Last 7 days'], ['-30d', 'Last 30 days']];
const EARLIER = [['', 'No overlay'], ['period', 'Overlay the period before'], ['1d', 'Overlay a day earlier'], ['1w', 'Overlay a week earlier'], ['4w', 'Overlay 4 weeks earlier']];
const CLOCKS = [['', 'Commit time'], ['object', 'Event time']];
const AXES = [['', 'An axis for each name'], ['one', 'One axis']];

// `other` is the text for a value that is not among the choices.
function choice(id, label, choices, value, onchange, other) {
  const all = choices.some(([each]) => each === value) ? choices : [...choices, [value, other]];
  return h(`select#${id}`, { 'aria-label': label, value, onchange: (event) => onchange(event.target.value) }, all.map(([each, text]) => h('option', { key: each, value: each }, text)));
}

function boundField(name, label, { now, spans }) {
  const [given, time] = [route.get(name), spans?.[0][name]];
  const following = name === 'to' && given === null && route.get('from') !== null;
  const value = following ? 'now' : time === undefined || isAge(given) ? given : formatTime(time, spans[0].to - spans[0].from < 60n * SECOND ? 3 : 0);
  const typing = document.activeElement?.id === name; // a live plot must not overwrite that
  const onchange = ({ target: { value: text } }) => act(() => {
    if (/^\s*$/.test(text)) return route.go({ [name]: null });
    if (name === 'to' && /^\s*now\s*$/i.test(text)) return route.go({ from: route.get('from') ?? spans?.[0].from, to: null });
    const typed = parseTime(text, now, time ?? now);
    route.go({ [name]: isAge(text) ? text.trim() : typed, ...(name === 'from' && !isAge(text) && route.get('from') === null && { to: route.get('to') ?? spans?.[0].to }) });
  });
  return h('label.inline', {}, h('span', {}, label), h(`input#${name}`, { value: typing ? document.activeElement.value : value, onchange, spellcheck: 'false', autocomplete: 'off', title: 'A time such as 2026-11-23 14:05, or an age such as -8h' }));
}

export function timeControls(plot) {
  const [span] = plot.spans ?? [];
  // Moves both ends by shares of the span.
  const move = (name, label, ...shares) => iconButton(name, label, () => {
    const [from, to] = [span.from, span.to].map((time, index) => clamp(time + BigInt(Math.round(Number(span.to - span.from) * shares[index])), 1n, TIME_MAX));
    if (from < to) route.go({ from, to });
  }, { disabled: !span });
  const set = (name) => (value) => route.go({ [name]: value });
  return [
    h('div.controls', {}, boundField('from', 'From', plot), boundField('to', 'To', plot),
      choice('range', 'Period', RANGES, route.get('to') === null ? route.get('from') ?? '' : 'other', (from) => route.go({ from, to: null }), 'Chosen period'),
      h('div.group', {}, move('left', 'Earlier', -0.5, -0.5), move('minus', 'Zoom out', -0.5, 0.5), move('plus', 'Zoom in', 0.25, -0.25), move('right', 'Later', 0.5, 0.5))),
    h('div.controls', {},
      choice('earlier', 'Overlay', EARLIER, route.get('earlier') ?? '', set('earlier'), `Overlay ${visible(route.get('earlier') ?? '')} earlier`),
      choice('clock', 'Clock', CLOCKS, currentClock() === 'object' ? 'object' : '', set('clock')),
      plot.lines.filter(({ kind }) => kind === 'numbers').length > 1 && choice('axes', 'Axes', AXES, route.get('axes') === 'one' ? 'one' : '', set('axes'))),
  ];
}

function add(line) {
  if (currentLines().length >= LINES_MAX) toast(`A plot can have ${LINES_MAX} lines. Remove one first.`, 'bad');
  else setLines([...currentLines(), line]);
}

// The keys and folders that begin with what the user has typed.
export async function suggestionsFor(prefix, signal) {
  const { prefixes = [], objects = [] } = await list({ prefix, delimiter: '/', limit: SUGGESTIONS }, {}, signal).catch(orError);
  return [...prefixes, ...objects.map(({ key }) => key)];
}

// `suggest(text)` is told what the user types.
export function lineControls({ offered }, suggestions, suggest) {
  const onsubmit = (event) => {
    event.preventDefault();
    const key = event.target.elements[0].value.trim().replace(/^\//, '');
    event.target.reset();
    if (key) add({ key, member: '' });
  };
  const onchange = ({ target }) => {
    const line = offered[target.value];
    target.selectedIndex = 0;
    add(line);
  };
  const typed = (event) => suggest(event.target.value);
  return h('div.controls', {},
    h('form.row', { onsubmit },
      h('input#key', { 'aria-label': 'Key', placeholder: 'A key', list: 'keys', autocomplete: 'off', autocapitalize: 'none', oninput: typed, onfocus: typed }),
      h('datalist#keys', {}, suggestions.map((value) => h('option', { key: value, value }))), h('button', {}, 'Add')),
    offered.length > 0 && h('select#member', { 'aria-label': 'Add a member', onchange }, h('option', {}, 'Add a member'),
      [...Map.groupBy(offered.entries(), ([, { key }]) => key)].map(([key, some]) => h('optgroup', { key, label: visible(key) },
        some.map(([index, { member }]) => h('option', { value: String(index) }, visible(fieldName(member)) || 'The value itself'))))));
}
