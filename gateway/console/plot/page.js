// The Plot page: members of several keys on one time axis.
import { h, render } from '../base/dom.js';
import { plural, sentence } from '../base/format.js';
import { loop } from '../base/loop.js';
import { loading, note } from '../base/parts.js';
import { route } from '../base/route.js';
import { formatTime } from '../time/time.js';
import { LINES_MAX, isAge } from './address.js';
import { lineControls, suggestionsFor, timeControls } from './controls.js';
import { panels } from './panels.js';
import { readPlot } from './read.js';

const REFRESH_MS = 5000;

function content(plot) {
  const earlier = plot.spans?.[1];
  if (plot.error) return h('p#failure.notice.bad', {}, sentence(plot.error.message));
  if (plot.lines.length === 0) return h('p.absent', {}, 'Add a key to plot its numbers, states or blocks of samples.');
  return [
    plot.omitted > 0 && h('p.notice.plain', {}, `A plot can have ${LINES_MAX} lines, so this one leaves out ${plural(plot.omitted, 'line')}.`),
    h('div.card', {}, panels(plot),
      note(earlier && `Dashed or gray: the earlier period, from ${formatTime(earlier.from > 0n ? earlier.from : 0n, 0)}. `, 'Drag across a chart to zoom.')),
  ];
}

export function mount(root, life) {
  const state = { plot: null, address: null, failure: null, typed: null, suggestions: [] };
  function draw(changes) {
    const { plot, address, failure, suggestions } = Object.assign(state, changes);
    const suggest = (typed) => {
      state.typed = typed;
      suggester.restart();
    };
    render(root, h('div.page', { class: failure && 'stale' },
      plot && h('div.card.settings', {}, timeControls(plot), lineControls(plot, suggestions, suggest)),
      failure ? h('p#failure.notice.bad', {}, sentence(failure.message)) : address !== route.with() && loading(),
      plot && content(plot)));
  }
  const suggester = loop(life, async (signal) => {
    if (state.typed !== null) draw({ suggestions: await suggestionsFor(state.typed, signal) });
    return Infinity;
  }, () => {});
  const reader = loop(life, async (signal) => {
    const [address, started] = [route.with(), performance.now()];
    const plot = await readPlot(state.plot, signal);
    signal.throwIfAborted();
    draw({ plot, address, failure: null });
    const moves = route.get('to') === null || isAge(route.get('to')) || plot.spans?.[0].to > plot.now;
    return moves ? Math.max(REFRESH_MS, 10 * (performance.now() - started)) : Infinity;
  }, (failure) => draw({ failure }));
  route.addEventListener('change', () => {
    draw();
    reader.restart();
  }, { signal: life });
  draw();
}
