// What the user's token may do, so that pages offer only that. The gateway still checks every request.
import { get } from './api.js';
import { compareKeys } from './format.js';
import { loop } from './loop.js';

const ROLES = ['metrics', 'read', 'write', 'admin'];
const POLL_MS = 15_000; // the grants of a file token can change

function parseGrant(text) {
  const [role, ...rest] = text.split(':');
  return { rank: ROLES.indexOf(role), prefix: rest.join(':') };
}

class Access extends EventTarget {
  #grants = null;

  get known() {
    return this.#grants !== null;
  }

  start() {
    const update = (grants) => {
      if (JSON.stringify(grants) === JSON.stringify(this.#grants)) return;
      this.#grants = grants;
      this.dispatchEvent(new Event('change'));
    };
    // If the grants cannot be read, the pages open anyway and report what fails.
    loop(new AbortController().signal, async (signal) => {
      update((await get('v1/whoami', {}, signal)).grants.map(parseGrant));
      return POLL_MS;
    }, (error) => error.status !== 401 && update(this.#grants ?? [parseGrant('admin')]));
  }

  #prefixes(role) {
    return (this.#grants ?? []).filter(({ rank }) => rank >= ROLES.indexOf(role)).map(({ prefix }) => prefix);
  }

  // Whether the token has the role for a key, or for all keys that start with a prefix.
  may(role, name) {
    return name.startsWith('_sluice/') ? this.may('admin', '') : this.#prefixes(role).some((prefix) => name.startsWith(prefix));
  }

  // The outermost prefixes within `prefix` for which the token has the role, in key order.
  within(role, prefix = '') {
    if (this.may(role, prefix)) return [prefix];
    const inside = [...new Set(this.#prefixes(role))].filter((each) => each.startsWith(prefix) && this.may(role, each));
    return inside.filter((each) => !inside.some((other) => other !== each && each.startsWith(other))).sort(compareKeys);
  }

  anywhere(role) {
    return this.#prefixes(role).length > 0;
  }
}

export const access = new Access();
