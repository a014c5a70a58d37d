// The view of the trash, and Undo after a deletion.

import { call, readWithRetry, toApiError } from './api.js';
import { announce, baseName, bdi, el, fileUrl, find, formatSize, parentFolder, withLiveText } from './dom.js';
import { thumbnail } from './items.js';
import { PagedList } from './list.js';
import { restoreFolder, selectionBar } from './restore.js';
import { fullDateTime, timeAgo } from './times.js';

const bar = find(HTMLElement, '#undo');
/** @type {WeakMap<Element, Restorer>} */
const restorers = new WeakMap();

// `bucket`: empty for all.
/** @param {View} view @param {string} bucket */
export function trashView(view, bucket) {
  const list = new PagedList(view, {
    moreLabel: 'More',
    read: readPage,
    hasReached: (id, endId) => BigInt(id) <= BigInt(endId),
    end,
  });
  bar.hidden = true;
  view.root.classList.add('trash');
  const title = el('h1', { tabindex: '-1' }, 'Trash', bucket && [' of ', bdi(bucket)]);
  view.root.replaceChildren(title, selectionBar(list.root, restorers), list.root);
  view.setTitle('Trash');
  view.refresh = (isReturn) => list.refresh(isReturn);
  let isOff = false;

  /** @param {string} folder @param {string} warning */
  async function offerFolder(folder, warning) {
    if (!(await restoreFolder(folder, warning))) return;
    trashView(view, bucket);
    find(HTMLElement, 'h1', view.root).focus();
  }

  // The entries stay in the order of deletion, with a heading wherever the folder changes.
  /** @param {TrashEntry} entry @returns {Group} */
  function groupOf(entry) {
    const folder = parentFolder(entry.key);
    const warning = (entry.may_restore && entry.rules_warning) || '';
    function render() {
      const button = el('button', { type: 'button', onclick: () => offerFolder(folder, warning) }, 'Restore folder');
      return [
        el('div', { class: 'folder' }, el('h2', {}, bdi(folder.slice(0, -1))), entry.may_restore && button),
        el('p', { class: 'warning' }, warning),
        el('ul', { role: 'list', 'aria-label': folder }),
      ];
    }
    return { id: folder, render };
  }

  /** @param {Next} [before] */
  async function readPage(before) {
    const { entries, next } = await readWithRetry('/-/trash', { bucket, before });
    if (next === null) {
      const trashes = await readWithRetry('/-/trashes', {});
      isOff = !trashes.some((other) => other.keep_s && (!bucket || other.name === bucket));
    }
    return { rows: entries.map((entry) => ({ id: entry.id, version: 0, group: groupOf(entry), render: () => row(entry) })), next };
  }

  /** @param {boolean} isEmpty */
  function end(isEmpty) {
    const advice = [' The trash is off. Turn it on with ', el('code', {}, 'rusty-kv bucket set NAME --trash 7d'), '.'];
    return el('p', { class: 'note' }, isEmpty ? 'The trash is empty.' : 'There is nothing older.', isOff && advice);
  }
}

/** @param {TrashEntry} entry */
function row(entry) {
  const date = entry.deleted_ms === null ? null : new Date(entry.deleted_ms);
  const when = date
    ? withLiveText(el('time', { datetime: date.toISOString(), title: fullDateTime(date) }), () => timeAgo(date))
    : 'time unknown';
  const result = el('p', { tabindex: '-1' });
  const box = el('input', { type: 'checkbox', 'aria-label': `Select ${baseName(entry.key)}` });
  const { button, restore } = restoreButton('Restore', entry, result, () => {
    if (document.activeElement === button) result.focus();
    box.remove();
  });
  restorers.set(box, restore);
  return el(
    'li',
    { 'data-trashed': entry.key },
    el('label', {}, thumbnail(entry), entry.may_restore && box),
    el('strong', {}, bdi(baseName(entry.key))),
    el('small', {}, formatSize(entry.size), ' · ', when, ' · by ', bdi(entry.by)),
    result,
    entry.may_restore && button,
  );
}

// `id`: of the file's entry in the trash.
/** @param {string} key @param {string | null | undefined} id @param {Go} go */
export function offerUndo(key, id, go) {
  bar.hidden = !id;
  announce(id ? 'Moved to the trash. Undo is above the heading.' : 'Deleted.');
  if (!id) return;
  const result = el('p', {}, bdi(baseName(key)), ' is in the trash.');
  /** @param {string} restored */
  const show = (restored) => go(fileUrl(restored), { isBeside: location.search.startsWith('?file') });
  const close = () => {
    bar.hidden = true;
  };
  bar.replaceChildren(
    result,
    restoreButton('Undo', { bucket: key.split('/')[0], id, key }, result, show).button,
    el('button', { type: 'button', onclick: close }, 'Close'),
  );
}

// Writes the outcome into `result`. `done` gets the key that has the file now.
/** @type {(label: string, entry: Pick<TrashEntry, 'bucket' | 'id' | 'key'>, result: HTMLElement,
 *   done: (key: string) => void) => { button: HTMLElement, restore: Restorer }} */
function restoreButton(label, { bucket, id, key: own }, result, done) {
  async function restore() {
    button.setAttribute('aria-busy', 'true');
    // The list keeps the outcome, although the entry leaves the trash.
    result.dataset.pinned = '';
    try {
      const { key } = await call('POST', '/-/restore', { bucket, id });
      const link = el('a', { href: fileUrl(key) }, bdi(baseName(key)));
      result.replaceChildren('Restored as ', link, key === own ? '.' : ', because its name is taken.');
      done(key);
      button.remove();
      return null;
    } catch (error) {
      result.replaceChildren(el('span', { class: 'problem' }, `Not restored: ${toApiError(error).message}.`));
      return toApiError(error);
    } finally {
      button.removeAttribute('aria-busy');
    }
  }
  async function onclick() {
    if (button.hasAttribute('aria-busy')) return;
    await restore();
    announce(result.textContent ?? '');
  }
  const button = el('button', { type: 'button', onclick }, label);
  return { button, restore };
}
