// Downloads a day or an album, and acts on several files of a list.

import { call, emit, toApiError } from './api.js';
import { cluster } from './status-line.js';
import { dismissButton, showDialog } from './dialogs.js';
import { announce, buildUrl, counted, el, find, formatSize } from './dom.js';
import { icon } from './items.js';
import { lastAlbumIndex, loadAlbums } from './albums.js';
import { formatDuration, utcOffsetMinutes } from './times.js';
import { albumRoot } from './upload.js';

// The names of selected files travel in the URL, and a request's head has at most 32 KiB.
const URL_MAX_BYTES = 24_000;

/** @typedef {{ key: string, revision: string }} Selected */

/** @param {number} count */
const fileCount = (count) => counted(count, 'file');

// Starts the download of an archive, and returns what to say about it.
/** @param {string} folder @param {Query} query @param {Selected[]} chosen */
async function download(folder, query, chosen = []) {
  const name = chosen.map(({ key }) => key.slice(folder.length));
  const revisions = chosen.map(({ revision }) => revision).join('.') || undefined;
  const all = { in: folder, ahead: utcOffsetMinutes(), ...query, name, revisions };
  const href = buildUrl('/-/download', all);
  if (href.length > URL_MAX_BYTES) return 'Not downloaded: select fewer files, or download the whole day or album.';
  try {
    // Browsers do not show why a download was refused.
    const found = await call('GET', '/-/download-size', all);
    el('a', { href, download: true }).click();
    return `Downloading ${fileCount(found.files)}, ${formatSize(found.bytes)}.`;
  } catch (error) {
    return `Not downloaded: ${toApiError(error).message}.`;
  }
}

// The buttons above a list of files in `folder`. `whole`: what "Download" gets, if the view has that button.
/** @param {View} view @param {string} folder @param {Query} [whole] */
export function listTools(view, folder, whole) {
  const status = el('p', { role: 'status' });
  /** @param {Query} query */
  const downloadAll = async (query) => {
    status.textContent = await download(folder, query);
  };
  const select = el('button', { type: 'button', class: 'select', onclick: () => startSelection(view, folder, select) }, 'Select');
  return el(
    'div',
    { class: 'list-tools' },
    whole &&
      el(
        'button',
        { type: 'button', 'aria-label': 'Download', onclick: () => downloadAll(whole) },
        icon('download'),
        el('span', {}, 'Download'),
      ),
    select,
    status,
  );
}

// Turns the files of a view into checkboxes, until "Done" is pressed.
/** @param {View} view @param {string} folder @param {HTMLButtonElement} opener */
function startSelection(view, folder, opener) {
  const { root, keys } = view;
  const links = (state = '') => [...root.querySelectorAll(`[data-key] > a${state}`)];
  const checked = () => links('[aria-checked=true]');
  const status = el('p', { role: 'status' });
  let isBusy = false;
  let isOver = false;

  /** @param {Element} link @returns {Selected} */
  const fileOf = ({ parentElement: item }) => ({ key: item?.dataset.key ?? '', revision: item?.dataset.revision ?? '' });

  /** @param {string} key */
  function drop(key) {
    links().find((link) => fileOf(link).key === key)?.parentElement?.remove();
    emit('removed', key);
  }

  /** @param {string} label @param {(chosen: Selected[]) => Promise<string | undefined>} act */
  function action(label, act) {
    async function onclick() {
      const chosen = checked().map(fileOf);
      if (isBusy) return;
      isBusy = true;
      bar.setAttribute('aria-busy', 'true');
      const result = chosen.length
        ? await act(chosen).catch((error) => `Not done: ${toApiError(error).message}.`)
        : 'Select some files first.';
      if (result) status.textContent = result;
      bar.removeAttribute('aria-busy');
      isBusy = false;
    }
    return el('button', { type: 'button', class: label === 'Delete' && 'danger', onclick }, label);
  }

  // Stops at the first failure that is not about one file, and when "Done" is pressed.
  /** @type {(chosen: Selected[], verb: string, change: (file: Selected) => Promise<unknown>) => Promise<string>} */
  async function applyToEach(chosen, verb, change) {
    let done = 0;
    let reason = '';
    for (const file of chosen) {
      if (isOver) break;
      status.textContent = `${verb} ${done} of ${fileCount(chosen.length)}…`;
      try {
        await change(file);
        done++;
      } catch (error) {
        const { why, message } = toApiError(error);
        reason = message;
        if (why === 'gone') drop(file.key);
        if (why !== 'gone' && why !== 'changed') break;
      }
    }
    return `${verb} ${done < chosen.length ? `${done} of ` : ''}${fileCount(chosen.length)}${reason && `: ${reason}`}.`;
  }

  /** @param {Selected[]} chosen */
  async function move(chosen) {
    const to = await chooseAlbum(chosen.length, folder);
    if (!to) return undefined;
    return applyToEach(chosen, 'Moved', async (file) => {
      const { key } = await call('POST', '/-/move', { ...file, to });
      if (key !== file.key) drop(file.key);
    });
  }

  /** @param {Selected[]} chosen */
  async function remove(chosen) {
    const trashes = await call('GET', '/-/trashes');
    const trash_s = trashes.find(({ name }) => folder.startsWith(`${name}/`))?.keep_s;
    const consequence = trash_s
      ? `Deleted files stay in the trash for up to ${formatDuration(trash_s, { isExact: true })}.`
      : 'Deleted files cannot be brought back.';
    const buttons = [el('button', { value: 'yes', class: 'danger' }, 'Delete'), dismissButton('Cancel', true)];
    if (!(await showDialog(`Delete ${fileCount(chosen.length)}?`, [el('p', {}, consequence)], buttons))) return undefined;
    /** @type {string[]} */
    const ids = [];
    const result = await applyToEach(chosen, 'Deleted', async (file) => {
      const deleted = await call('POST', trash_s ? '/-/move-to-trash' : '/-/delete', file);
      if (deleted?.id) ids.push(deleted.id);
      drop(file.key);
    });
    undo.hidden = !ids.length;
    undo.onclick = () => restore(ids);
    return result;
  }

  // After a failure, the button continues with the remaining files.
  /** @param {string[]} ids */
  async function restore(ids) {
    if (isBusy) return;
    isBusy = true;
    try {
      for (; ids.length; ids.shift()) {
        status.textContent = `Restoring ${fileCount(ids.length)}…`;
        await call('POST', '/-/restore', { bucket: folder.split('/')[0], id: ids[0] });
      }
      announce('Restored.');
      end();
      view.refresh?.(true);
    } catch (error) {
      status.textContent = `${fileCount(ids.length)} not restored: ${toApiError(error).message}. See Trash.`;
    }
    isBusy = false;
  }

  function update() {
    for (const link of links(':not([role])')) {
      link.setAttribute('role', 'checkbox');
      link.setAttribute('aria-checked', 'false');
    }
  }
  /** @param {Element[]} some @param {boolean} isChecked */
  function check(some, isChecked) {
    if (isBusy) return;
    for (const link of some) link.setAttribute('aria-checked', String(isChecked));
    status.textContent = `${fileCount(checked().length)} selected`;
  }
  /** @param {Event} event */
  function toggle(event) {
    const link = event.target instanceof Element && event.target.closest('[role=checkbox]');
    if (!link || (event instanceof KeyboardEvent && event.key !== ' ')) return;
    event.preventDefault();
    check([link], link.getAttribute('aria-checked') === 'false');
  }
  function end() {
    isOver = true;
    added.disconnect();
    root.removeEventListener('click', toggle);
    root.removeEventListener('keydown', toggle);
    for (const link of links()) for (const name of ['role', 'aria-checked']) link.removeAttribute(name);
    bar.remove();
    view.keys = keys;
    opener.hidden = false;
    opener.focus({ preventScroll: true });
  }

  const viewer = cluster?.viewer;
  const undo = el('button', { type: 'button', class: 'main', hidden: true }, 'Undo');
  const all = () => check(links(), checked().length < links().length);
  const bar = el(
    'div',
    { class: 'selection', role: 'group', 'aria-label': 'Selected files' },
    el(
      'div',
      {},
      status,
      undo,
      el('button', { type: 'button', onclick: all }, 'All shown'),
      el('button', { type: 'button', onclick: end }, 'Done'),
    ),
    el(
      'div',
      {},
      action('Download', (chosen) => download(folder, {}, chosen)),
      viewer?.may_keep &&
        !folder.startsWith('kept/') &&
        action('Keep', (chosen) => applyToEach(chosen, 'Kept', (file) => call('POST', '/-/keep', file))),
      viewer?.may_delete && [action('Move', move), action('Delete', remove)],
    ),
  );
  const added = new MutationObserver(update);
  added.observe(root, { childList: true, subtree: true });
  root.addEventListener('click', toggle);
  root.addEventListener('keydown', toggle);
  // Before the files, so that the keyboard reaches it without passing a list that keeps growing.
  opener.parentElement?.after(bar);
  opener.hidden = true;
  view.keys = { ...keys, Escape: end };
  update();
  check([], false);
  find(HTMLElement, '[role=checkbox]', root).focus({ preventScroll: true });
}

// Resolves to the folder of an album, or to nothing.
/** @param {number} count @param {string} from */
async function chooseAlbum(count, from) {
  await loadAlbums();
  const albums = lastAlbumIndex.albums.map(({ folder }) => folder).filter((folder) => folder !== from).sort();
  const options = albums.map((folder) => el('option', { value: folder }, folder.slice(0, -1)));
  const choice = el('select', { onchange: updateNote }, el('option', { value: '' }, 'New album'), options);
  const nameInput = el('input', { required: true, pattern: '.*[^\\s.\\/].*', maxlength: 200, autocomplete: 'off' });
  const named = el('label', {}, 'Name ', nameInput);
  const note = el('p', { class: 'note' });
  const album = () => choice.value || `${albumRoot()}${nameInput.value.trim().replace(/^\/+|\/+$/g, '')}/`;
  function updateNote() {
    nameInput.disabled = named.hidden = choice.value !== '';
    const bucket = lastAlbumIndex.deleting.find((folder) => album().startsWith(folder));
    note.textContent =
      (choice.value ? '' : `It becomes a folder in ${albumRoot()}. `) +
      (bucket ? `A rule of ${bucket} deletes old files. It will delete these too.` : '');
  }
  updateNote();
  const buttons = [el('button', { value: 'yes', class: 'main' }, 'Move'), dismissButton('Cancel')];
  const isAgreed = await showDialog(`Move ${fileCount(count)}`, [el('label', {}, 'Album ', choice), named, note], buttons);
  return isAgreed ? album() : undefined;
}
