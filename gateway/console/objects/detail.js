// The selected key: its value at the cut, its versions, and what changed.
import { access } from '../base/access.js';
import { h } from '../base/dom.js';
import { count, size, visible } from '../base/format.js';
import { act, badge, card, facts, icon, keyName, note, table } from '../base/parts.js';
import { route } from '../base/route.js';
import { formatClock, formatDay, formatTime, timeOf } from '../time/time.js';
import { isVideo } from '../video/player.js';
import { pinButton } from './board.js';
import { causeCard, versionLink } from './cause.js';
import { confirmDelete, download, openUpload } from './changes.js';
import { preview } from './preview.js';
import { shortValue } from './short.js';
import { toKey, toTime } from './view.js';

function numberForm(id, label, placeholder, value, change) {
  const onsubmit = (event) => {
    event.preventDefault();
    change(event.target.elements[0].valueAsNumber || null);
  };
  return h('form', { onsubmit }, h('label.inline', {}, label, h(`input#${id}`, { type: 'number', min: 1, placeholder, value: String(value ?? '') })));
}

function valueCard({ key, version: current, value, absent }, live) {
  const version = value?.version ?? current;
  const writable = access.may('write', key);
  const tools = [
    version && h('button', { onclick: () => act(() => download(version)) }, 'Download'),
    writable && h('button', { onclick: () => openUpload(key) }, 'New version'),
    writable && version && live && h('button', { onclick: () => confirmDelete(current) }, 'Delete'),
    pinButton(key),
    h('a.button.square.quiet', { href: toKey(null), title: 'Close', 'aria-label': 'Close' }, icon('close')),
  ];
  if (!version) return card('value', keyName(key), tools, h('p.absent', {}, absent));
  return card('value', keyName(key), tools, preview(value, false), facts([
    ['Version', [count(version.version), version.late && [' ', badge('warn', 'late')]]],
    ['Frame', value.scene?.version && versionLink(value.scene.version)],
    ['Committed', formatTime(timeOf(version, 'platform'), 6)],
    ['Event time', version.object_time_ns !== version.time_ns && formatTime(timeOf(version, 'object'), 6)],
    ['Size', [size(version.size), value.image && `, ${value.width} × ${value.height}`]],
    ['Type', visible([version.content_type, version.content_encoding].filter(Boolean).join(', '))],
    ['Labels', version.labels && Object.entries(version.labels).map(([name, text]) => badge('plain', `${name}=${visible(text)}`))],
    ['Trace', version.traceparent?.split('-')[1]],
  ]));
}

function versionsCard({ versions, version, short }, { at, clock }, plotLink) {
  const rows = versions.map((each) => {
    const time = timeOf(each, clock);
    // A later version with the same event time hides this one by that clock.
    const hidden = clock === 'object' && versions.some((other) => other.version > each.version && timeOf(other, clock) === time);
    return {
      key: each.version, current: each.version === version?.version,
      cells: [
        h('a', { href: hidden ? route.with({ version: each.version }) : toTime(time > 0n ? time : 1n), class: time > at && 'later' }, `v${each.version}`),
        formatDay(time) === formatDay(at) ? formatClock(time) : formatTime(time),
        each.deleted ? badge('bad', 'deleted') : [each.late && [badge('warn', 'late'), ' '], shortValue(each, short)],
      ],
    };
  });
  return card('versions', 'Versions', [plotLink, numberForm('goto', 'Go to', 'version', null, (number) => number && route.go({ version: number }))],
    rows.length > 0 ? table(['Version', clock === 'object' ? 'Event time' : 'Committed', '#Value'], rows) : note('This key has no versions.'));
}

function changesCard({ version, baseNumber, base, difference }, view) {
  if (!version || isVideo(version) || (baseNumber === null && version.version === 1)) return null;
  const missing = baseNumber === null ? 'There is no earlier version by this clock.'
    : base ? `Version ${count(baseNumber)} is a deletion.` : `Version ${count(baseNumber)} does not exist or is no longer kept.`;
  return card('changes', 'Changes', numberForm('base', 'Since version', baseNumber, view.base, (number) => route.replace({ base: number })), difference ?? note(missing));
}

// `history` is the key's plot or film, if it has one. Otherwise `plotLink` can lead to its states.
export function detail(frame, history, plotLink) {
  const { detail: state, view, cut } = frame;
  const cause = state.cause && causeCard(state.cause);
  return h('div#detail', { 'data-key': state.key, 'data-version': state.version?.version },
    h('div.column', {}, valueCard(state, view.at === null), state.cause?.written_by === 'lambda' ? [cause, history] : [history, cause]),
    h('div.column', {}, versionsCard(state, cut, plotLink), changesCard(state, view)));
}
