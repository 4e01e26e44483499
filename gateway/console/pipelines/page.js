// The Pipelines page: a graph, the selected lambda, and the list of all lambdas.
import { get, orError, path } from '../base/api.js';
import { h, render } from '../base/dom.js';
import { count, duration, percent, rate, sentence, visible } from '../base/format.js';
import { loop } from '../base/loop.js';
import { act, badge, card, commands, loading, note, problem, table } from '../base/parts.js';
import { route } from '../base/route.js';
import { drawing, stateBadge } from './graph.js';
import { busyWorkers, healthBadge, healthNotice, resultAge, skippedShare } from './health.js';
import { lambdaPanel } from './lambda.js';
import { followLog } from './log.js';
import { Meter, WINDOW_MS } from './meter.js';
import { openGraphEditor, openLambdaUpload } from './uploads.js';

const POLL_MS = 1000;
const PAGE_MARGINS = 84; // pixels beside a drawing

const uploadButton = () => h('button.primary', { onclick: () => act(() => openLambdaUpload()) }, 'Upload a lambda');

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
    table(['Name', 'State', '#Version', '#Rate', '#Run', '#Busy workers', '#Result age', '#Skipped', '#Lag', '#Events', '#Failed runs', '#Parked'], rows),
    lambdas.filter(({ name }) => name !== route.get('lambda')).map(healthNotice));
}

export function mount(root, life) {
  const meter = new Meter();
  let state = null; // {graphs, lambdas, selected}
  let failure = null;
  let log = null; // {name, element, life}

  function follow(name) {
    if (log?.name === name) return;
    log?.life.abort();
    const own = new AbortController();
    log = name === undefined ? null : { name, life: own, element: followLog(name, AbortSignal.any([life, own.signal])) };
  }

  function content({ graphs, lambdas, selected }) {
    if (graphs.length + lambdas.length === 0) return firstSteps();
    const owner = graphs.find(({ stages }) => stages.some(({ name }) => name === route.get('lambda')));
    const graph = owner ?? graphs.find(({ name }) => name === route.get('graph')) ?? graphs[0];
    const missing = owner?.stages.find(({ name }) => name === route.get('lambda')).error;
    return [
      graph && graphCard(graphs, graph, lambdas, root.firstChild.clientWidth - PAGE_MARGINS),
      selected?.error instanceof Error ? problem(missing ? new Error(missing) : selected.error) : selected && lambdaPanel(selected, owner?.name ?? null, log.element, polls.wake),
      lambdasCard(lambdas),
    ];
  }

  function draw() {
    const denied = failure?.status === 403;
    render(root, h('div.page', { class: failure && 'stale' },
      denied && h('section.welcome', {}, h('h1', {}, 'Pipelines need an admin token'), h('p', {}, 'Sign in with a token that has the admin role for a prefix or for all keys.')),
      failure && !denied && h('p#failure.notice.bad', {}, sentence(failure.message), state && ' These are the last figures that arrived.'),
      !state && !failure && loading(),
      state && !denied && content(state)));
  }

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
    state = { graphs, lambdas, selected };
    failure = null;
    draw();
    if (opened) root.querySelector('#overview').scrollIntoView({ block: 'nearest' });
    return POLL_MS;
  }, (error) => {
    failure = error;
    draw();
  });
  route.addEventListener('change', polls.restart, { signal: life });
  draw();
}
