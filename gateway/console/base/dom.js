// Builds pages from descriptions, and updates them in place so that focus, selection and scrolling survive.
// Strings only ever become text nodes and attribute values.

const SVG = 'http://www.w3.org/2000/svg';
const described = new WeakMap(); // element -> the description that it shows

// h('a#id.class', {href, onclick, key}, ...children). A child is a description, a string, a number, a DOM node or a
// list of those; null, undefined, '' and booleans are left out. `key` identifies an element among its siblings.
export function h(selector, props = {}, ...children) {
  const [head, ...classes] = selector.split('.');
  const [tag, id] = head.split('#');
  const names = [...classes, props.class].filter(Boolean).join(' ');
  return { tag, identity: `${selector} ${props.key ?? ''}`, props: { id, ...props, class: names || undefined }, children };
}

function setProperty(element, name, value, before) {
  if (name === 'key' || value === before) return;
  // A handler's result is dropped, because false would cancel the event.
  if (name.startsWith('on')) element[name] = value ? (event) => void value(event) : null;
  else if (name === 'style') for (const each in { ...before, ...value }) element.style.setProperty(each, value?.[each] ?? '');
  else if (name === 'value' || name === 'checked') element[name] = value ?? '';
  else if (value === undefined || value === null || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? '' : value);
}

function patch(element, description) {
  const before = described.get(element)?.props ?? {};
  described.set(element, description);
  if (!description.tag.includes('-')) render(element, description.children); // a custom element draws its own
  for (const name in { ...before, ...description.props }) setProperty(element, name, description.props[name], before[name]);
  return element;
}

function create(parent, tag) {
  return tag === 'svg' || parent.namespaceURI === SVG ? document.createElementNS(SVG, tag) : document.createElement(tag);
}

export function render(parent, ...children) {
  const spare = new Map();
  for (const node of parent.childNodes) {
    const identity = node.nodeType === Node.TEXT_NODE ? '#text' : described.get(node)?.identity;
    spare.has(identity) ? spare.get(identity).push(node) : spare.set(identity, [node]);
  }
  const nodes = children.flat(Infinity).filter((child) => child != null && child !== '' && typeof child !== 'boolean').map((child) => {
    if (child instanceof Node) return child;
    if (typeof child === 'object') return patch(spare.get(child.identity)?.shift() ?? create(parent, child.tag), child);
    const text = spare.get('#text')?.shift() ?? document.createTextNode('');
    if (text.data !== String(child)) text.data = child;
    return text;
  });
  const wanted = new Set(nodes);
  for (const node of [...parent.childNodes]) if (!wanted.has(node)) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) node === next ? (next = next.nextSibling) : parent.insertBefore(node, next);
}

// A DOM node that its owner keeps, and that render() only places.
export function element(selector, props = {}, ...children) {
  const description = h(selector, props, ...children);
  const made = patch(document.createElement(description.tag), description);
  described.delete(made);
  return made;
}

export const color = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
