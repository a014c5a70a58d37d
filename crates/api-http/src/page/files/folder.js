// The files and folders in a folder by name.

import { readWithRetry } from './api.js';
import { bdi, el, folderUrl, parentFolder } from './dom.js';
import { entryRow } from './items.js';
import { ascending, descending, grid, PagedList } from './list.js';
import { listTools } from './select.js';

// `note`: what is said of this folder, if anything.
/** @param {View} view @param {string} folder @param {string | null} order @param {Node | string} note */
export function folderView(view, folder, order, note = '') {
  const isAscending = order === 'up';
  const list = new PagedList(view, {
    moreLabel: 'More',
    async read(from) {
      const { entries, next } = await readWithRetry('/-/folder', { in: folder, order: isAscending ? 'up' : 'down', from });
      const hasFiles = entries.some((entry) => 'key' in entry);
      // Folders alone are looked for by name.
      if (from === undefined && next === null && folder && !isAscending && !hasFiles) entries.reverse();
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
  const sortLink = el(
    'p',
    {},
    el(
      'a',
      { href: folderUrl(folder, { order: isAscending ? 'down' : 'up' }) },
      isAscending ? 'Sort Z to A' : 'Sort A to Z',
    ),
  );
  const tools = folder ? [sortLink, listTools(view, folder)] : [];
  view.root.append(parentLink || '', el('h1', { tabindex: '-1' }, bdi(title)), note, ...tools, list.root);
  view.setTitle(title);
  view.refresh = (isReturn) => list.refresh(isReturn);
}
