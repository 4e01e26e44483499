// Requests to the gateway's public API, with the user's token.

const TOKEN = 'sluice-token';
const SILENCE_MS = 10_000; // longer than the gateway's own timeout, so only a frozen gateway or a dead link takes it

export class ApiError extends Error {
  // Status 0: no response arrived.
  constructor(status, detail, headers = new Headers()) {
    super(detail);
    Object.assign(this, { status, headers });
  }

  get transient() {
    return [0, 401, 429, 502, 503, 504].includes(this.status);
  }
}

class Session extends EventTarget {
  token = sessionStorage.getItem(TOKEN);
  online = true;

  setToken(token) {
    this.token = token;
    token === null ? sessionStorage.removeItem(TOKEN) : sessionStorage.setItem(TOKEN, token);
    this.dispatchEvent(new Event('change'));
  }

  setOnline(online) {
    if (this.online === online) return;
    this.online = online;
    this.dispatchEvent(new Event('change'));
  }
}

export const session = new Session();

// A tagged template: path`v1/objects/${key}` encodes its values. Slashes too, or the browser would resolve segments.
export const path = (texts, ...values) => String.raw(texts, ...values.map(encodeURIComponent));

// A bigint is a time. Its unit keeps the gateway from reading a small one as a version or in the pool's unit.
export function url(target, query = {}) {
  const pairs = Object.entries(query).flatMap(([name, values]) => [values].flat().filter((value) => value != null && value !== '')
    .map((value) => `${name}=${encodeURIComponent(typeof value === 'bigint' ? `${value}ns` : value)}`));
  return pairs.length > 0 ? `${target}?${pairs.join('&')}` : target;
}

export async function request(method, target, { query, headers, body, signal, token = session.token } = {}) {
  signal?.throwIfAborted();
  const reads = method === 'GET' || method === 'HEAD';
  const silence = new AbortController();
  const prepared = new Request(url(target, query), {
    method, body, cache: 'no-store', headers: { ...headers, ...(token && { Authorization: `Bearer ${token}` }) },
    signal: signal ? AbortSignal.any([signal, silence.signal]) : silence.signal,
  });
  const timer = reads ? setTimeout(() => silence.abort(), SILENCE_MS) : null;
  let response;
  try {
    response = await fetch(prepared);
  } catch {
    signal?.throwIfAborted();
    if (reads) session.setOnline(false);
    throw new ApiError(0, reads ? 'The gateway does not respond.' : 'No response arrived from the gateway. The change may or may not have been made.');
  } finally {
    clearTimeout(timer);
  }
  session.setOnline(true);
  if (response.ok) return response;
  if (response.status === 401 && token === session.token) session.dispatchEvent(new Event('unauthenticated'));
  const problem = await response.json().catch(() => ({}));
  throw new ApiError(response.status, problem.detail ?? `The gateway responded with ${response.status} ${response.statusText}.`, response.headers);
}

async function* chunks(response) {
  const reader = response.body.getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read().catch((error) => {
        throw error.name === 'AbortError' ? error : new ApiError(0, 'The response broke off.');
      });
      if (done) return;
      yield value;
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}

export function join(parts) {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let offset = 0;
  for (const part of parts) {
    bytes.set(part, offset);
    offset += part.length;
  }
  return bytes;
}

// At most `limit` bytes of a body, and whether that is all of it.
export async function readBytes(response, limit = Infinity) {
  const parts = [];
  let size = 0;
  for await (const chunk of chunks(response)) {
    parts.push(chunk);
    if ((size += chunk.length) > limit) break;
  }
  return { bytes: join(parts).subarray(0, limit), whole: size <= limit };
}

export async function* readLines(response) {
  const decoder = new TextDecoder();
  let rest = '';
  for await (const chunk of chunks(response)) {
    const lines = decoder.decode(chunk, { stream: true }).split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop();
    yield* lines;
  }
  if ((rest += decoder.decode()) !== '') yield rest;
}

export function fromBase64(text) {
  if (Uint8Array.fromBase64) return Uint8Array.fromBase64(text);
  const characters = atob(text);
  const bytes = new Uint8Array(characters.length);
  for (let index = 0; index < bytes.length; index++) bytes[index] = characters.charCodeAt(index);
  return bytes;
}

export async function getText(target, query, signal) {
  return new TextDecoder().decode((await readBytes(await request('GET', target, { query, signal }))).bytes);
}

export const get = async (target, query, signal) => JSON.parse(await getText(target, query, signal));

export async function send(method, target, { json, ...options } = {}) {
  const text = typeof json === 'object' ? JSON.stringify(json) : json;
  const content = text === undefined ? {} : { body: text, headers: { 'Content-Type': 'application/json' } };
  return (await request(method, target, { ...content, ...options })).json();
}

// An address from which the browser reads a version itself. It cannot send the token there, so it gets a ticket.
export async function addressOf({ key, version }, lifetime) {
  const { ticket } = session.token ? await send('POST', 'v1/tickets', { json: { key, expires_in: lifetime } }) : {};
  return url(path`v1/objects/${key}`, { version, ticket });
}

// For a part of a page that can fail alone: {error} instead of an exception, unless a retry may help.
export function orError(error) {
  if (!(error instanceof ApiError) || error.transient) throw error;
  return { error };
}
