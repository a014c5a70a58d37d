// The days of a camera or an album.

import { call, readWithRetry } from './api.js';
import { albumTitle, bdi, counted, el, folderUrl, setContent, withLiveText } from './dom.js';
import { folderView } from './folder.js';
import { captureLabel, entryRow, icon, thumbnail } from './items.js';
import { descending, grid, PagedList } from './list.js';
import { listTools } from './select.js';
import { dayName, dayOfFile, dayTitle, endOfHour, fullDay, hourOfFile, month, weekday, zoneQuery } from './times.js';

const INDEXING = 'The pictures are being indexed after an upgrade. Until then, they are listed by name.';
const MORE_FOLDERS = 'There are more folders under “All files by name”.';
/** @param {string} folder */
const title = (folder) => folder.replace(/\/$/, '');
/** @param {string} path */
const breakableAtSlashes = (path) => path.split('/').flatMap((name, index) => (index ? ['/', el('wbr'), name] : [name]));

// Where the new pictures of a camera with a wrong clock are listed.
/** @param {string} folder @param {Timed} clock */
export const toWrongTime = (folder, clock) =>
  folderUrl(folder, { day: dayOfFile(clock), until: clock.time && endOfHour(hourOfFile(clock)) });

/** @param {string} folder @param {Timed} [clock] */
export function clockNotice(folder, clock) {
  if (!clock) return '';
  const link = el('a', { href: toWrongTime(folder, clock) }, dayName(dayOfFile(clock)));
  return el('p', { class: 'notice' }, 'This camera’s clock is wrong. Its new pictures are under ', link, '.');
}

/** @param {Responses['/-/days']} firstPage */
const hasDays = ({ is_indexing, days, files, next }) => !is_indexing && (days.length + files.length > 0 || next !== null);

/** @param {View} view @param {string} folder */
export function daysView(view, folder) {
  const notice = el('div');
  const subfolders = el('div');
  const list = new PagedList(view, { moreLabel: 'Earlier days', read: readPage, hasReached: descending });
  view.root.replaceChildren(
    el('h1', { tabindex: '-1' }, el('bdi', {}, breakableAtSlashes(albumTitle(folder)))),
    listTools(view, folder, {}),
    notice,
    list.root,
    subfolders,
    el('p', {}, el('a', { href: folderUrl(folder, { order: 'up' }) }, 'All files by name')),
  );
  view.setTitle(albumTitle(folder));
  view.refresh = (isReturn) => list.refresh(isReturn);

  /** @param {Next} [before] */
  async function readPage(before) {
    const found = await readWithRetry('/-/days', { in: folder, before, ...zoneQuery() });
    if (before === undefined) {
      if (!hasDays(found) && !isSelecting(view)) listByNameUntilIndexed(view, folder, found.is_indexing);
      setContent(notice, clockNotice(folder, found.wrong_clock));
      const links = found.folders.map((other) => el('p', {}, el('a', { href: folderUrl(other) }, icon('folder'), bdi(title(other)))));
      setContent(subfolders, links, found.has_more_folders && el('p', { class: 'note' }, MORE_FOLDERS));
    }
    const files = found.files.map((file) => {
      const day = dayOfFile(file);
      const label = withLiveText(el('span'), () => dayTitle(day, fullDay));
      return entryRow(file, grid(dayName(day), { href: folderUrl(folder, { day }), label }), captureLabel);
    });
    return { rows: [...files, ...found.days.map((day) => dayRow(folder, day))], next: found.next };
  }
}

/** @param {string} folder @param {Day} summary @returns {Row} */
function dayRow(folder, { noon: cover, count }) {
  const day = dayOfFile(cover);
  const render = () => {
    const name = withLiveText(el('span'), () => dayTitle(day, weekday));
    const label = el('span', { class: 'label' }, name, count ? el('small', {}, counted(count, 'file')) : '');
    return el('li', {}, el('a', { href: folderUrl(folder, { day }) }, thumbnail(cover), label));
  };
  return { id: day, version: `${cover.revision} ${count}`, group: grid(dayName(day, month), { kind: 'days' }), render };
}

const isSelecting = (/** @type {View} */ view) => view.root.querySelector('.selection') !== null;

// Lists the folder by name, until it has days.
/** @param {View} view @param {string} folder @param {boolean} [isIndexing] */
function listByNameUntilIndexed(view, folder, isIndexing) {
  view.root.replaceChildren();
  folderView(view, folder, null, isIndexing ? el('p', { class: 'notice' }, INDEXING) : '');
  const refreshNames = view.refresh;
  view.refresh = async (isReturn) => {
    refreshNames?.(isReturn);
    const found = await call('GET', '/-/days', { in: folder, ...zoneQuery() }).catch(() => null);
    if (found && hasDays(found) && scrollY === 0 && !isSelecting(view)) daysView(view, folder);
  };
}
