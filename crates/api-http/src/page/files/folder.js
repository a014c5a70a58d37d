// The files and folders in a folder by name.

import { read } from './calls.js';
import { el, name, parent, toFolder } from './dom.js';
import { entryRow } from './items.js';
import { ascending, descending, grid, PagedList } from './list.js';
import { listTools } from './select.js';

// `note`: what is said of this folder, if anything.
/** @param {View} view @param {string} folder @param {string | null} order @param {Node | string} note */
export function folder(view, folder, order, note = '') {
  const isUp = order === 'up';
  const list = new PagedList(view, {
    moreLabel: 'More',
    async read(from) {
      const { entries, next } = await read('/-/folder', { in: folder, order: isUp ? 'up' : 'down', from });
      const hasFiles = entries.some((entry) => 'key' in entry);
      // Folders alone are looked for by name.
      if (from === undefined && next === null && folder && !isUp && !hasFiles) entries.reverse();
      return { rows: entries.map((entry) => entryRow(entry, grid())), next };
    },
    hasReached: isUp ? ascending : descending,
    end: (isEmpty) => isEmpty && el('p', {}, 'There is nothing in here.'),
  });
  const title = folder.replace(/\/$/, '') || 'Folders';
  const above =
    folder &&
    el(
      'p',
      { class: 'above' },
      el('a', { href: toFolder(parent(folder)) }, name(parent(folder).replace(/\/$/, '') || 'Folders')),
    );
  const turn = el(
    'p',
    {},
    el(
      'a',
      { href: toFolder(folder, { order: isUp ? 'down' : 'up' }) },
      isUp ? 'Sort Z to A' : 'Sort A to Z',
    ),
  );
  const tools = folder ? [turn, listTools(view, folder)] : [];
  view.root.append(above || '', el('h1', { tabindex: '-1' }, name(title)), note, ...tools, list.root);
  view.entitle(title);
  view.refresh = (isReturn) => list.refresh(isReturn);
}
