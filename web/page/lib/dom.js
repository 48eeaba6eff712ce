// Describes elements, and updates the DOM to match. A string is always text: nothing here parses HTML.

/**
 * @typedef {Record<string, any>} Props Attributes, and `key`, `style`, `value`, `ref` and handlers (`onclick`).
 * @typedef {{ tag: string, props: Props, children: (View | string)[] }} View
 * @typedef {View | string | number | false | null | undefined} Leaf
 * @typedef {Leaf | { readonly length: number, [index: number]: Child }} Child
 */

const SVG = 'http://www.w3.org/2000/svg';

/** @type {WeakMap<Node, View>} */
const shown = new WeakMap();

/**
 * @param {string} tag A name with optional classes, such as `td.number`.
 * @param {Props} [props]
 * @param {...Child} children
 * @returns {View}
 */
export function h(tag, props = {}, ...children) {
  const flat = /** @type {Leaf[]} */ (/** @type {unknown[]} */ (children).flat(Infinity));
  // An absent child keeps its place, so that its siblings keep their elements and the focus.
  const present = flat.map((it) => (it === false ? '' : (it ?? '')));
  return { tag, props, children: present.map((it) => (typeof it === 'object' ? it : String(it))) };
}

/**
 * Makes the children of `parent` match `views`. It reuses the element with the same key, or else position.
 * @param {Element} parent
 * @param {(View | string)[]} views
 */
export function update(parent, views) {
  const unused = new Map([...parent.childNodes].map((node, at) => [identity(shown.get(node), at), node]));
  const nodes = views.map((view, at) => {
    const id = identity(view, at);
    const node = unused.get(id);
    if (!node || (typeof view === 'string') !== node instanceof Text) return create(parent, view);
    unused.delete(id);
    return node;
  });
  const kept = new Set(nodes);
  for (const node of [...parent.childNodes]) if (!kept.has(node)) node.remove();
  let next = parent.firstChild;
  nodes.forEach((node, at) => {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
    const view = views[at];
    if (typeof view !== 'string') updateElement(/** @type {HTMLElement} */ (node), view);
    else if (node.nodeValue !== view) node.nodeValue = view;
  });
}

/** @type {(view: View | string | undefined, at: number) => string} */
const identity = (view, at) => (typeof view === 'object' ? `${view.tag} ${view.props.key ?? at}` : `${at}`);

/** @type {(parent: Element, view: View | string) => ChildNode} */
function create(parent, view) {
  if (typeof view === 'string') return new Text();
  const [name] = view.tag.split('.');
  const isSvg = name === 'svg' || parent.namespaceURI === SVG;
  return isSvg ? document.createElementNS(SVG, name) : document.createElement(name);
}

/** @type {(element: HTMLElement, view: View) => void} */
function updateElement(element, view) {
  const before = shown.get(element)?.props ?? {};
  const classes = [...view.tag.split('.').slice(1), view.props.class].filter(Boolean).join(' ');
  /** @type {Props} */
  const props = { ...view.props, class: classes || null };
  shown.set(element, { ...view, props });
  update(element, view.children);
  for (const name of Object.keys({ ...before, ...props })) {
    const value = props[name];
    if (value === before[name] || name === 'key' || name === 'ref') continue;
    // Setting a field to the text that the user has just typed would clear its undo history.
    if (name === 'value' && value === Reflect.get(element, name)) continue;
    if (name.startsWith('on') || name === 'value') Reflect.set(element, name, value ?? null);
    else if (name === 'style') for (const key in value) element.style.setProperty(key, value[key]);
    else if (value === false || value == null) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? '' : value);
  }
  props.ref?.(element);
}

let draw = () => {};
let isDue = false;

/** @param {() => void} drawPage */
export function start(drawPage) {
  draw = drawPage;
  draw();
}

/** Draws the page again before the next frame. Call it after any change of state. */
export function redraw() {
  if (isDue) return;
  isDue = true;
  requestAnimationFrame(() => {
    isDue = false;
    draw();
  });
}
