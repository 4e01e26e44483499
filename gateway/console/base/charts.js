// Chart.js as an element that render() can place, and that frees its chart when it leaves the page.
import { color, h, render } from './dom.js';

const DRAG_PIXELS_MIN = 6;
const AXIS_PIXELS = 56; // so that charts above each other line up

class ChartElement extends HTMLElement {
  #chart = null;
  #wanted = null;
  #drawn = [];
  #drag = null; // {from, to}, in pixels

  constructor() {
    super();
    const pixel = (event) => Math.min(Math.max(event.clientX - this.getBoundingClientRect().left, this.#chart.chartArea.left), this.#chart.chartArea.right);
    const drag = (state) => {
      this.#drag = state;
      this.#place();
    };
    this.addEventListener('pointerdown', (event) => {
      if (event.button !== 0) return;
      event.target.setPointerCapture(event.pointerId);
      drag({ from: pixel(event), to: pixel(event) });
    });
    this.addEventListener('pointermove', (event) => this.#drag && drag({ ...this.#drag, to: pixel(event) }));
    this.addEventListener('pointercancel', () => drag(null));
    this.addEventListener('pointerup', () => {
      if (this.#drag === null) return;
      const { from, to } = this.#drag;
      const values = [from, to].map((each) => this.#chart.scales.x.getValueForPixel(each));
      drag(null);
      if (this.#wanted.onrange && Math.abs(to - from) >= DRAG_PIXELS_MIN) this.#wanted.onrange(Math.min(...values), Math.max(...values));
      else this.#wanted.onpick?.(values[1]);
    });
  }

  set value(wanted) {
    this.#wanted = wanted;
    if (this.isConnected) this.connectedCallback();
  }

  connectedCallback() {
    const inputs = [color('line'), ...this.#wanted.inputs];
    this.#place();
    if (this.#chart && inputs.length === this.#drawn.length && inputs.every((each, index) => each === this.#drawn[index])) return;
    this.#drawn = inputs;
    const { type = 'line', data, options } = this.#wanted.build();
    if (this.#chart) Object.assign(this.#chart, { data, options }).update();
    else this.#chart = new Chart(this.firstChild, { type, data, options, plugins: [{ afterLayout: (laidOut) => this.#place(laidOut) }] });
  }

  disconnectedCallback() {
    this.#chart?.destroy();
    this.#chart = null;
  }

  #place(laidOut = this.#chart) {
    const { label, cursor, onrange } = this.#wanted;
    const { left, right, top, bottom } = laidOut?.chartArea ?? {};
    const box = (x, more) => ({ style: { left: `${x}px`, top: `${top}px`, height: `${bottom - top}px`, ...more } });
    const { from, to } = this.#drag ?? {};
    render(this, h('canvas', { role: 'img', 'aria-label': label }),
      cursor !== undefined && h('div.cursor', box(left + (right - left) * Math.min(Math.max(cursor, 0), 1))),
      onrange && this.#drag && h('div.range', box(Math.min(from, to), { width: `${Math.abs(to - from)}px` })));
  }
}

customElements.define('sluice-chart', ChartElement);

// `build()` returns Chart.js's configuration, and is called again only if one of `inputs` has changed. `cursor` is from
// 0 to 1. A click calls `onpick(x)`, and a drag `onrange(from, to)`.
export const chart = (inputs, build, { label, cursor, onpick, onrange, ...props }) =>
  h('sluice-chart.plot', { ...props, value: { inputs, build, label, cursor, onpick, onrange } });

// Options in the console's style. `x` and `y` are those of the axes, and `callbacks` those of the tooltip.
export function chartOptions(x, y, callbacks) {
  const axis = (own, ticks) => ({ type: 'linear', ...own, grid: { color: color('line'), drawBorder: false, ...own.grid }, ticks: { color: color('muted'), ...ticks, ...own.ticks } });
  return {
    animation: false, parsing: false, maintainAspectRatio: false, locale: 'en-US',
    interaction: { mode: 'nearest', axis: 'x', intersect: false },
    plugins: { legend: { display: false }, tooltip: { displayColors: false, callbacks } },
    scales: { x: axis(x, { maxRotation: 0 }), y: axis({ afterFit: (scale) => { scale.width = Math.max(scale.width, AXIS_PIXELS); }, ...y }, { maxTicksLimit: 6 }) },
  };
}

// `entries` are [color, ...children].
export const legend = (entries) => h('ul.legend', {}, entries.map(([hue, ...children]) => h('li', { style: { '--hue': hue } }, children)));
