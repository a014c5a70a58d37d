// The files and folders in a folder by name.

import { read } from './calls.js';
import { el, endless, name, parent, toFolder } from './dom.js';
import { item } from './items.js';
import { listTools } from './select.js';

// `note`: what is said of this folder, if anything.
/** @param {View} view @param {string} folder @param {string | null} order @param {Node | string} note */
export function folder(view, folder, order, note = '') {
  const isUp = order === 'up';
  const list = el('ul', { class: 'grid', role: 'list' });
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
  view.root.append(above || '', el('h1', { tabindex: '-1' }, name(title)), note, ...tools, list);
  view.entitle(title);
  /** @type {Next | undefined} */
  let from;

  view.root.append(
    endless(async () => {
      const found = await read('/-/folder', { in: folder, order: isUp ? 'up' : 'down', from });
      const hasFiles = found.entries.some((entry) => 'key' in entry);
      // Folders alone are looked for by name.
      if (from === undefined && found.next === null && folder && !isUp && !hasFiles) found.entries.reverse();
      if (from === undefined && found.next === null && !found.entries.length)
        list.after(el('p', {}, 'There is nothing in here.'));
      list.append(...found.entries.map((entry) => item(entry)));
      from = found.next;
      return from !== null;
    }, 'More'),
  );
}
