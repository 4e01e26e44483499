// Small pieces that all pages use.
import { h, render } from './dom.js';
import { sentence, visible } from './format.js';

const TOAST_MS = 5000;
const ICONS = {
  folder: 'M2 4.5h4l1.5 1.5H14v7H2z',
  file: 'M4 2h5l3 3v9H4zM9 2v3h3',
  pin: 'M6 2h4l-.5 4.5L12 9.5H4l2.5-3zM8 9.5V14',
  play: 'M5 3l8 5-8 5z',
  pause: 'M5.5 3v10M10.5 3v10',
  previous: 'M12 3.5L6 8l6 4.5zM4 3.5v9',
  next: 'M4 3.5L10 8l-6 4.5zM12 3.5v9',
  plus: 'M3 8h10M8 3v10',
  minus: 'M3 8h10',
  fit: 'M2 4v8M14 4v8M4.5 8h7',
  start: 'M10 3H6v10h4',
  end: 'M6 3h4v10H6',
  left: 'M10 3L5 8l5 5',
  right: 'M6 3l5 5-5 5',
  download: 'M8 2v8M4.5 7L8 10.5 11.5 7M3 13.5h10',
  close: 'M4 4l8 8M12 4l-8 8',
};
let toastTimer;

export const icon = (name) => h('svg.icon', { viewBox: '0 0 16 16', 'aria-hidden': 'true' }, h('path', { d: ICONS[name] }));
export const iconButton = (name, label, onclick, props = {}) =>
  h('button.square', { type: 'button', title: label, 'aria-label': label, onclick, ...props }, icon(name));
export const keyName = (text) => h('bdi.key', {}, visible(text));
export const badge = (tone, text) => h('span.badge', { class: tone }, text);
export const note = (...children) => h('p.note', {}, children);
export const loading = (text = 'Loading…') => h('p.loading', { role: 'status' }, text);
export const problem = (error) => h('p.problem', {}, sentence(error.message));
export const commands = (...lines) => h('pre.commands', { tabindex: 0 }, lines.join('\n'));

export const card = (id, title, tools, ...children) =>
  h(`section#${id}.card`, {}, h('header', {}, h('h2', {}, title), tools && h('div.tools', {}, tools)), children);

// `pairs` are [term, value]; those without a value are left out.
export const facts = (pairs) => h('dl.facts', {}, pairs.filter(([, value]) => value != null && value !== false && value !== '')
  .map(([term, value]) => h('div', { key: term }, h('dt', {}, term), h('dd', {}, value))));

// A heading that starts with # is that of a column of numbers. `rows` are {key, cells, current}. On a phone, each row
// of a `stacked` table is a block of labeled values.
export function table(headings, rows, { stacked = false } = {}) {
  const align = (index) => headings[index].startsWith('#') && 'number';
  return h('div.scroll', {}, h('table', { class: stacked && 'stacked' },
    h('thead', {}, h('tr', {}, headings.map((text, index) => h('th', { scope: 'col', class: align(index) }, text.replace('#', ''))))),
    h('tbody', {}, rows.map(({ key, cells, current }) => h('tr', { key, 'aria-current': current && 'true' },
      cells.map((cell, index) => h('td', { class: align(index), 'data-heading': headings[index].replace('#', '') }, cell)))))));
}

export function toast(text, tone = 'good') {
  const place = document.querySelector('#toast');
  render(place, h('p', { class: tone }, text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => render(place), tone === 'good' ? TOAST_MS : 3 * TOAST_MS);
}

// Runs what a button does, and shows its result or its error.
export async function act(action) {
  try {
    const result = await action();
    if (typeof result === 'string') toast(result);
  } catch (error) {
    toast(sentence(error.message), 'bad');
  }
}
