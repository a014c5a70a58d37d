// A list that is read page by page, and catches up with the node in place. What the user is looking at stays where it
// is on the screen, and a selected row stays as it was selected, also if its file has been replaced or deleted.

import { toApiError } from './api.js';
import { el, errorParagraph, itemOf, loadingNote, setChildren, setContent } from './dom.js';

// A poll checks this many of the rows. The others are checked when the view comes back into sight.
const POLLED_ROWS_MAX = 180;
// If the known rows are not reached within this many pages, the list goes on without them.
const CATCH_UP_PAGES_MAX = 300;
// A large screen shows up to this many rows.
const SCREEN_ROWS_MAX = 120;
const PINNED = '[aria-checked=true], :checked, [data-pinned]';

/** @typedef {Row & { node: HTMLElement }} ShownRow */

// The node's positions are hexadecimal, and sort as text.
/** @param {string} position @param {string} end */
export const descending = (position, end) => position <= end;
/** @param {string} position @param {string} end */
export const ascending = (position, end) => position >= end;

// A grid of tiles, below a heading unless that is empty. `label` is shown in its place.
/** @param {string} heading @param {{ kind?: string, href?: string, label?: Leaf }} options @returns {Group} */
export const grid = (heading = '', { kind = '', href, label = heading } = {}) => ({
  id: heading,
  render: () => [
    ...(heading ? [el('h2', {}, href ? el('a', { href }, label) : label)] : []),
    el('ul', { class: `grid ${kind}`, role: 'list', 'aria-label': heading || undefined }),
  ],
});

export class PagedList {
  root = el('div');
  #body = el('div');
  #note = el('div');
  #button = el('button', { type: 'button', class: 'more', onclick: () => this.#loadMore() });
  #observer = new IntersectionObserver((seen) => seen.at(-1)?.isIntersecting && this.#loadMore(), { rootMargin: '800px' });
  /** @type {ShownRow[]} */
  #rows = [];
  /** @type {Map<string, HTMLElement[]>} */
  #groups = new Map();
  /** @type {Next | undefined} */
  #next;
  #isReading = false;
  #isCatchUpDue = false;
  #view;
  #source;

  /** @param {View} view @param {ListSource} source */
  constructor(view, source) {
    this.#view = view;
    this.#source = source;
    this.#button.textContent = source.moreLabel;
    this.root.append(this.#body, this.#button, this.#note);
    this.#observer.observe(this.#button);
    view.place = () => view.wantedPlace ?? this.#place();
  }

  refresh(isReturn = false) {
    this.#revealReached();
    this.#isCatchUpDue ||= isReturn;
    if (this.#isReading) return;
    const rowsMax = this.#isCatchUpDue ? Infinity : POLLED_ROWS_MAX;
    this.#isCatchUpDue = false;
    this.#exclusively(async () => {
      await this.#catchUp(rowsMax);
      await this.#returnToPlace();
    });
  }

  #loadMore() {
    if (this.#isReading || this.#next === null) return;
    this.#note.replaceChildren(loadingNote());
    this.#exclusively(async () => {
      const page = await this.#source.read(this.#next);
      this.#show([...this.#presentRows(), ...page.rows], page.next);
      await this.#returnToPlace();
    });
  }

  // The first row on the screen; nothing at the top of the list.
  /** @returns {Place | undefined} */
  #place() {
    const rows = this.#presentRows();
    const index = rows.findIndex(({ node }) => node.getBoundingClientRect().bottom > 0);
    if (scrollY === 0 || index < 0) return undefined;
    return { id: rows[index].id, index, top: rows[index].node.getBoundingClientRect().top };
  }

  // After a reload, reads on to the row that was on the screen, or to about where it was, and scrolls there.
  async #returnToPlace() {
    const { id, index = 0, top = 0 } = this.#view.wantedPlace ?? {};
    if (id === undefined) return;

    /** @type {Row[]} */
    const rows = this.#presentRows();
    let next = this.#next ?? null;
    const wanted = () => rows.findIndex((row) => row.id === id);
    // The rows below it must fill the screen.
    const rowsNeeded = () => (wanted() < 0 ? index + POLLED_ROWS_MAX : wanted() + SCREEN_ROWS_MAX);
    for (let pages = 1; next !== null && rows.length < rowsNeeded() && pages < CATCH_UP_PAGES_MAX; pages++) {
      const page = await this.#source.read(next);
      rows.push(...page.rows);
      next = page.next;
    }
    this.#view.wantedPlace = undefined;
    this.#show(rows, next);

    const row = this.#rows.find((shown) => shown.id === id) ?? this.#rows[index] ?? this.#rows.at(-1);
    // The user may have scrolled meanwhile.
    if (row?.node.isConnected && scrollY === 0) scrollBy(0, row.node.getBoundingClientRect().top - top);
  }

  /** @param {() => Promise<void>} task */
  async #exclusively(task) {
    this.#isReading = true;
    this.#observer.disconnect();
    try {
      await task();
      setContent(this.#note, this.#next === null && this.#source.end?.(!this.#rows.length));
      // The observer says at once whether the button is still near.
      this.#observer.observe(this.#button);
    } catch (error) {
      const refused = toApiError(error);
      if (refused.why === 'gone' || refused.why === 'forbidden') this.#show([], null);
      this.#note.replaceChildren(errorParagraph(refused));
    }
    this.#isReading = false;
    if (this.#isCatchUpDue) this.refresh();
  }

  // The page takes a tile out as soon as it has deleted or moved its file.
  #presentRows() {
    return this.#rows.filter(({ node }) => node.parentNode);
  }

  /** @param {number} rowsMax */
  async #catchUp(rowsMax) {
    const known = this.#presentRows();
    const { rows, next } = await this.#readAgain(known, rowsMax);
    // Its scroll position could not be kept. It catches up when it is shown again.
    if (!this.root.isConnected) return;
    const removed = new Set(known.filter(({ node }) => !node.parentNode).map(({ id }) => id));
    this.#show(withPinned(rows.filter(({ id }) => !removed.has(id)), this.#presentRows()), next);
  }

  /** @param {ShownRow[]} known @param {number} rowsMax @returns {Promise<ListPage>} */
  async #readAgain(known, rowsMax) {
    const positions = new Map(known.map(({ id }, position) => [id, position]));
    /** @type {Row[]} */
    const rows = [];
    /** @type {Next | undefined} */
    let next;
    for (let pages = 1; ; pages++) {
      const page = await this.#source.read(next);
      rows.push(...page.rows);
      next = page.next;
      if (next === null || pages === CATCH_UP_PAGES_MAX || !this.root.isConnected) return { rows, next };
      const hasPlaceToKeep = known.length > 0 && (scrollY > 0 || this.#body.querySelector(PINNED));
      if (!hasPlaceToKeep && rows.length >= Math.min(known.length, POLLED_ROWS_MAX)) return { rows, next };
      if (this.#next && this.#source.hasReached(next, this.#next)) return { rows, next };
      const checked = (positions.get(rows.at(-1)?.id ?? '') ?? -1) + 1;
      if (checked >= rowsMax) return { rows: [...rows, ...known.slice(checked)], next: this.#next ?? null };
    }
  }

  /** @param {Row[]} rows @param {Next} next */
  #show(rows, next) {
    const known = new Map(this.#presentRows().map((row) => [row.id, row]));
    /** @type {Map<string, ShownRow>} */
    const shown = new Map();
    for (const row of rows) {
      const old = known.get(row.id);
      if (!shown.has(row.id)) shown.set(row.id, { ...row, node: old?.version === row.version ? old.node : row.render() });
    }
    const staying = [...known.values()].filter(({ id, node }) => shown.get(id)?.node === node);
    const anchor = scrollY > 0 ? staying.find(({ node }) => node.getBoundingClientRect().bottom > 0)?.node : undefined;
    const anchorTop = anchor?.getBoundingClientRect().top ?? 0;
    const focused = this.#rows.find(({ node }) => node.contains(document.activeElement));

    this.#rows = [...shown.values()];
    this.#next = next;
    this.#button.hidden = next === null;
    this.#arrange();

    // Safari has no scroll anchoring of its own.
    const shift = anchor ? anchor.getBoundingClientRect().top - anchorTop : 0;
    if (shift) scrollBy(0, shift);
    if (focused && document.activeElement === document.body) focusRow(shown.get(focused.id)?.node);
    this.#revealReached();
    this.#view.reached = undefined;
  }

  // A new group begins wherever the rows' group changes.
  #arrange() {
    /** @type {{ group: Group, nodes: HTMLElement[] }[]} */
    const runs = [];
    for (const { group, node } of this.#rows) {
      if (runs.at(-1)?.group.id !== group.id) runs.push({ group, nodes: [] });
      runs.at(-1)?.nodes.push(node);
    }
    const known = this.#groups;
    const repeats = new Map();
    this.#groups = new Map();
    for (const { group, nodes } of runs) {
      repeats.set(group.id, (repeats.get(group.id) ?? 0) + 1);
      const id = `${repeats.get(group.id)} ${group.id}`;
      const elements = known.get(id) ?? group.render();
      setChildren(elements[elements.length - 1], nodes);
      this.#groups.set(id, elements);
    }
    setChildren(this.#body, [...this.#groups.values()].flat());
  }

  #revealReached() {
    const item = this.#view.reached && itemOf(this.#body, this.#view.reached);
    if (!item) return;
    this.#view.reached = undefined;
    item.classList.add('reached');
    item.scrollIntoView({ block: 'nearest' });
    focusRow(item);
  }
}

/** @param {Element | undefined} row */
function focusRow(row) {
  const control = row?.querySelector('a, button');
  if (control instanceof HTMLElement) control.focus({ preventScroll: true });
}

// `rows`, with the pinned ones of `known` in their old versions and places.
/** @param {Row[]} rows @param {ShownRow[]} known */
function withPinned(rows, known) {
  const versions = new Map(rows.map(({ id, version }) => [id, version]));
  const isCurrent = (/** @type {Row} */ { id, version }) => versions.get(id) === version;
  let merged = rows;
  /** @type {string | undefined} */
  let successor;
  for (const row of [...known].reverse()) {
    if (!isCurrent(row)) {
      if (!row.node.querySelector(PINNED)) continue;
      merged = merged.filter(({ id }) => id !== row.id);
      merged.splice(successor === undefined ? merged.length : merged.findIndex(({ id }) => id === successor), 0, row);
    }
    successor = row.id;
  }
  return merged;
}
