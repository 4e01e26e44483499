// The plot of a numeric history, drawn by Chart.js over the slider's span.
import { color, element, h } from '../base/dom.js';
import { plural, visible } from '../base/format.js';
import { card, note } from '../base/parts.js';
import { route } from '../base/route.js';
import { labels, positionOf, timeAt } from '../time/axis.js';
import { formatTime } from '../time/time.js';

export class Plot {
  #canvas = element('canvas', { role: 'img' });
  #cursor = element('div.cursor');
  #holder = element('div.plot', {}, this.#canvas, this.#cursor);
  #chart = null;
  #drawn = [];
  #position = 1;

  constructor(timeline, life) {
    this.timeline = timeline;
    life.addEventListener('abort', () => this.#chart?.destroy());
  }

  #placeCursor(chart) {
    const { left, right, top, bottom } = chart.chartArea ?? {};
    Object.assign(this.#cursor.style, { left: `${left + (right - left) * this.#position}px`, top: `${top}px`, height: `${bottom - top}px` });
  }

  #create() {
    const axis = () => labels(this.timeline.span ?? { from: 0n, to: 1n }, this.#holder.clientWidth / 120);
    const onClick = (event, _, chart) => {
      const position = Math.min(Math.max(chart.scales.x.getValueForPixel(event.x), 0), 1);
      if (this.timeline.span) this.timeline.seek(timeAt(this.timeline.span, position));
    };
    const callbacks = { title: ([{ raw }]) => formatTime(raw.sample.time), label: ({ raw }) => `${raw.y} in version ${raw.sample.version.version}` };
    return new Chart(this.#canvas, {
      type: 'line',
      data: { datasets: [{ data: [], stepped: 'before', borderWidth: 1.5, clip: 4 }] },
      plugins: [{ afterLayout: (chart) => this.#placeCursor(chart) }],
      options: {
        animation: false, parsing: false, maintainAspectRatio: false, locale: 'en-US', onClick,
        interaction: { mode: 'nearest', axis: 'x', intersect: false },
        plugins: { legend: { display: false }, tooltip: { displayColors: false, callbacks } },
        scales: {
          x: {
            type: 'linear', min: 0, max: 1, grid: { color: () => color('line') },
            afterBuildTicks: (scale) => { scale.ticks = axis().map(({ position }) => ({ value: position })); },
            ticks: { color: () => color('muted'), maxRotation: 0, callback: (_, index) => axis()[index]?.text },
          },
          y: { grid: { color: () => color('line') }, ticks: { color: () => color('muted'), maxTicksLimit: 6 } },
        },
      },
    });
  }

  #update(lane, field, span) {
    const hue = color(`hue${lane.hue}`);
    const inputs = [lane.samples, field, span.from, span.to, hue];
    if (inputs.every((each, index) => each === this.#drawn[index])) return;
    this.#drawn = inputs;
    this.#chart ??= this.#create();
    const data = lane.samples.map((sample) => ({ x: Math.max(positionOf(span, sample.time), 0), y: sample.numbers?.get(field) ?? NaN, sample }));
    const radius = data.length <= 60 ? 2.5 : 0;
    data.push({ ...data.at(-1), x: 1 });
    Object.assign(this.#chart.data.datasets[0], {
      data, borderColor: hue, backgroundColor: hue, pointRadius: ({ dataIndex }) => (dataIndex < data.length - 1 ? radius : 0),
    });
    this.#canvas.setAttribute('aria-label', `Plot of ${lane.key} ${field}`);
    this.#chart.update();
  }

  // Null if the lane has no numbers.
  show(lane, at) {
    const { span } = this.timeline;
    if (!lane || !span) return null;
    lane.fields ??= [...new Set(lane.samples.flatMap(({ numbers }) => [...numbers?.keys() ?? []]))].slice(0, 64);
    if (lane.fields.length === 0 || lane.last.version === 1) return null;
    const field = lane.fields.includes(route.get('field')) ? route.get('field') : lane.fields.find((each) => !/^(t|ts|time|timestamp)$/i.test(each)) ?? lane.fields[0];
    this.#position = Math.min(Math.max(positionOf(span, at), 0), 1);
    this.#update(lane, field, span);
    this.#placeCursor(this.#chart);
    const choice = field !== '' && h('select#field', { 'aria-label': 'Field', value: field, onchange: (event) => route.replace({ field: event.target.value }) },
      lane.fields.map((each) => h('option', { key: each, value: each }, visible(each))));
    return card('plot', 'Plot', choice, this.#holder, note(lane.dense
      ? `${plural(lane.samples.length, 'sample')} at even intervals, which can miss a short peak. Zoom in to see every version.`
      : `${plural(lane.samples.length, 'version')}.`));
  }
}
