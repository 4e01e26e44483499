// Reads of metadata at a cut, {at, clock}. An `at` of null is the present.
import { access } from '../base/access.js';
import { ApiError, get, orError, path, request } from '../base/api.js';
import { parseTime } from '../time/time.js';

const SEARCH_PAGE = 10_000;

// A live page repeats its listings, so one that the gateway would deny is not sent: it would fill the audit log.
export async function list(query, cut, signal) {
  if (!access.may('read', query.prefix)) throw new ApiError(403, 'Your token may not list these keys.');
  return get('v1/objects', { ...query, at: cut.at, clock: cut.clock }, signal);
}

export async function clusterTime(prefix, signal) {
  const [readable] = [...access.within('read', prefix), ...access.within('read')];
  return BigInt((await list({ prefix: readable ?? prefix, limit: 1 }, {}, signal)).at_ns);
}

// Some versions of a key. A key without any has an empty history.
export async function history(key, query, signal) {
  const page = await get(path`v1/history/${key}`, query, signal).catch(orError);
  return page.versions ?? [];
}

// lookUp() and causeOf() describe a version without its labels.
export async function withLabels(version, signal) {
  if (version.revision !== undefined) return version;
  return (await history(version.key, { from: version.version, to: version.version }, signal))[0] ?? version;
}

export const causeOf = (key, version, signal) => get(path`v1/cause/${key}`, { version }, signal);

// {version} with the members of a listing's entry, or {absent} with the reason.
export async function lookUp(key, cut, signal) {
  const { error, headers } = await request('HEAD', path`v1/objects/${key}`, { query: cut, signal }).catch(orError);
  if (error) {
    const reasons = {
      400: 'This is not a valid key', 403: 'Your token may not read this key', 405: 'A trigger pool stores nothing', 410: 'This history is no longer kept',
      404: error.headers.has('Sluice-Version') ? 'Deleted' : 'No version at this time',
    };
    return { absent: reasons[error.status] ?? error.message, open: error.headers.get('Sluice-Closed') === 'false' };
  }
  const time = (name) => String(parseTime(headers.get(name) ?? headers.get('Sluice-Time')));
  return {
    open: headers.get('Sluice-Closed') === 'false',
    version: {
      key, version: Number(headers.get('Sluice-Version')), size: Number(headers.get('Content-Length')), content_type: headers.get('Content-Type'),
      content_encoding: headers.get('Content-Encoding'), time_ns: time('Sluice-Time'), object_time_ns: time('Sluice-Object-Time'),
    },
  };
}

// A listing of the keys that contain every word of `text`, in any case. A word "label:NAME=VALUE" filters by label.
// The store has no index for this, so it reads the prefix page by page and tells `progress` how far it is.
export async function search({ prefix, after, text, limit }, cut, progress, signal) {
  const words = text.split(/\s+/).filter(Boolean);
  const labels = words.filter((word) => /^label:./.test(word));
  const parts = words.filter((word) => !labels.includes(word)).map((word) => word.toLowerCase().normalize());
  const query = { prefix, start_after: after, limit: SEARCH_PAGE, label: labels.map((word) => word.slice('label:'.length)) };
  let page = await list(query, cut, signal);
  const found = { ...page, objects: [] };
  for (let searched = 0; ;) {
    found.objects.push(...page.objects.filter(({ key }) => parts.every((part) => key.toLowerCase().normalize().includes(part))));
    if (found.objects.length > limit || !page.cursor) return { ...found, objects: found.objects.slice(0, limit), cursor: found.objects.length > limit };
    progress(searched += page.objects.length);
    page = await list({ ...query, cursor: page.cursor }, { clock: cut.clock }, signal);
    found.closed &&= page.closed;
  }
}
