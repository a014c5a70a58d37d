// The days of a camera or an album.

import { read } from './calls.js';
import { el, endless, lastPart, name, toFolder } from './dom.js';
import { folder as byName } from './folder.js';
import { icon, item, taken, thumbnail } from './items.js';
import { listTools } from './select.js';
import { ahead, dayName, dayOfFile, dayTitle, endOfHour, fullDay, hourOfFile, month, weekday } from './times.js';

const INDEXING = 'The pictures are being indexed after an upgrade. Until then, they are listed by name.';
const MORE_FOLDERS = 'There are more folders under “All files by name”.';
/** @param {string} folder */
const title = (folder) => folder.replace(/\/$/, '');

// Where the new pictures of a camera with a wrong clock are listed.
/** @param {string} folder @param {Timed} clock */
export const toWrongTime = (folder, clock) =>
  toFolder(folder, { day: dayOfFile(clock), until: clock.time && endOfHour(hourOfFile(clock)) });

/** @param {string} folder @param {Timed} [clock] */
export function clockNotice(folder, clock) {
  if (!clock) return '';
  const link = el('a', { href: toWrongTime(folder, clock) }, dayName(dayOfFile(clock)));
  return el('p', { class: 'notice' }, 'This camera’s clock is wrong. Its new pictures are under ', link, '.');
}

// Adds items under headings: a new one begins wherever the heading changes.
/** @type {(root: Element, kind?: string) => (heading: string, item: Node, href?: string) => void} */
export function headed(root, kind = '') {
  /** @type {{ heading: string, list: Element } | null} */
  let last = null;
  return (heading, item, href) => {
    if (last?.heading !== heading) {
      last = { heading, list: el('ul', { class: `grid ${kind}`, role: 'list', 'aria-label': heading }) };
      root.append(el('h2', {}, href ? el('a', { href }, heading) : heading), last.list);
    }
    last.list.append(item);
  };
}

/** @param {View} view @param {string} folder */
export function days(view, folder) {
  const body = el('div');
  const below = el('div');
  view.root.append(el('h1', { tabindex: '-1' }, name(lastPart(folder))), listTools(view, folder, {}), body, below);
  view.entitle(lastPart(folder));
  // The node divides days by today's UTC offset. If it was another one then, a day of the node spans two here.
  /** @type {Set<string>} */
  const shown = new Set();
  const [addDay, addFew] = [headed(body, 'days'), headed(body)];
  /** @type {Next | undefined} */
  let next;

  /** @param {Day} day */
  function add({ first, noon, last, others = [] }) {
    const covers = [noon, last, first, ...others];
    for (const day of covers.map(dayOfFile).sort().reverse()) {
      if (shown.has(day)) continue;
      shown.add(day);
      const cover = covers.find((file) => dayOfFile(file) === day) ?? noon;
      const label = el('span', { class: 'label' }, dayTitle(day, weekday));
      addDay(dayName(day, month), el('li', {}, el('a', { href: toFolder(folder, { day }) }, thumbnail(cover), label)));
    }
  }

  async function more() {
    const found = await read('/-/days', { in: folder, before: next, ahead: ahead() });
    const isEmpty = next === undefined && !found.days.length && !found.files.length && found.next === null;
    if (found.is_indexing || isEmpty) {
      view.root.replaceChildren();
      byName(view, folder, null, found.is_indexing ? el('p', { class: 'notice' }, INDEXING) : '');
      return false;
    }
    if (next === undefined) body.append(clockNotice(folder, found.wrong_clock));
    for (const file of found.files) {
      const day = dayOfFile(file);
      addFew(dayTitle(day, fullDay), item(file, taken(file)), toFolder(folder, { day }));
    }
    found.days.forEach(add);
    next = found.next;
    below.append(
      ...found.folders.map((other) =>
        el('p', {}, el('a', { href: toFolder(other) }, icon('folder'), name(title(other)))),
      ),
      found.has_more_folders ? el('p', { class: 'note' }, MORE_FOLDERS) : '',
    );
    return next !== null;
  }
  const button = endless(more, 'Earlier days');
  view.root.append(
    button,
    el('p', {}, el('a', { href: toFolder(folder, { order: 'up' }) }, 'All files by name')),
  );
}
