// From a result to the event that caused it, and to the store as the lambda saw it.
import { access } from '../base/access.js';
import { h } from '../base/dom.js';
import { duration, plural, sentence } from '../base/format.js';
import { card, facts, keyName, note, problem } from '../base/parts.js';
import { href, route } from '../base/route.js';
import { folderOf, toVersion } from './view.js';

const WRITERS = { client: 'A client', expiry: "The pool's TTL or size limit", unknown: 'Unknown' };

export const versionLink = ({ key, version }) => h('a', { href: toVersion(key, version) }, keyName(key), ` v${version}`);

export function causeCard(cause) {
  if (cause.error) return card('cause', 'Cause', null, problem(cause.error));
  const { object, event, origin, lambda } = cause;
  const reason = cause.reason && note(sentence(cause.reason));
  if (cause.written_by !== 'lambda') return card('cause', 'Cause', null, facts([['Written by', WRITERS[cause.written_by]]]), reason);
  const cut = cause.cut ?? cause.presumed_cut;
  const seen = cut && href('objects', {
    prefix: route.get('prefix') ?? '', ...(event && !event.key.startsWith(route.get('prefix') ?? '') && { prefix: folderOf(event.key) }),
    key: event?.key, at: cut.at_ns, seen: object.key, seen_version: object.version, pin: route.values.getAll('pin'),
  });
  const writer = lambda ? `Lambda ${lambda}` : 'A lambda';
  return card('cause', 'Cause', seen && h('a.button', { href: seen }, 'See the store as the lambda saw it'),
    facts([
      ['Written by', lambda && access.may('admin', object.key) ? h('a', { href: href('pipelines', { lambda }) }, writer) : writer],
      [cause.batch ? 'Last event of its batch' : cause.replayed ? 'Replayed event' : 'Event', event && versionLink(event)],
      ['After the event', event && duration(BigInt(object.time_ns) - BigInt(event.time_ns))],
      ['After the first write', origin && cause.hops > 1 && `${duration(BigInt(object.time_ns) - BigInt(origin.time_ns))}, ${plural(cause.hops, 'run')}`],
    ]), reason);
}

export function seenNotice({ cause, also, more }) {
  return h('p#seen.notice', {}, `The store as ${cause.lambda ? `the lambda ${cause.lambda}` : 'the lambda'} saw it when it wrote `, versionLink(cause.object), '.',
    also.size > 0 && ` This includes ${plural(also.size, 'later version')} that its pipeline wrote for the same input.`,
    more && ' The lambda may have seen further versions from its pipeline.',
    !cause.cut && " The store does not record which upload ran, so this assumes the lambda's present options.");
}
