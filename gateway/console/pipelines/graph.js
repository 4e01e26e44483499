// Draws a graph, or a pipeline that has none.
import { h } from '../base/dom.js';
import { duration, plural, rate, visible } from '../base/format.js';
import { badge, keyName } from '../base/parts.js';
import { href, route } from '../base/route.js';
import { healthBadge } from './health.js';
import { layOut } from './layout.js';
import { addressOfKeys } from './undeclared.js';

const VERTEX = { width: 172, height: 88 };
const LAMBDA = { width: 172, height: 62 };
const KEYS = { width: 148, height: 30 };
const SLOW_NS = 1e9;
const TONES = { active: 'good', loading: 'plain', disabled: 'plain', waiting: 'warn', behind: 'warn', failed: 'bad', missing: 'bad' };

export const stateBadge = (state) => badge(TONES[state] ?? 'plain', state);

const place = ({ x, y, width, height }) => ({ left: `${x - width / 2}px`, top: `${y - height / 2}px`, width: `${width}px`, height: `${height}px` });

const lambdaBadge = ({ state, parked }, health = {}) => (parked > 0 && state === 'active' ? badge('warn', `${parked} parked`) : healthBadge(health) ?? stateBadge(state));
const throughput = (recent) => h('small', {}, `${rate(recent?.rate ?? null)} in`, recent?.run != null && ` · run ${duration(recent.run)}`);

function vertexBox(vertex, box, graph, lambdas) {
  const stage = graph.stages.find((each) => each.vertex === vertex.name);
  const { recent, health } = lambdas.find(({ name }) => name === stage?.name) ?? {};
  const total = graph.times.find((each) => each.vertex === vertex.name);
  return h('div.vertex', { key: vertex.name, 'data-vertex': vertex.name, class: !stage && 'sink', 'aria-current': stage?.name === route.get('lambda') && 'true', style: place(box) },
    h('div.row', {}, stage ? h('a.name', { href: route.with({ lambda: stage.name }), title: `Lambda ${vertex.lambda}` }, vertex.name) : h('span.name', {}, vertex.name),
      stage && lambdaBadge(stage, health)),
    h('a.prefix', { href: href('objects', { prefix: vertex.prefix }), title: `Browse ${vertex.prefix}` }, keyName(vertex.prefix || '/')),
    stage ? throughput(recent)
      : h('small', { title: 'The median time from the first write, since the nodes started' }, total && `${duration(total.p50_ns)} end to end`));
}

function edgeLabel({ from, to, count, lag_ns: lag, recent }, box) {
  return h('div.flow', { key: `${from} ${to}`, 'data-flow': `${from} ${to}`, role: 'group', 'aria-label': `From ${from} to ${to}`, title: `${plural(count, 'write')} since the nodes started`, style: place(box) },
    h('span.source', {}, `from ${from}`),
    h('strong.rate', {}, rate(recent.rate)),
    h('span.latency', { title: 'Median and 99th percentile' }, recent.p50 !== null && `${duration(recent.p50)} · ${duration(recent.p99)}`),
    lag !== null && h('span.lag', { class: lag >= SLOW_NS && 'slow' }, `lag ${duration(lag)}`));
}

// `classes` are those of the edges.
function frame(key, layout, classes, ...boxes) {
  return h('div.scroll', { key }, h('div.drawing', { class: layout.column && 'narrow', style: { width: `${layout.width}px`, height: `${layout.height}px`, zoom: layout.zoom } },
    h('svg', { width: layout.width, height: layout.height, 'aria-hidden': 'true' },
      h('marker#arrow', { viewBox: '0 0 8 8', refX: 7, refY: 4, markerWidth: 9, markerHeight: 9, markerUnits: 'userSpaceOnUse', orient: 'auto' }, h('path', { d: 'M0 0l8 4-8 4z' })),
      layout.edges.map(({ path }, index) => h('path.edge', { class: classes[index], d: path, 'marker-end': 'url(#arrow)' }))),
    boxes));
}

// `lambdas` and the graph's flows carry the meter's results as `recent`.
export function drawing(graph, lambdas, width) {
  const index = (name) => graph.vertices.findIndex((vertex) => vertex.name === name);
  const layout = layOut(graph.vertices.map(() => VERTEX), graph.flows.map(({ from, to }) => ({ from: index(from), to: index(to), labeled: true })), width);
  return frame(graph.name, layout, graph.flows.map(({ recent }) => recent.rate > 0 && 'busy'),
    graph.vertices.map((vertex, at) => vertexBox(vertex, layout.vertices[at], graph, lambdas)),
    graph.flows.map((flow, at) => edgeLabel(flow, layout.edges[at])));
}

const nameOf = ({ lambda, pattern }) => lambda?.name ?? (pattern || 'all keys');

function lambdaBox({ lambda }, box, edges) {
  const { name, health, recent } = lambda;
  const listed = (near, far) => edges.filter((edge) => edge[near].lambda === lambda).map((edge) => visible(nameOf(edge[far]))).join(', ');
  const description = `Reads ${listed('to', 'from') || 'no keys'}. Writes ${listed('from', 'to') || 'no keys that were found'}.`;
  return h('div.vertex', { key: name, role: 'group', 'data-lambda': name, 'aria-label': description, 'aria-current': name === route.get('lambda') && 'true', style: place(box) },
    h('div.row', {}, h('a.name', { href: route.with({ lambda: name }), title: `Lambda ${name}` }, name), lambdaBadge(lambda, health)),
    throughput(recent));
}

const keysBox = (keys, box) => h('a.keys', { key: `${keys.kind} ${keys.pattern}`, href: href('objects', addressOfKeys(keys)), title: visible(nameOf(keys)), style: place(box) }, keyName(nameOf(keys)));

// One of the pipelines of undeclared.js.
export function undeclaredDrawing({ vertices, edges }, width) {
  const layout = layOut(vertices.map(({ lambda }) => (lambda ? LAMBDA : KEYS)), edges.map(({ from, to }) => ({ from: vertices.indexOf(from), to: vertices.indexOf(to) })), width);
  const classOf = ({ from, to, joins }) => [(to.lambda ? to.lambda.recent.rate : from.lambda.recent.writes) > 0 && 'busy', joins && 'joins'].filter(Boolean).join(' ');
  return frame(vertices.find(({ lambda }) => lambda).lambda.name, layout, edges.map(classOf),
    vertices.map((vertex, at) => (vertex.lambda ? lambdaBox(vertex, layout.vertices[at], edges) : keysBox(vertex, layout.vertices[at]))));
}
