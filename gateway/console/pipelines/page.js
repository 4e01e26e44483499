// The Pipelines page: a graph, the pipelines without one, the selected lambda, and the list of all lambdas.
import { access } from '../base/access.js';
import { get, orError, path } from '../base/api.js';
import { h, render } from '../base/dom.js';
import { count, duration, percent, rate, sentence, visible } from '../base/format.js';
import { loop } from '../base/loop.js';
import { act, badge, card, commands, loading, note, problem, table } from '../base/parts.js';
import { route } from '../base/route.js';
import { drawing, stateBadge, undeclaredDrawing } from './graph.js';
import { busyWorkers, healthBadge, healthNotice, resultAge, skippedShare } from './health.js';
import { lambdaPanel } from './lambda.js';
import { followLog } from './log.js';
import { Meter, WINDOW_MS } from './meter.js';
import { pipelinesOf, undeclaredLambdas } from './undeclared.js';
import { openGraphEditor, openLambdaUpload } from './uploads.js';
import { Writers } from './writers.js';

const POLL_MS = 1000;
const SEARCH_MS = 5000;

const drawingWidth = (page) => page.clientWidth - (innerWidth > 760 ? 84 : 48); // less the padding of the page and of a card

const uploadButton = () => h('button.primary', { onclick: () => act(() => openLambdaUpload()) }, 'Upload a lambda');

const needsAdmin = () => h('section.welcome', {}, h('h1', {}, 'Pipelines need an admin token'), h('p', {}, 'Sign in with a token that has the admin role for a prefix or for all keys.'));

function firstSteps() {
  return h('section#welcome.welcome', {}, h('h1', {}, 'No lambdas yet'),
    h('p', {}, 'A lambda runs inside the store on each change. Save this one as double.py, upload it, and write a number under numbers/.'),
    commands('from sluice_lambda import Context, Object, on_prefix', '', '@on_prefix("numbers/")',
      'def double(event: Object, context: Context) -> None:',
      '    print("got", event.key)', '    context.put("doubled/" + event.key, str(2 * float(bytes(event.value))))'),
    uploadButton());
}

function graphCard(graphs, graph, lambdas, width) {
  const tabs = graphs.length > 1 && h('select#graphs', { 'aria-label': 'Graph', value: graph.name, onchange: (event) => route.go({ graph: event.target.value, lambda: null }) },
    graphs.map(({ name, state }) => h('option', { key: name, value: name }, state === 'active' ? name : `${name} (${state})`)));
  return card('graph', [graph.name, ' ', stateBadge(graph.state)], [tabs, h('button', { onclick: () => act(() => openGraphEditor(graph.name)) }, 'Edit')],
    graph.description && h('p.muted', {}, visible(graph.description)),
    drawing(graph, lambdas, width),
    note(`Each edge shows its writes per second and its latency (median · 99th percentile) over the last ${WINDOW_MS / 1000} s, and the age of the oldest unfinished event at its end.`));
}

function undeclaredCard(lambdas, { writes, partial }, failure, width) {
  const pipelines = pipelinesOf(lambdas, writes ?? []);
  const found = failure ? `The search for their writes failed. ${sentence(failure.message)}` : writes === null ? 'Looking for their writes…'
    : `The writes are those that caused the latest versions of ${partial ? 'a sample of the keys, so some can be missing' : 'the stored keys'}.`;
  return card('undeclared', 'Pipelines without a graph', null,
    h('div.drawings', {}, pipelines.map((each) => undeclaredDrawing(each, width))),
    note('Each lambda stands between the keys that it watches and those that it writes. ',
      pipelines.some(({ edges }) => edges.some(({ joins }) => joins)) && 'A dashed edge is a join. ', found));
}

function lambdasCard(lambdas) {
  const rows = lambdas.map((lambda) => ({
    key: lambda.name, current: lambda.name === route.get('lambda'),
    cells: [
      h('a', { href: route.with({ lambda: lambda.name }) }, lambda.name),
      [lambda.enabled === false && lambda.watches?.length === 0 ? badge('plain', 'for graphs') : healthBadge(lambda.health) ?? stateBadge(lambda.state), lambda.canary && badge('accent', `canary ${percent(lambda.canary.share)}`)],
      count(lambda.version), rate(lambda.recent.rate), duration(lambda.recent.run), busyWorkers(lambda.health), resultAge(lambda.health), skippedShare(lambda.health),
      duration(lambda.lag_ns ?? 0), count(lambda.events ?? 0), count(lambda.failures ?? 0),
      lambda.parked > 0 ? badge('warn', count(lambda.parked) + (lambda.parked_more ? '+' : '')) : '0',
    ],
  }));
  return card('lambdas', 'Lambdas', [h('button', { onclick: () => act(() => openGraphEditor()) }, 'Apply a graph'), uploadButton()],
    table(['Name', 'State', '#Version', '#Rate', '#Run', '#Busy workers', '#Result age', '#Skipped', '#Lag', '#Events', '#Failed runs', '#Parked'], rows, { stacked: true }),
    lambdas.filter(({ name }) => name !== route.get('lambda')).map(healthNotice));
}

export function mount(root, life) {
  if (!access.anywhere('admin')) return render(root, h('div.page', {}, needsAdmin()));
  const meter = new Meter();
  const writers = new Writers();
  let state = null; // {graphs, lambdas, selected, name}; `name` is the lambda that the address asked for
  let failure = null;
  let searchFailure = null;
  let log = null; // {name, element, life}

  function follow(name) {
    if (log?.name === name) return;
    log?.life.abort();
    const own = new AbortController();
    log = name === undefined ? null : { name, life: own, element: followLog(name, AbortSignal.any([life, own.signal])) };
  }

  function content({ graphs, lambdas, selected, name: chosen }) {
    if (graphs.length + lambdas.length === 0) return firstSteps();
    const owner = graphs.find(({ stages }) => stages.some(({ name }) => name === chosen));
    const graph = owner ?? graphs.find(({ name }) => name === route.get('graph')) ?? graphs[0];
    const missing = owner?.stages.find(({ name }) => name === chosen).error;
    const undeclared = undeclaredLambdas(graphs, lambdas);
    const width = drawingWidth(root.firstChild);
    return [
      graph && graphCard(graphs, graph, lambdas, width),
      undeclared.length > 0 && undeclaredCard(undeclared, writers, searchFailure, width),
      selected?.error instanceof Error ? problem(missing ? new Error(missing) : selected.error) : selected && lambdaPanel(selected, owner?.name ?? null, log.element, polls.wake),
      lambdasCard(lambdas),
    ];
  }

  function draw() {
    render(root, h('div.page', { class: failure && 'stale' },
      failure && h('p#failure.notice.bad', {}, sentence(failure.message), state && ' These are the last figures that arrived.'),
      !failure && state?.name !== route.get('lambda') && loading(),
      state && content(state)));
  }

  const searches = loop(life, async (signal) => {
    if (!state || undeclaredLambdas(state.graphs, state.lambdas).length === 0) return Infinity;
    const started = performance.now();
    await writers.search(signal);
    searchFailure = null;
    draw();
    return Math.max(SEARCH_MS, 20 * (performance.now() - started));
  }, (error) => {
    searchFailure = error;
  });

  const polls = loop(life, async (signal) => {
    const name = route.get('lambda');
    const [{ graphs }, { lambdas }, selected] = await Promise.all([
      get('v1/graphs', {}, signal), get('v1/lambdas', {}, signal), name && get(path`v1/lambdas/${name}`, {}, signal).catch(orError),
    ]);
    signal.throwIfAborted();
    for (const lambda of lambdas) lambda.recent = meter.lambda(lambda);
    for (const graph of graphs) for (const flow of graph.flows) flow.recent = meter.flow(graph.name, flow);
    if (selected) selected.recent = lambdas.find((each) => each.name === name)?.recent ?? { rate: null, run: null };
    const opened = selected?.name !== undefined && selected.name !== state?.selected?.name;
    follow(selected?.name);
    if (lambdas.length !== state?.lambdas.length) searches.wake();
    state = { graphs, lambdas, selected, name };
    failure = null;
    draw();
    if (opened) root.querySelector('#overview').scrollIntoView({ block: 'nearest' });
    return POLL_MS;
  }, (error) => {
    failure = error;
    draw();
  });
  route.addEventListener('change', polls.restart, { signal: life });
  route.addEventListener('change', draw, { signal: life });
  addEventListener('resize', draw, { signal: life });
  draw();
}
