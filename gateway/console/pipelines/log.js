// Follows a lambda's log. The store does not keep lines, so it starts empty.
import { path, readLines, request } from '../base/api.js';
import { element } from '../base/dom.js';
import { sentence, visible } from '../base/format.js';
import { loop } from '../base/loop.js';
import { MS, formatClock } from '../time/time.js';

const LINES_MAX = 500;
const RECONNECT_MS = 1000;

// Returns the element that shows the lines, until `life` ends.
export function followLog(name, life) {
  const root = element('pre#lines', { tabindex: 0, role: 'log', 'aria-live': 'off', 'aria-label': `Log of ${name}` });
  let pending = [];
  let interrupted = false;

  function flush() {
    const atEnd = root.scrollTop + root.clientHeight >= root.scrollHeight - 8;
    root.append(...pending.map(({ time, text, gap }) => element('div', { class: gap && 'gap' }, element('time', {}, formatClock(BigInt(time) * MS)), visible(text))));
    pending = [];
    while (root.childElementCount > LINES_MAX) root.firstChild.remove();
    if (atEnd) root.scrollTop = root.scrollHeight;
  }

  function add(text, gap = false) {
    if (pending.length === 0) setTimeout(flush, 100);
    if (pending.push({ time: Date.now(), text, gap }) > LINES_MAX) pending.shift();
  }

  function interrupt(reason) {
    if (!interrupted) add(`${sentence(reason)} Lines may be missing here.`, true);
    interrupted = true;
    root.removeAttribute('data-following');
  }

  // A stream takes one of the six connections that a browser shares among its tabs, so a hidden tab gives it up.
  const stream = loop(life, async (signal) => {
    const response = await request('GET', path`v1/lambdas/${name}/log`, { signal });
    let type = null;
    interrupted = false;
    root.setAttribute('data-following', '');
    for await (const line of readLines(response)) {
      if (line.startsWith('event: ')) type = line.slice('event: '.length);
      else if (line.startsWith('data: ') && type === 'log') add(line.slice('data: '.length));
      else if (line.startsWith('data: ') && type === 'error') interrupt(JSON.parse(line.slice('data: '.length)).detail);
    }
    interrupt('The stream ended.');
    return RECONNECT_MS;
  }, (error) => interrupt(error.message));
  document.addEventListener('visibilitychange', () => {
    if (!document.hidden) return;
    interrupt('The tab was hidden.');
    stream.restart();
  }, { signal: life });
  return root;
}
