// Shows one block as a waveform and a spectrum.
import { chart, chartOptions } from '../base/charts.js';
import { color, h, render } from '../base/dom.js';
import { count, figure, plural, visible } from '../base/format.js';
import { act, note } from '../base/parts.js';
import { levelsOf, outline, peakOf, spectrumOf } from './measure.js';
import { play } from './sound.js';

const COLUMNS = 700;
const TILE_COLUMNS = 200;
const ZOOMED_MIN = 8; // samples or bins
const DECIBELS = 120; // below the strongest frequency
const PLAYED_RATE_MIN = 100;
const tiles = new WeakMap(); // signal -> path

// `place(index)` gives the position of one of `values` on the horizontal axis.
function lineChart(values, place, hue, unit, title, label) {
  const points = outline(values, COLUMNS, place);
  const x = { min: place(0), max: place(Math.max(values.length - 1, 1)), ticks: { includeBounds: false, maxTicksLimit: 9, autoSkipPadding: 16, callback: (value) => `${figure(value, 9)}${unit}` } };
  return {
    data: { datasets: [{ data: points, borderColor: color(hue), backgroundColor: color(hue), borderWidth: 1, pointRadius: points.length <= 60 ? 2 : 0, clip: 4 }] },
    options: chartOptions(x, {}, { title: ([{ raw }]) => title(raw.x), label: ({ raw }) => label(raw.y) }),
  };
}

// The indexes [from, to) between two places, among `length`.
function between(from, to, length) {
  const start = Math.max(Math.min(Math.floor(from), length - ZOOMED_MIN), 0);
  return [start, Math.min(Math.max(Math.ceil(to) + 1, start + ZOOMED_MIN), length)];
}

// It keeps the user's choices when the next block takes the place of this one.
class BlockElement extends HTMLElement {
  #signal = null;
  #choice = { channel: 0, range: null, band: null, decibels: false, source: null };
  #measured = {};

  set value(signal) {
    const shape = (each) => each && `${each.rate} ${each.channels.length} ${each.channels[0].length}`;
    const changes = shape(signal) === shape(this.#signal) ? {} : { channel: 0, range: null, band: null };
    this.#signal = signal;
    this.#choose(changes);
  }

  disconnectedCallback() {
    this.#choice.source?.stop();
  }

  #measure() {
    const { channel, range } = this.#choice;
    const all = this.#signal.channels[channel];
    if (this.#measured.all === all && this.#measured.range === range) return this.#measured;
    const samples = all.subarray(...range ?? []);
    this.#measured = { all, range, samples, levels: levelsOf([samples]), spectrum: spectrumOf(samples) };
    return this.#measured;
  }

  #togglePlay() {
    const { channel, range, source } = this.#choice;
    if (source) return source.stop();
    const { channels, sound } = this.#signal;
    const played = (sound && channels.length === 2 ? channels : [channels[channel]]).map((each) => each.subarray(...range ?? []));
    this.#choose({ source: play(played, this.#signal, () => this.#choose({ source: null })) });
  }

  #waveform({ all, range, samples, levels }) {
    const { rate } = this.#signal;
    const [unit, perUnit] = rate === null ? ['', 1] : all.length / rate < 2 ? [' ms', rate / 1000] : [' s', rate];
    const build = () => lineChart(samples, (index) => (index + (range?.[0] ?? 0)) / perUnit, 'hue0', unit,
      (x) => (rate === null ? `Sample ${count(x)}` : `${figure(x, 7)}${unit}`), (y) => figure(y, 7));
    const missing = samples.length - levels.count;
    return [
      chart([samples], build, { key: 'waveform', class: 'waveform', label: 'Waveform', onrange: (from, to) => this.#choose({ range: between(from * perUnit, to * perUnit, all.length), band: null }) }),
      note(levels.count > 0 && `RMS ${figure(levels.rms)}, minimum ${figure(levels.min)}, maximum ${figure(levels.max)}.`,
        missing > 0 && ` ${plural(missing, 'sample')} without a usable number.`),
    ];
  }

  #spectrum({ spectrum: { amplitudes, size, length, sampled } }) {
    const { band, decibels } = this.#choice;
    const { rate } = this.#signal;
    const [from, to] = band ?? [0, amplitudes.length];
    const perBin = (rate ?? 1) / size;
    const frequency = (value) => `${figure(value)} ${rate === null ? 'cycles a sample' : 'Hz'}`;
    const peak = peakOf(amplitudes, from, to);
    const known = 10 ** Math.floor(Math.log10((rate ?? 1) / length / 10)); // further digits of the peak would be noise
    const level = (each) => (decibels && peak ? Math.max(20 * Math.log10(each), 20 * Math.log10(peak.amplitude) - DECIBELS) : each);
    const build = () => lineChart(amplitudes.subarray(from, to).map(level), (index) => (from + index) * perBin, 'hue1', rate === null ? '' : ' Hz',
      frequency, (y) => `${figure(y)}${decibels ? ' dB' : ''}`);
    return [
      chart([amplitudes, band, decibels], build, { key: 'spectrum', class: 'spectrum', label: 'Spectrum', onrange: (low, high) => this.#choose({ band: between(low / perBin, high / perBin, amplitudes.length) }) }),
      note(peak && `Strongest at ${frequency(Math.round(peak.bin * perBin / known) * known)}, with amplitude ${figure(peak.amplitude, 3)}. `,
        sampled && 'The spectrum averages parts from across the waveform. ', 'Drag across a chart to zoom.'),
    ];
  }

  #choose(changes) {
    const { channel, range, band, decibels, source } = Object.assign(this.#choice, changes);
    const { channels, rate, badRate, partial } = this.#signal;
    const measured = this.#measure();
    const { length } = measured.all;
    const rateless = badRate === undefined ? 'The block has no rate.' : `The rate “${visible(badRate)}” is no number from 1e-9 to 1e12.`;
    render(this,
      h('header', {},
        h('h3', {}, 'Waveform ', h('small', {}, plural(length, 'sample'), rate !== null && ` at ${figure(rate, 9)} Hz, ${figure(length / rate)} s`)),
        h('div.tools', {},
          (range || band) && h('button', { key: 'all', onclick: () => this.#choose({ range: null, band: null }) }, 'Show all'),
          channels.length > 1 && h('select', { 'aria-label': 'Channel', value: String(channel), onchange: (event) => this.#choose({ channel: Number(event.target.value) }) },
            channels.map((_, index) => h('option', { value: String(index) }, `Channel ${index}`))),
          (rate >= PLAYED_RATE_MIN || source) && h('button.listen', { onclick: () => act(() => this.#togglePlay()) }, source ? 'Stop' : 'Listen'))),
      partial && note('This is only the beginning of the value.'),
      rate === null && note(`${rateless} To see seconds and hertz and to listen, end its content type like “; rate=25600”.`),
      this.#waveform(measured),
      h('header', {}, h('h3', {}, 'Spectrum'),
        h('div.tools', {}, h('label.inline', {}, h('input', { type: 'checkbox', checked: decibels, onchange: () => this.#choose({ decibels: !decibels }) }), 'Decibels'))),
      this.#spectrum(measured));
  }
}

customElements.define('sluice-block', BlockElement);

function tilePath({ channels: [samples] }) {
  const { min, max } = levelsOf([samples]);
  const points = outline(samples, TILE_COLUMNS, (index) => 200 * index / Math.max(samples.length - 1, 1));
  const command = (index) => (index === 0 || Number.isNaN(points[index - 1].y) ? 'M' : 'L');
  return points.map(({ x, y }, index) => (Number.isNaN(y) ? '' : `${command(index)}${x.toFixed(2)} ${(max > min ? 40 * (max - y) / (max - min) : 20).toFixed(2)}`)).join('');
}

// `small` is for a tile, which shows the waveform of the first channel.
export function block(signal, small) {
  if (!small) return h('sluice-block', { value: signal });
  if (!tiles.has(signal)) tiles.set(signal, tilePath(signal));
  return h('svg.spark.wave', { viewBox: '0 0 200 40', preserveAspectRatio: 'none', role: 'img', 'aria-label': 'Waveform' }, h('path', { d: tiles.get(signal) }));
}
