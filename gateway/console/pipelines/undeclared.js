// The pipelines that lambdas form without a graph: one writes keys that another watches.
import { compareKeys } from '../base/format.js';
import { folderOf } from '../objects/view.js';

const [KEY, PREFIX, GLOB] = [1, 2, 3]; // kinds of watch; 4 is a regular expression
const OUTPUTS_MAX = 4; // of a lambda; more folders are shown as those above them
const GLOB_PARTS = /(?<=^|\/)\*{2,}\/|\*+|\[[!^]?\]?(?:\\.|[^\]])*\]|\\?./gsu;

function inSet(set, character) {
  const [, negated, members] = /^\[([!^]?)(.*)\]$/su.exec(set);
  const point = character.codePointAt(0);
  const listed = [...members.matchAll(/\\?(.)(?:-\\?(.))?/gsu)].some(([, low, high = low]) => point >= low.codePointAt(0) && point <= high.codePointAt(0));
  return character !== '/' && listed !== Boolean(negated);
}

// Follows all positions in the key at once. A RegExp would backtrack, and a user's pattern could freeze the page.
export function matchesGlob(glob, key) {
  const text = [...key];
  let reached = [true, ...text.map(() => false)];
  for (const part of glob.match(GLOB_PARTS) ?? []) {
    const before = reached;
    let open = false;
    reached = before.map((here, index) => {
      const last = text[index - 1];
      if (part[0] === '*') {
        open = here || (open && (part !== '*' || last !== '/'));
        return part.endsWith('/') ? here || (open && last === '/') : open;
      }
      if (!before[index - 1]) return false;
      return part === '?' ? last !== '/' : part.length > 1 && part[0] === '[' ? inSet(part, last) : part.replace(/^\\(?=.)/s, '') === last;
    });
  }
  return reached.at(-1);
}

// A browser has no RE2, so a regular expression matches only the `events` that its lambda is known to have handled.
function matches({ kind, pattern, events }, key) {
  return kind === KEY ? key === pattern : kind === PREFIX ? key.startsWith(pattern) : kind === GLOB ? matchesGlob(pattern, key) : events.has(key);
}

// The few folders that have all of these keys. A single key stands for itself.
function outputsOf(keys) {
  const outermost = (names) => [...new Set(names)].filter((name) => !names.some((other) => other !== name && other.endsWith('/') && name.startsWith(other)));
  let names = outermost(keys.length === 1 ? keys : keys.map((key) => folderOf(key) || key));
  while (names.length > OUTPUTS_MAX) {
    const depth = Math.max(...names.map((name) => name.replace(/\/$/, '').split('/').length));
    if (depth === 1) return names.length > 2 * OUTPUTS_MAX ? [''] : names;
    names = outermost(names.map((name) => (name.replace(/\/$/, '').split('/').length < depth ? name : folderOf(name.replace(/\/$/, '')))));
  }
  return names;
}

function components(vertices, edges) {
  const group = new Map(vertices.map((vertex) => [vertex, [vertex]]));
  for (const { from, to } of edges) {
    if (group.get(from) === group.get(to)) continue;
    const joined = [...group.get(from), ...group.get(to)];
    for (const vertex of joined) group.set(vertex, joined);
  }
  return [...new Set(group.values())].map((members) => ({
    vertices: vertices.filter((vertex) => members.includes(vertex)), edges: edges.filter(({ from }) => members.includes(from)),
  }));
}

export function undeclaredLambdas(graphs, lambdas) {
  const stages = new Set(graphs.flatMap((graph) => graph.stages.map(({ name }) => name)));
  return lambdas.filter(({ name, watches = [], timers = [] }) => !stages.has(name) && watches.length + timers.length > 0);
}

// Each connected pipeline as {vertices, edges}. A vertex is {lambda} or the {kind, pattern} of some keys. An edge is
// {from, to, joins}. `writes` are those of writers.js.
export function pipelinesOf(lambdas, writes) {
  const places = new Map();
  const placeOf = (kind, text) => {
    const trimmed = kind > GLOB ? text : text.replace(/^\//, '');
    const [same, pattern] = kind === GLOB && /^[^*?[\\]*\*\*$/.test(trimmed) ? [PREFIX, trimmed.slice(0, -2)] : [kind, trimmed];
    const name = `${same} ${pattern}`;
    if (!places.has(name)) places.set(name, { kind: same, pattern, events: new Set() });
    return places.get(name);
  };
  const stages = lambdas.map((lambda) => ({ lambda }));
  const edges = stages.flatMap((stage) => {
    const watched = new Set((stage.lambda.watches ?? []).map(({ kind, pattern }) => placeOf(kind, pattern)));
    const joined = new Set((stage.lambda.wait_for ?? []).map((prefix) => placeOf(PREFIX, prefix))).difference(watched);
    for (const { lambda, event } of writes) {
      if (lambda === stage.lambda.name && event && ![...watched].some((each) => matches(each, event))) [...watched].find(({ kind }) => kind > GLOB)?.events.add(event);
    }
    return [...watched, ...joined].map((from) => ({ from, to: stage, joins: joined.has(from) }));
  });
  const inputs = [...places.values()];
  for (const stage of stages) {
    const keys = writes.filter(({ lambda }) => lambda === stage.lambda.name).map(({ key }) => key).sort(compareKeys);
    const read = inputs.filter((input) => keys.some((key) => matches(input, key)));
    const unread = outputsOf(keys.filter((key) => !read.some((input) => matches(input, key)))).map((name) => placeOf(keys.includes(name) ? KEY : PREFIX, name));
    for (const to of new Set([...read, ...unread])) edges.push({ from: stage, to });
  }
  return components([...places.values(), ...stages], edges);
}

// What the Objects page needs to show the keys of a vertex.
export function addressOfKeys({ kind, pattern }) {
  if (kind === KEY) return { prefix: folderOf(pattern), key: pattern };
  return { prefix: kind === PREFIX ? pattern : folderOf(/^[\w/-]*/.exec(pattern)[0]) };
}
