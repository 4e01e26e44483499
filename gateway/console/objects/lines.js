// Histories as lines of Chart.js, on an axis that runs from 0 to 1 across a span of time.
import { chartOptions } from '../base/charts.js';
import { figure, plural } from '../base/format.js';
import { labels, positionOf, timeAt } from '../time/axis.js';
import { formatTime } from '../time/time.js';

const STEP_WIDTH_MIN = 0.002; // of the plot's width, so that a short burst shows beside a long silence
const LABEL_PIXELS = 80;
const EDGE_PIXELS = 24; // a label nearer to the right edge would be cut off

// The line is dashed after the key's last version, because nothing has confirmed the value since.
export function curve({ samples, end }, field, span) {
  const data = samples.map((sample) => ({ x: Math.max(positionOf(span, sample.time), 0), y: sample.numbers?.get(field) ?? NaN, sample }));
  const radius = data.length <= 60 ? 2.5 : 0;
  data.push({ ...data.at(-1), x: 1 });
  const borderDash = ({ p1DataIndex }) => (p1DataIndex === data.length - 1 && samples.at(-1).time === end ? [3, 5] : undefined);
  return { data, segment: { borderDash }, pointRadius: ({ dataIndex }) => (dataIndex < data.length - 1 ? radius : 0) };
}

// One statistic of steps, with a gap where they have no numbers.
export function stepLine(steps, span, name) {
  return steps.flatMap((step, index) => {
    const point = (x, y) => ({ x, y, step });
    const from = positionOf(span, step.from);
    const to = Math.max(positionOf(span, step.to), from + STEP_WIDTH_MIN);
    const continues = index + 1 < steps.length && positionOf(span, steps[index + 1].from) <= to;
    return [point(from, step[name]), ...(continues ? [] : [point(to, step[name]), point(to, NaN)])];
  });
}

// Two lines and the area between them.
export const band = (steps, span) => [
  { label: 'Maximum', data: stepLine(steps, span, 'max'), pointRadius: 0, fill: '+1' }, { label: 'Minimum', data: stepLine(steps, span, 'min'), pointRadius: 0 },
];

export function timeAxis(span) {
  const ticks = ({ chart: { width } }) => labels(span, width / LABEL_PIXELS).filter(({ position }) => (1 - position) * width >= EDGE_PIXELS);
  return {
    min: 0, max: 1, afterBuildTicks: (scale) => { scale.ticks = ticks(scale).map(({ position, text }) => ({ value: position, text })); },
    afterFit: (scale) => { scale.paddingRight = 6; }, ticks: { callback: (_, index, all) => all[index].text },
  };
}

function describe({ raw, dataset }) {
  const text = raw.step ? `${dataset.label} of ${plural(raw.step.count, 'number')}: ${raw.step.rms === undefined ? raw.y : figure(raw.y)}`
    : raw.sample ? `${raw.y} in version ${raw.sample.version.version}` : figure(raw.y, 7);
  return dataset.name ? [dataset.name, text] : text;
}

// Chart.js's configuration. Each of `lines` is a dataset with a `hue`. It can be `faint`, and have a `name` and its own `span`.
export function timeChart(lines, span) {
  const style = ({ hue, faint }) => (faint ? { borderWidth: 0, borderColor: hue, backgroundColor: `${hue}38` } : { borderWidth: 1.5, borderColor: hue, backgroundColor: hue });
  const title = ([{ raw, dataset }]) => formatTime(raw.step?.from ?? raw.sample?.time ?? timeAt(dataset.span ?? span, raw.x));
  return {
    data: { datasets: lines.map((line) => ({ stepped: 'before', clip: 4, ...style(line), ...line })) },
    options: chartOptions(timeAxis(span), {}, { title, label: describe }),
  };
}
