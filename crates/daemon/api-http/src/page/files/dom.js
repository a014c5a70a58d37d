// Builds what is shown. Text from outside only ever becomes text, never markup.

// `on...` are listeners, everything else is an attribute. What is missing or false is left out.
/** @type {<T extends keyof HTMLElementTagNameMap>(name: T, attributes?: Attributes, ...children: Child[]) =>
 *   HTMLElementTagNameMap[T]} */
export function el(name, attributes = {}, ...children) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (value === undefined || value === null || value === false) continue;
    if (typeof value === 'function') element.addEventListener(key.slice(2), value);
    else element.setAttribute(key, value === true ? '' : String(value));
  }
  element.append(
    ...children.flat(2).filter((child) => child !== undefined && child !== null && child !== false),
  );
  return element;
}

// An element that the page is known to have.
/** @type {<T extends Element>(type: new () => T, selector: string, root?: ParentNode) => T} */
export function find(type, selector, root = document) {
  const element = root.querySelector(selector);
  if (element instanceof type) return element;
  throw new Error(`the page has no ${selector}`);
}

// Leaves equal text alone, which screen readers would read again.
/** @param {Element} element @param {string} text */
export function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** @type {WeakMap<Element, () => string>} */
const liveTexts = new WeakMap();

// For a text that depends on the present time, such as "just now" or "Today". It stays true without a connection.
/** @param {HTMLElement} element @param {() => string} write */
export function withLiveText(element, write) {
  liveTexts.set(element, write);
  element.toggleAttribute('data-live', true);
  setText(element, write());
  return element;
}

export function updateLiveTexts() {
  for (const element of document.querySelectorAll('[data-live]')) {
    const write = liveTexts.get(element);
    if (write) setText(element, write());
  }
}

// Like `setText`, for elements.
/** @param {Element} element @param {...Child} children */
export function setContent(element, ...children) {
  const wanted = el('div', {}, ...children);
  if (!element.firstChild?.isEqualNode(wanted)) element.replaceChildren(wanted);
}

/** @param {number} count @param {string} noun */
export const counted = (count, noun) => `${count} ${noun}${count === 1 ? '' : 's'}`;

// A name as somebody has typed it. Its direction of writing does not spread to what stands around it.
/** @param {string} text */
export const bdi = (text) => el('bdi', {}, text);

// The URL of a call or of a view on this page. Slashes stay readable.
/** @param {string} path @param {Query} query */
export function buildUrl(path, query = {}) {
  const pairs = Object.entries(query).flatMap(([key, values]) =>
    [values ?? []].flat().map((value) => `${key}=${encodeURIComponent(value).replaceAll('%2F', '/')}`),
  );
  return path + (pairs.length ? '?' : '') + pairs.join('&');
}

/** @param {string} key */
export const fileUrl = (key) => buildUrl('/', { file: key });
/** @param {string} folder @param {Query} more */
export const folderUrl = (folder, more = {}) => buildUrl('/', { folder, ...more });

// Where the bytes of a file are. Browsers would change a URL with `..` in it.
/** @param {string} key */
export function rawUrl(key) {
  const isPlain = key.split('/').every((part) => part !== '.' && part !== '..');
  return '/' + (isPlain ? key.split('/').map(encodeURIComponent).join('/') : encodeURIComponent(key));
}

// The node sends its reasons without a capital letter and a full stop.
/** @param {string} line */
export const sentence = (line) => `${line.slice(0, 1).toUpperCase()}${line.slice(1)}.`;

/** @param {Error} error */
export const errorParagraph = ({ message }) => el('p', { class: 'problem' }, sentence(message));

// Other clicks on a link open a tab or a window.
export const isPlainClick = (/** @type {Event} */ click) =>
  click instanceof MouseEvent && !(click.button || click.ctrlKey || click.metaKey || click.shiftKey || click.altKey);

// Stands in for what is being read. During an outage, status-line.js puts the reason in place of the text.
export const loadingNote = (text = '') => el('p', { class: 'waiting', 'data-waiting': text }, text);

/** @param {string} key */
export const parentFolder = (key) => key.slice(0, key.lastIndexOf('/', key.length - 2) + 1);
/** @param {string} key */
export const baseName = (key) => key.replace(/\/$/, '').split('/').pop() ?? '';

// In the units of the command line and of `df`, so that the figures can be compared.
/** @param {number} bytes */
export function formatSize(bytes) {
  const step = Math.min(Math.floor(Math.log2(bytes) / 10), 4);
  return step > 0 ? `${(bytes / 1024 ** step).toFixed(1)} ${['KiB', 'MiB', 'GiB', 'TiB'][step - 1]}` : counted(bytes, 'byte');
}

// Says something to those who do not see what has changed.
/** @param {string} text */
export function announce(text) {
  const news = find(HTMLElement, '#news');
  news.textContent = '';
  setTimeout(() => {
    news.textContent = text;
  }, 50);
}

// Leaves those children alone that are in place, so that they keep the focus.
/** @param {Element} element @param {Element[]} children */
export function setChildren(element, children) {
  const wanted = new Set(children);
  for (const child of [...element.children]) if (!wanted.has(child)) child.remove();
  let next = element.firstElementChild;
  for (const child of children) {
    if (child === next) next = child.nextElementSibling;
    else element.insertBefore(child, next);
  }
}

// The tile of a file in a list.
/** @param {Element} root @param {string} key */
export const itemOf = (root, key) => root.querySelector(`[data-key="${CSS.escape(key)}"]`);

// The whole path, because every card has a folder such as `100CANON`. The two usual buckets go without saying.
/** @param {string} folder */
export const albumTitle = (folder) => folder.replace(/\/$/, '').replace(/^(cams|photos)\//, '');
