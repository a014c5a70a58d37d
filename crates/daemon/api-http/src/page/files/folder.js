// The files and folders in a folder by name.

import { readWithRetry } from './api.js';
import { baseName, bdi, el, folderUrl, parentFolder, setText } from './dom.js';
import { entryRow } from './items.js';
import { ascending, descending, grid, PagedList } from './list.js';
import { listTools } from './select.js';

const TOO_LARGE = 'This folder is too large to sort by the alphabet. Its names go by their characters’ codes: Z before a, 10 before 2.';

const collator = new Intl.Collator(undefined, { numeric: true });
const nameOf = (/** @type {Entry} */ entry) => baseName('key' in entry ? entry.key : entry.folder);

// `note`: what is said of this folder, if anything.
/** @param {View} view @param {string} folder @param {string | null} order @param {Node | string} note */
export function folderView(view, folder, order, note = '') {
  const isAscending = order === 'up';
  const sortLink = el('a');
  const tooLarge = el('p', { class: 'note', hidden: true }, TOO_LARGE);
  /** @param {boolean} isFromA */
  const offerOtherOrder = (isFromA) => {
    sortLink.href = folderUrl(folder, { order: isFromA ? 'down' : 'up' });
    setText(sortLink, isFromA ? 'Sort Z to A' : 'Sort A to Z');
  };
  offerOtherOrder(isAscending);

  const list = new PagedList(view, {
    moreLabel: 'More',
    async read(from) {
      // A poll does not make the node read a large folder again, only to find that it is too large.
      const whole = from === undefined && tooLarge.hidden ? 'yes' : undefined;
      const { entries, next } = await readWithRetry('/-/folder', { in: folder, order: isAscending ? 'up' : 'down', from, whole });
      if (from === undefined) tooLarge.hidden = next === null;
      const isWhole = Boolean(tooLarge.hidden);
      // Unless an order was chosen, files begin with the last name, and folders alone with the first.
      const isFromA = isAscending || (!order && isWhole && entries.every((entry) => 'folder' in entry));
      if (isWhole) entries.sort((a, b) => collator.compare(nameOf(a), nameOf(b)) * (isFromA ? 1 : -1));
      offerOtherOrder(isFromA);
      return { rows: entries.map((entry) => entryRow(entry, grid())), next };
    },
    hasReached: isAscending ? ascending : descending,
    end: (isEmpty) => isEmpty && el('p', {}, 'There is nothing in here.'),
  });
  const title = folder.replace(/\/$/, '') || 'Folders';
  const parentLink =
    folder &&
    el(
      'p',
      { class: 'above' },
      el('a', { href: folderUrl(parentFolder(folder)) }, bdi(parentFolder(folder).replace(/\/$/, '') || 'Folders')),
    );
  const tools = folder ? [el('p', {}, sortLink), tooLarge, listTools(view, folder)] : [];
  view.root.append(parentLink || '', el('h1', { tabindex: '-1' }, bdi(title)), note, ...tools, list.root);
  view.setTitle(title);
  view.refresh = (isReturn) => list.refresh(isReturn);
}
