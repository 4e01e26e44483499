// Draws a graph. Dagre places the vertices and the edges' labels.
import { h } from '../base/dom.js';
import { duration, plural, rate } from '../base/format.js';
import { badge, keyName } from '../base/parts.js';
import { href, route } from '../base/route.js';
import { healthBadge } from './health.js';

const VERTEX = { width: 172, height: 88 };
const LABEL = { width: 108, height: 58, labelpos: 'c' };
const ZOOM_MIN = 0.75; // a drawing that is still too wide scrolls
const SLOW_NS = 1e9;
const TONES = { active: 'good', loading: 'plain', disabled: 'plain', waiting: 'warn', behind: 'warn', failed: 'bad', missing: 'bad' };
let cached = { name: null };

export const stateBadge = (state) => badge(TONES[state] ?? 'plain', state);

// Dagre keeps vertices in plain objects, so it gets their indexes instead of names such as "constructor".
function layOut(graph, rankdir) {
  const layout = new dagre.graphlib.Graph({ multigraph: true }).setGraph({ rankdir, ranksep: rankdir === 'LR' ? 56 : 36, nodesep: 24, marginx: 4, marginy: 8 });
  const id = (name) => `v${graph.vertices.findIndex((vertex) => vertex.name === name)}`;
  for (const { name } of graph.vertices) layout.setNode(id(name), { ...VERTEX });
  graph.flows.forEach(({ from, to }, index) => layout.setEdge(id(from), id(to), { ...LABEL }, `e${index}`));
  dagre.layout(layout);
  const vertices = graph.vertices.map(({ name }) => layout.node(id(name)));
  const edges = graph.flows.map(({ from, to }, index) => layout.edge(id(from), id(to), `e${index}`));
  const reach = (axis, extent) => Math.max(...[...vertices, ...edges].map((box) => box[axis] + box[extent] / 2), ...edges.flatMap(({ points }) => points.map((point) => point[axis]))) + 8;
  return { width: reach('x', 'width'), height: reach('y', 'height'), vertices, edges };
}

// Left to right, unless only top to bottom fits.
function layoutOf(graph, width) {
  const name = JSON.stringify([width, graph.vertices.map((each) => each.name), graph.flows.map(({ from, to }) => [from, to])]);
  if (cached.name !== name) {
    const wide = layOut(graph, 'LR');
    const tall = wide.width * ZOOM_MIN > width ? layOut(graph, 'TB') : null;
    cached = { name, ...(tall && tall.width < wide.width ? tall : wide) };
  }
  return cached;
}

const place = ({ x, y }, { width, height }) => ({ left: `${x - width / 2}px`, top: `${y - height / 2}px`, width: `${width}px`, height: `${height}px` });

function curve(points) {
  const middle = (a, b) => `${(a.x + b.x) / 2} ${(a.y + b.y) / 2}`;
  const bends = points.slice(1, -1).map((point, index) => `L${middle(points[index], point)}Q${point.x} ${point.y} ${middle(point, points[index + 2])}`);
  return `M${points[0].x} ${points[0].y}${bends.join('')}L${points.at(-1).x} ${points.at(-1).y}`;
}

function vertexBox(vertex, box, graph, lambdas) {
  const stage = graph.stages.find((each) => each.vertex === vertex.name);
  const { recent, health = {} } = lambdas.find(({ name }) => name === stage?.name) ?? {};
  const total = graph.times.find((each) => each.vertex === vertex.name);
  return h('div.vertex', { key: vertex.name, 'data-vertex': vertex.name, class: !stage && 'sink', 'aria-current': stage?.name === route.get('lambda') && 'true', style: place(box, VERTEX) },
    h('div.row', {}, stage ? h('a.name', { href: route.with({ lambda: stage.name }), title: `Lambda ${vertex.lambda}` }, vertex.name) : h('span.name', {}, vertex.name),
      stage && (stage.parked > 0 && stage.state === 'active' ? badge('warn', `${stage.parked} parked`) : healthBadge(health) ?? stateBadge(stage.state))),
    h('a.prefix', { href: href('objects', { prefix: vertex.prefix }), title: `Browse ${vertex.prefix}` }, keyName(vertex.prefix || '/')),
    stage ? h('small', {}, `${rate(recent?.rate ?? null)} in`, recent?.run != null && ` · run ${duration(recent.run)}`)
      : h('small', { title: 'The median time from the first write, since the nodes started' }, total && `${duration(total.p50_ns)} end to end`));
}

function edgeLabel({ from, to, count, lag_ns: lag, recent }, box) {
  return h('div.flow', { key: `${from} ${to}`, 'data-flow': `${from} ${to}`, role: 'group', 'aria-label': `From ${from} to ${to}`, title: `${plural(count, 'write')} since the nodes started`, style: place(box, LABEL) },
    h('strong.rate', {}, rate(recent.rate)),
    h('span.latency', { title: 'Median and 99th percentile' }, recent.p50 !== null && `${duration(recent.p50)} · ${duration(recent.p99)}`),
    lag !== null && h('span.lag', { class: lag >= SLOW_NS && 'slow' }, `lag ${duration(lag)}`));
}

// `lambdas` and the graph's flows carry the meter's results as `recent`.
export function drawing(graph, lambdas, width) {
  const layout = layoutOf(graph, width);
  const zoom = Math.min(1, Math.max(ZOOM_MIN, width / layout.width));
  return h('div.scroll', {}, h('div.drawing', { style: { width: `${layout.width}px`, height: `${layout.height}px`, zoom } },
    h('svg', { width: layout.width, height: layout.height, 'aria-hidden': 'true' },
      h('marker#arrow', { viewBox: '0 0 8 8', refX: 7, refY: 4, markerWidth: 9, markerHeight: 9, markerUnits: 'userSpaceOnUse', orient: 'auto' }, h('path', { d: 'M0 0l8 4-8 4z' })),
      graph.flows.map((flow, index) => h('path.edge', { class: flow.recent.rate > 0 && 'busy', d: curve(layout.edges[index].points), 'marker-end': 'url(#arrow)' }))),
    graph.vertices.map((vertex, index) => vertexBox(vertex, layout.vertices[index], graph, lambdas)),
    graph.flows.map((flow, index) => edgeLabel(flow, layout.edges[index]))));
}
