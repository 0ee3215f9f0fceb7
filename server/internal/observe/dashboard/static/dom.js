// A minimal virtual DOM. Reused elements keep their focus, selection and scroll position.
// A string only ever becomes a text node, so user input cannot inject markup.

/** @typedef {Record<string, string | number | boolean | undefined | ((x: any) => void)>} Attrs */
/** @typedef {{tag: string, attrs: Attrs, children: Part[]}} Tag */
/** @typedef {Tag | string} Part */
/** @typedef {Nested<Part | number | false | null | undefined>} Content */

const svgTags = new Set(["svg", "path"]);

/** The virtual element that each DOM element was last rendered from. @type {WeakMap<Node, Tag>} */
const described = new WeakMap();

/**
 * Creates a virtual element. The name may have classes, as in "p.note.bad". Three kinds of attributes are special: `key` distinguishes siblings,
 * `onclick` and the like are handlers, and `paint` is called with the element after each change.
 * @param {string} name
 * @param {Attrs} [attrs]
 * @param {Content[]} content
 * @returns {Tag}
 */
export function h(name, attrs = {}, ...content) {
  const [tag, ...classes] = name.split(".");
  const all = [...classes, attrs.class].filter(Boolean).join(" ");
  return { tag, attrs: { ...attrs, class: all || undefined }, children: flatten(content) };
}

/** @param {Content} content @returns {Part[]} */
function flatten(content) {
  if (Array.isArray(content)) return content.flatMap(flatten);
  if (content === false || content == null) return [];
  return [typeof content === "number" ? String(content) : content];
}

/** Updates the children of parent to match content. @param {Element} parent @param {Content} content */
export function render(parent, content) {
  const parts = flatten(content);
  /** @type {Map<string, ChildNode[]>} */
  const spare = new Map();
  for (const node of [...parent.childNodes].reverse()) {
    const kind = kindOf(described.get(node) ?? "");
    spare.get(kind)?.push(node) ?? spare.set(kind, [node]);
  }
  const nodes = parts.map((part) => spare.get(kindOf(part))?.pop() ?? create(part));
  for (const left of spare.values()) left.forEach((node) => node.remove());
  const focused = document.activeElement;
  let next = parent.firstChild;
  nodes.forEach((node, i) => {
    // Moving an element would blur it, so its siblings move around it instead.
    if (node === next || node.contains(focused)) next = node.nextSibling;
    else parent.insertBefore(node, next);
    update(node, parts[i]);
  });
}

/** Returns a part's kind. A DOM node can be reused for a part of the same kind. @param {Part} part */
function kindOf(part) {
  return typeof part === "string" ? "" : `${part.tag} ${part.attrs.key ?? ""}`;
}

/** @param {Part} part @returns {ChildNode} */
function create(part) {
  if (typeof part === "string") return document.createTextNode(part);
  return svgTags.has(part.tag) ? document.createElementNS("http://www.w3.org/2000/svg", part.tag) : document.createElement(part.tag);
}

/** @param {ChildNode} node @param {Part} part */
function update(node, part) {
  if (typeof part === "string") {
    if (node.nodeValue !== part) node.nodeValue = part;
    return;
  }
  const element = /** @type {HTMLElement} */ (node);
  const before = described.get(node)?.attrs ?? {};
  for (const name of Object.keys({ ...before, ...part.attrs })) {
    const value = part.attrs[name];
    if (value === before[name] || name === "key" || name === "paint") continue;
    if (name.startsWith("on")) Reflect.set(element, name, value ?? null);
    else if (name === "style") element.style.cssText = String(value ?? ""); // the Content-Security-Policy forbids the attribute
    else if (value === undefined || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  described.set(node, part);
  render(element, part.children);
  if (typeof part.attrs.paint === "function") part.attrs.paint(element);
}

/** Returns an element of index.html. @param {string} id */
export function byId(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}
