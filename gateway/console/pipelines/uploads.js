// The forms that upload a lambda and apply a graph.
import { getText, path, send } from '../base/api.js';
import { field, openDialog } from '../base/dialog.js';
import { h } from '../base/dom.js';
import { percent } from '../base/format.js';
import { fileText, indent, members, objectText, requireObject } from '../base/json.js';
import { route } from '../base/route.js';
// biome-ignore lint/correctness/noUnresolvedImports: embed.mk provides lib/.
import lambdaOptions from '../lib/lambda-options.js';

// The members of a lambda's status that are manifest fields.
const OPTIONS = ['placement', 'isolation', 'order', 'permissions', ...lambdaOptions];
const UNSET = ['0', 'false', 'null', '""', '[]'];
const GRAPH_FIELDS = ['description', 'cut', 'vertices', 'edges'];

const code = (name, value, rows) => h('textarea', { name, value, rows, spellcheck: 'false' });

// A share of the keys from a percentage.
export function shareOf(text) {
  const share = Number(text.trim().replace(/\s*%$/, '').replace(',', '.')) / 100;
  if (!(share > 0 && share < 1)) throw new Error('The share must be a percentage above 0 and below 100.');
  return share;
}

// The form of a new version shows all options, so one that the user has deleted there must not be kept.
async function uploadLambda(fields, name) {
  const manifest = members(requireObject(fields.options.value.trim() || '{}', 'The options'));
  const share = fields.canary?.value.trim() ? shareOf(fields.canary.value) : null;
  if (name !== null) manifest.set('inherit', 'false');
  name ??= fields.lambda.value.trim();
  if (name) manifest.set('name', JSON.stringify(name));
  if (fields.config.value.trim()) manifest.set('config', requireObject(fields.config.value, 'The configuration'));
  if (fields.graphs?.checked) manifest.set('enabled', 'false');
  if (share !== null) manifest.set('canary', String(share));
  const body = new FormData();
  body.append('manifest', objectText(manifest));
  body.append('file', fields.file.files[0]);
  const lambda = await send('POST', 'v1/lambdas', { body, headers: { 'Sluice-Processing-Timeout': '60s' } });
  route.go({ lambda: lambda.name });
  return [share === null ? `Uploaded version ${lambda.version} of ${lambda.name}.` : `The canary of ${lambda.name} handles ${percent(share)} of the keys.`, lambda.warning].filter(Boolean).join(' ');
}

// Without a name, for a new lambda. A new version starts with the configuration and the options of the current one.
export async function openLambdaUpload(name = null) {
  const status = name === null ? new Map() : members(await getText(path`v1/lambdas/${name}`));
  const options = [...status].filter(([member, text]) => OPTIONS.includes(member) && !UNSET.includes(text));
  const forGraphs = status.get('enabled') === 'false' && status.get('watches') === '[]';
  const share = JSON.parse(status.get('canary') ?? 'null')?.share;
  if (forGraphs) options.push(['enabled', 'false']);
  openDialog({
    title: name === null ? 'Upload a lambda' : `New version of ${name}`, action: 'Upload', submit: (fields) => uploadLambda(fields, name),
    body: [
      field('File', h('input', { name: 'file', type: 'file', required: true }), 'Python or C source, a shared object, or a bundle as a zip archive.'),
      name === null && field('Name', h('input', { name: 'lambda', spellcheck: 'false', autocomplete: 'off' }), "By default the file's name. A lambda of the same name gets a new version, and keeps the options that you omit."),
      field('Configuration', code('config', (status.get('config') ?? '{}') === '{}' ? '' : indent(status.get('config')), 3), 'A JSON object for the lambda. Optional.'),
      field('Options', code('options', options.length > 0 ? indent(objectText(options)) : '', name === null ? 2 : 5), 'Manifest fields as JSON, such as {"order": "latest"}. Optional.'),
      name === null && h('label.inline', {}, h('input', { name: 'graphs', type: 'checkbox' }), 'Run it only where a graph uses it'),
      name !== null && !forGraphs && field('Canary, in percent of the keys', h('input', { name: 'canary', inputmode: 'decimal', value: share ? String(Number((share * 100).toPrecision(6))) : '' }),
        'Leave it empty to replace the current version at once.'),
    ],
  });
}

async function applyGraph(fields, name) {
  name ??= fields.graph.value.trim();
  await send('PUT', path`v1/graphs/${name}`, { json: requireObject(fields.document.value, 'The graph') });
  route.go({ graph: name });
  return `Applied the graph ${name}.`;
}

// Without a name, for a new graph.
export async function openGraphEditor(name = null) {
  const stored = name === null ? [] : [...members(await getText(path`v1/graphs/${name}`))].filter(([member]) => GRAPH_FIELDS.includes(member));
  const load = async ({ target }) => {
    const [file] = target.files;
    target.setCustomValidity('');
    if (!file) return;
    target.form.elements.document.value = await fileText(file).catch((error) => {
      target.setCustomValidity(error.message);
      target.reportValidity();
      return '';
    });
    target.form.elements.graph.value ||= file.name.replace(/\.json$/, '');
  };
  openDialog({
    title: name === null ? 'Apply a graph' : `Graph ${name}`, action: 'Apply', submit: (fields) => applyGraph(fields, name),
    body: [
      name === null && field('File', h('input', { type: 'file', onchange: load }), 'Optional. It fills the fields below.'),
      name === null && field('Name', h('input', { name: 'graph', required: true, pattern: '[\\w\\-]{1,23}', title: '1 to 23 letters, digits, _ and -', autocomplete: 'off' })),
      field('Document', code('document', stored.length > 0 ? indent(objectText(stored)) : '', 14), 'Each stage starts with the latest upload of its lambda.'),
    ],
  });
}
