// What the page shows is in the address, after the #: #/objects?prefix=farm/&at=1795401600000000000.

const WRITE_DELAY_MS = 300; // browsers limit how often a page may change its address

// `values` maps names to a value, a list of values, or null to leave one out.
export function href(page, values = {}) {
  const pairs = Object.entries(values).flatMap(([name, value]) => [value].flat().filter((each) => each != null && each !== '')
    .map((each) => `${name}=${encodeURIComponent(each).replaceAll('%2F', '/')}`));
  return `#/${page}${pairs.length > 0 ? '?' : ''}${pairs.join('&')}`;
}

class Route extends EventTarget {
  #timer = null;

  constructor() {
    super();
    this.#read(location.hash);
    addEventListener('hashchange', () => {
      clearTimeout(this.#timer);
      this.#timer = null;
      this.#read(location.hash);
    });
    // A link may lead to the very address that is about to be replaced.
    addEventListener('click', () => this.#write(), true);
  }

  #read(hash) {
    const [, page, query] = /^#?\/?([^?]*)\??(.*)$/s.exec(hash);
    this.page = page || 'objects';
    this.home = page === '' && query === '';
    this.values = new URLSearchParams(query.replaceAll('+', '%2B'));
    this.dispatchEvent(new Event('change'));
  }

  #write() {
    if (this.#timer === null) return;
    clearTimeout(this.#timer);
    this.#timer = null;
    history.replaceState(null, '', this.with());
  }

  get(name) {
    return this.values.get(name) || null;
  }

  // The address of this page with some values changed.
  with(changes = {}) {
    const values = Object.fromEntries([...this.values.keys()].map((name) => [name, this.values.getAll(name)]));
    return href(this.page, { ...values, ...changes });
  }

  // Changes values, with an entry in the browser's history.
  go(changes) {
    this.#write();
    const address = this.with(changes);
    if (address !== this.with()) history.pushState(null, '', address);
    this.#read(address);
  }

  // Changes values without an entry.
  replace(changes) {
    this.#timer ??= setTimeout(() => this.#write(), WRITE_DELAY_MS);
    this.#read(this.with(changes));
  }
}

export const route = new Route();
