// Places the vertices and edges of a drawing. A vertex is {width, height}, and an edge is {from, to, labeled} with the
// indexes of its vertices. A box in the result is {x, y, width, height} around its center.

const LABEL = { width: 108, height: 58, labelpos: 'c' };
const ZOOM_MIN = 0.75; // a drawing that is still too wide scrolls
const NARROW = 700; // up to this width, it becomes a column instead
const NARROW_ZOOM_MIN = 0.9;
const COLUMN = { width: 420, space: 14, label: 22, lane: 12, lanes: 72, arrow: 14 };
const CACHED_MAX = 64;
const cached = new Map();

function layered(vertices, edges, rankdir) {
  const ranksep = rankdir === 'LR' ? 56 : 36;
  const layout = new dagre.graphlib.Graph({ multigraph: true }).setGraph({ rankdir, ranksep, nodesep: 24, marginx: 4, marginy: 8 });
  vertices.forEach(({ width, height }, index) => layout.setNode(`v${index}`, { width, height }));
  edges.forEach(({ from, to, labeled }, index) => layout.setEdge(`v${from}`, `v${to}`, labeled ? { ...LABEL } : { width: 0, height: 0 }, `e${index}`));
  dagre.layout(layout);
  const boxes = vertices.map((_, index) => layout.node(`v${index}`));
  const lines = edges.map(({ from, to }, index) => layout.edge(`v${from}`, `v${to}`, `e${index}`));
  const reach = (axis, extent) => Math.max(...[...boxes, ...lines].map((box) => (box[axis] ?? 0) + box[extent] / 2), ...lines.flatMap(({ points }) => points.map((point) => point[axis]))) + 8;
  return { width: reach('x', 'width'), height: reach('y', 'height'), vertices: boxes, edges: lines.map((line) => ({ ...line, path: curve(line.points) })) };
}

function curve(points) {
  const middle = (a, b) => `${(a.x + b.x) / 2} ${(a.y + b.y) / 2}`;
  const bends = points.slice(1, -1).map((point, index) => `L${middle(points[index], point)}Q${point.x} ${point.y} ${middle(point, points[index + 2])}`);
  return `M${points[0].x} ${points[0].y}${bends.join('')}L${points.at(-1).x} ${points.at(-1).y}`;
}

// Each branch follows its source as closely as the other sources of its vertices allow.
function rowOrder(count, edges, ranks) {
  const forward = edges.filter(({ from, to }) => ranks[from].y < ranks[to].y);
  const order = [];
  const visit = (index) => {
    if (order.includes(index) || forward.some(({ from, to }) => to === index && !order.includes(from))) return;
    order.push(index);
    for (const { from, to } of forward) if (from === index) visit(to);
  };
  for (let index = 0; index < count; index++) visit(index);
  return order;
}

// The edges of one source share a lane. Sources whose edges pass different rows share one too.
function lanesOf(edges, row) {
  const reaches = [...Map.groupBy(edges, ({ from }) => from)].map(([from, own]) => {
    const rows = [row[from], ...own.map(({ to }) => row[to])];
    return { from, first: Math.min(...rows), last: Math.max(...rows) };
  }).sort((a, b) => (a.last - a.first) - (b.last - b.first));
  const lanes = new Map();
  for (const reach of reaches) {
    const taken = reaches.filter(({ first, last }) => first <= reach.last && last >= reach.first).map(({ from }) => lanes.get(from));
    lanes.set(reach.from, [...Array(reaches.length).keys()].find((lane) => !taken.includes(lane)));
  }
  return lanes;
}

// One vertex in each row, below the labels of its incoming edges. An edge to the next row is straight, and the others
// run in lanes on the left.
function column(vertices, edges, ranks, available) {
  const order = rowOrder(vertices.length, edges, ranks);
  const row = vertices.map((_, index) => order.indexOf(index));
  const straight = ({ from, to }) => row[to] === row[from] + 1;
  const lanes = lanesOf(edges.filter((edge) => !straight(edge)), row);
  const count = Math.max(-1, ...lanes.values()) + 1;
  const spacing = Math.min(COLUMN.lane, COLUMN.lanes / count);
  const left = 2 + (count > 0 ? count * spacing + COLUMN.arrow : 0);
  const width = Math.min(available, COLUMN.width);
  const across = (inset) => ({ x: (left + inset + width - 2) / 2, width: width - 2 - left - inset });
  const [boxes, labels] = [[], []];
  let top = 2;
  for (const index of order) {
    const incoming = edges.filter(({ to, labeled }) => to === index && labeled);
    if (row[index] > 0) top += incoming.length > 0 ? COLUMN.space / 2 : COLUMN.space * 1.5;
    for (const edge of incoming) {
      labels[edges.indexOf(edge)] = { ...across(30), y: top + COLUMN.label / 2, height: COLUMN.label };
      top += COLUMN.label + COLUMN.space / 2;
    }
    boxes[index] = { ...across(0), y: top + vertices[index].height / 2, height: vertices[index].height };
    top += vertices[index].height;
  }
  const pathOf = (edge) => {
    const [from, to] = [boxes[edge.from], boxes[edge.to]];
    if (straight(edge)) return `M${left + 18} ${from.y + from.height / 2}V${to.y - to.height / 2}`;
    const x = left - COLUMN.arrow - (lanes.get(edge.from) + 0.5) * spacing;
    const [start, end] = [from.y + from.height / 4, to.y - to.height / 4];
    const bend = Math.sign(end - start) * 6;
    return `M${left} ${start}H${x + 6}q-6 0 -6 ${bend}V${end - bend}q0 ${bend} 6 ${bend}H${left}`;
  };
  return { width, height: top + 4, column: true, vertices: boxes, edges: edges.map((edge, index) => ({ ...labels[index], path: pathOf(edge) })) };
}

// Left to right if that fits, and otherwise top to bottom, or on a narrow screen a column.
function choose(vertices, edges, width) {
  const fits = (layout) => layout.width * (width <= NARROW ? NARROW_ZOOM_MIN : ZOOM_MIN) <= width;
  const wide = layered(vertices, edges, 'LR');
  const tall = fits(wide) ? wide : layered(vertices, edges, 'TB');
  const best = tall.width < wide.width ? tall : wide;
  if (width <= NARROW && !fits(wide)) return { ...column(vertices, edges, tall.vertices, width), zoom: 1 };
  return { ...best, zoom: Math.min(1, Math.max(ZOOM_MIN, width / best.width)) };
}

// {width, height, zoom, column, vertices, edges}. An edge has its `path`, and the box of its label.
export function layOut(vertices, edges, width) {
  const name = JSON.stringify([width, vertices.map((each) => [each.width, each.height]), edges.map(({ from, to, labeled }) => [from, to, labeled])]);
  if (cached.size >= CACHED_MAX && !cached.has(name)) cached.clear();
  if (!cached.has(name)) cached.set(name, choose(vertices, edges, width));
  return cached.get(name);
}
