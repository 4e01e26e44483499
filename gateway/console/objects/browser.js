// The list of keys and folders beside the board.
import { access } from '../base/access.js';
import { h } from '../base/dom.js';
import { count, plural, size } from '../base/format.js';
import { icon, keyName, note, problem } from '../base/parts.js';
import { route } from '../base/route.js';
import { openUpload } from './changes.js';
import { toFolder, toKey } from './view.js';

function trail(prefix) {
  const segments = prefix.match(/[^/]*\/|[^/]+/g) ?? [];
  return h('nav.trail', { 'aria-label': 'Folders' }, h('a', { href: toFolder(null) }, 'All keys'),
    segments.map((segment, index) => h('a', { href: toFolder(segments.slice(0, index + 1).join('')) }, keyName(segment.replace(/\/$/, '')))));
}

function moveFocus(event) {
  const links = [...event.currentTarget.querySelectorAll('a')];
  const index = links.indexOf(document.activeElement);
  const target = { ArrowDown: index + 1, ArrowUp: index - 1, Home: 0, End: links.length - 1 }[event.key];
  if (links[target] === undefined) return;
  event.preventDefault();
  links[target].focus();
}

// The list is one stop for the Tab key, and the arrow keys move within it.
function entryList({ entries, view }) {
  const stop = entries.find(({ name }) => name === view.key) ?? entries[0];
  return h('ul#entries', { onkeydown: moveFocus }, entries.map((entry) => {
    const { name, version } = entry;
    return h('li', { key: name }, h('a', {
      href: version ? toKey(name) : toFolder(name), title: name, 'aria-current': name === view.key && 'true', tabindex: entry === stop ? 0 : -1,
    }, icon(version ? 'file' : 'folder'), keyName(name.slice(view.prefix.length) || name), version && h('small', {}, `v${version.version} · ${size(version.size)}`)));
  }));
}

function onSubmit(change) {
  return (event) => {
    event.preventDefault();
    change(event.target.elements[0].value.trim());
  };
}

// In place of a listing that the token may not read.
function ownFolders(view) {
  const inside = access.within('read', view.prefix);
  const folders = inside.length > 0 ? inside : access.within('read');
  return [
    note(inside.length > 0 ? 'Your token may read these folders.' : 'Your token may not read these keys. It may read:'),
    entryList({ entries: folders.map((name) => ({ name, version: null })), view: { ...view, prefix: '' } }),
  ];
}

function contents(frame) {
  const { entries, view, error, hasNext } = frame;
  if (error?.status === 410 && entries.length > 0) return [note('A pool here no longer keeps this time. These are the present folders; open one to see its past.'), entryList(frame)];
  if (error) return access.may('read', view.prefix) ? problem(error) : ownFolders(view);
  const nothing = view.q ? 'No key matches.' : view.at === null ? `No keys here.${view.prefix && ' To see deleted ones, type an earlier time below, such as -5m.'}` : 'No keys here at this time.';
  return [
    entries.length > 0 ? entryList(frame) : note(nothing),
    (hasNext || view.after || view.q) && h('footer', {},
      h('span.muted', {}, plural(entries.length, view.q ? 'result' : 'item')),
      view.after && h('a.button', { href: route.with({ after: null }) }, 'First'),
      hasNext && entries.length > 0 && h('a.button', { href: route.with({ after: entries.at(-1).name }) }, 'Next')),
  ];
}

// `searched` counts the keys that a running search has read.
export function browser(view, frame, searched) {
  const find = (text) => route.go({ q: text, after: null });
  const [writable] = access.within('write', view.prefix);
  return h('aside#browser', { 'aria-label': 'Keys' },
    trail(view.prefix),
    access.may('read', view.prefix) && h('form.row', { role: 'search', onsubmit: onSubmit(find) },
      h('input#search', { type: 'search', 'aria-label': 'Search keys', placeholder: 'Search keys', value: route.get('q') ?? '', oninput: (event) => event.target.value === '' && find('') }),
      writable !== undefined && h('button', { type: 'button', onclick: () => openUpload(writable) }, 'Upload')),
    searched > 0 && note(`Searching… ${count(searched)} keys so far`),
    frame && contents(frame));
}
