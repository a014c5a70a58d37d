// The days of a camera or an album.

import { call, read } from './calls.js';
import { el, lastPart, name, setContent, toFolder, withLiveText } from './dom.js';
import { folder as byName } from './folder.js';
import { entryRow, icon, taken, thumbnail } from './items.js';
import { descending, grid, PagedList } from './list.js';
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

/** @param {Responses['/-/days']} firstPage */
const hasDays = ({ is_indexing, days, files, next }) => !is_indexing && (days.length + files.length > 0 || next !== null);

/** @param {View} view @param {string} folder */
export function days(view, folder) {
  const notice = el('div');
  const subfolders = el('div');
  const list = new PagedList(view, { moreLabel: 'Earlier days', read: readPage, hasReached: descending });
  view.root.replaceChildren(
    el('h1', { tabindex: '-1' }, name(lastPart(folder))),
    listTools(view, folder, {}),
    notice,
    list.root,
    subfolders,
    el('p', {}, el('a', { href: toFolder(folder, { order: 'up' }) }, 'All files by name')),
  );
  view.entitle(lastPart(folder));
  view.refresh = (isReturn) => list.refresh(isReturn);

  /** @param {Next} [before] */
  async function readPage(before) {
    const found = await read('/-/days', { in: folder, before, ahead: ahead() });
    if (before === undefined) {
      if (!hasDays(found) && !isInUse(view)) byNameForNow(view, folder, found.is_indexing);
      setContent(notice, clockNotice(folder, found.wrong_clock));
      const links = found.folders.map((other) => el('p', {}, el('a', { href: toFolder(other) }, icon('folder'), name(title(other)))));
      setContent(subfolders, links, found.has_more_folders && el('p', { class: 'note' }, MORE_FOLDERS));
    }
    const files = found.files.map((file) => {
      const day = dayOfFile(file);
      const label = withLiveText(el('span'), () => dayTitle(day, fullDay));
      return entryRow(file, grid(dayName(day), { href: toFolder(folder, { day }), label }), taken);
    });
    return { rows: [...files, ...found.days.flatMap((day) => dayRows(folder, day))], next: found.next };
  }
}

// The node divides days by today's UTC offset. If it was another one then, a day of the node spans two here.
/** @param {string} folder @param {Day} day @returns {Row[]} */
function dayRows(folder, { first, noon, last, others = [] }) {
  const covers = [noon, last, first, ...others];
  return [...new Set(covers.map(dayOfFile))].sort().reverse().map((day) => {
    const cover = covers.find((file) => dayOfFile(file) === day) ?? noon;
    const label = withLiveText(el('span', { class: 'label' }), () => dayTitle(day, weekday));
    const render = () => el('li', {}, el('a', { href: toFolder(folder, { day }) }, thumbnail(cover), label));
    return { id: day, version: cover.revision, group: grid(dayName(day, month), { kind: 'days' }), render };
  });
}

const isInUse = (/** @type {View} */ view) => view.root.querySelector('.selection') !== null;

// Lists the folder by name, until it has days.
/** @param {View} view @param {string} folder @param {boolean} [isIndexing] */
function byNameForNow(view, folder, isIndexing) {
  view.root.replaceChildren();
  byName(view, folder, null, isIndexing ? el('p', { class: 'notice' }, INDEXING) : '');
  const refreshNames = view.refresh;
  view.refresh = async (isReturn) => {
    refreshNames?.(isReturn);
    const found = await call('GET', '/-/days', { in: folder, ahead: ahead() }).catch(() => null);
    if (found && hasDays(found) && scrollY === 0 && !isInUse(view)) days(view, folder);
  };
}
