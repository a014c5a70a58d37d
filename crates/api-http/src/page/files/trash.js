// The view of the trash, and Undo after a deletion.

import { call, emit, read, refusal } from './calls.js';
import { announce, el, endless, find, lastPart, name, parent, size, toFile } from './dom.js';
import { age, full } from './times.js';

const bar = find(HTMLElement, '#undo');

// `bucket`: empty for all.
/** @param {View} view @param {string} bucket */
export function trash(view, bucket) {
  const list = el('ul', { role: 'list', 'aria-label': 'Trash' });
  const end = el('p', { class: 'waiting' }, 'Looking for deleted files');
  bar.hidden = true;
  view.root.classList.add('trash');
  view.root.append(el('h1', { tabindex: '-1' }, 'Trash', bucket && [' of ', name(bucket)]), list, end);
  view.entitle('Trash');
  /** @type {Next | undefined} */
  let before;

  async function more() {
    end.hidden = false;
    const found = await read('/-/trash', { bucket, before }).finally(() => {
      end.hidden = true;
    });
    list.append(...found.entries.map(row));
    before = found.next;
    if (before !== null) return true;
    const note = el('p', { class: 'note' }, list.children.length ? 'There is nothing older.' : 'The trash is empty.');
    end.replaceWith(note);
    const trashes = await read('/-/trashes', {});
    if (!trashes.some((other) => other.keep_s && (!bucket || other.name === bucket))) {
      note.append(' The trash is off. Turn it on with ', el('code', {}, 'rusty-kv bucket set NAME --trash 7d'), '.');
    }
    return false;
  }
  view.root.append(endless(more, 'More'));
}

/** @param {TrashEntry} entry */
function row(entry) {
  const date = entry.deleted_ms === null ? null : new Date(entry.deleted_ms);
  const when = date ? el('time', { datetime: date.toISOString(), title: full(date) }, age(date)) : 'time unknown';
  const result = el('p', { tabindex: '-1' });
  return el(
    'li',
    { 'data-trashed': entry.key },
    el(
      'div',
      {},
      el('strong', {}, name(lastPart(entry.key))),
      el('small', {}, name(parent(entry.key))),
      el('small', {}, size(entry.size), ' · ', when, ' · by ', name(entry.by)),
      result,
    ),
    entry.may_restore && restoreButton('Restore', entry, result, () => result.focus()),
  );
}

// `id`: of the file's entry in the trash.
/** @param {string} key @param {string | null | undefined} id @param {Go} go */
export function offerUndo(key, id, go) {
  bar.hidden = !id;
  announce(id ? 'Moved to the trash. Undo is above the heading.' : 'Deleted.');
  if (!id) return;
  const result = el('p', {}, name(lastPart(key)), ' is in the trash.');
  /** @param {string} restored */
  const show = (restored) => go(toFile(restored), { isBeside: location.search.startsWith('?file') });
  const close = () => {
    bar.hidden = true;
  };
  bar.replaceChildren(
    result,
    restoreButton('Undo', { bucket: key.split('/')[0], id, key }, result, show),
    el('button', { type: 'button', onclick: close }, 'Close'),
  );
}

// Writes the outcome into `result`. `done` gets the key that has the file now.
/** @type {(label: string, entry: Pick<TrashEntry, 'bucket' | 'id' | 'key'>, result: HTMLElement,
 *   done: (key: string) => void) => HTMLElement} */
function restoreButton(label, { bucket, id, key: own }, result, done) {
  async function restore() {
    if (button.hasAttribute('aria-busy')) return;
    button.setAttribute('aria-busy', 'true');
    try {
      const { key } = await call('POST', '/-/restore', { bucket, id });
      const link = el('a', { href: toFile(key) }, name(lastPart(key)));
      result.replaceChildren('Restored as ', link, key === own ? '.' : ', because its name is taken.');
      button.remove();
      emit('restored');
      done(key);
    } catch (error) {
      result.replaceChildren(el('span', { class: 'problem' }, `Not restored: ${refusal(error).message}.`));
    }
    button.removeAttribute('aria-busy');
    announce(result.textContent ?? '');
  }
  const button = el('button', { type: 'button', onclick: restore }, label);
  return button;
}
