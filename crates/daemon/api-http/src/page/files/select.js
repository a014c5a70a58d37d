// Downloads a day or an album, and acts on several files of a list.

import { chooseAlbum } from './album-dialog.js';
import { call, toApiError } from './api.js';
import { runChange } from './changes.js';
import { confirmDelete } from './dialogs.js';
import { buildUrl, counted, el, find, formatSize, setText } from './dom.js';
import { icon } from './items.js';
import { placeReports } from './reports.js';
import { deleteStep, keepStep, moveStep } from './steps.js';
import { formatDuration, zoneQuery } from './times.js';

// The names of selected files travel in the URL, and a request's head has at most 32 KiB.
const URL_MAX_BYTES = 24_000;

/** @param {number} count */
const fileCount = (count) => counted(count, 'file');

// Starts the download of an archive, and returns what to say about it.
/** @param {string} folder @param {Query} query @param {FileVersion[]} chosen */
async function download(folder, query, chosen = []) {
  const name = chosen.map(({ key }) => key.slice(folder.length));
  const revisions = chosen.map(({ revision }) => revision).join('.') || undefined;
  const all = { in: folder, ...zoneQuery(), ...query, name, revisions };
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

  /** @param {Element} link @returns {FileVersion} */
  const fileOf = ({ parentElement: item }) => ({ key: item?.dataset.key ?? '', revision: Number(item?.dataset.revision) });

  const showCount = () => setText(status, `${fileCount(checked().length)} selected`);

  // `act` may return what to say. `needs`: the right without which the button is hidden.
  /** @param {string} label @param {(chosen: FileVersion[]) => Promise<string | void>} act @param {string} [needs] */
  function action(label, act, needs) {
    async function onclick() {
      const chosen = checked().map(fileOf);
      if (isBusy) return;
      isBusy = true;
      buttons.setAttribute('aria-busy', 'true');
      const result = chosen.length
        ? await act(chosen).catch((error) => `Not done: ${toApiError(error).message}.`)
        : 'Select some files first.';
      if (result) status.textContent = result;
      else showCount();
      buttons.removeAttribute('aria-busy');
      isBusy = false;
    }
    return el('button', { type: 'button', class: label === 'Delete' && 'danger', 'data-needs': needs, onclick }, label);
  }

  // "Done" stops it after the present file.
  /** @param {Change['verb']} verb @param {Step[]} steps */
  async function change(verb, steps) {
    await runChange({ verb, steps, isStopped: () => isOver, onUndone: end });
  }

  /** @param {FileVersion[]} chosen */
  async function move(chosen) {
    const button = el('button', { value: 'yes', class: 'main' }, 'Move');
    const album = await chooseAlbum(bar, `Move ${fileCount(chosen.length)}`, button, { id: 'move', excluded: folder });
    if (album) await change('Moved', chosen.map((file) => moveStep(file, album)));
  }

  /** @param {FileVersion[]} chosen */
  async function remove(chosen) {
    const trashes = await call('GET', '/-/trashes');
    const trash_s = trashes.find(({ name }) => folder.startsWith(`${name}/`))?.keep_s;
    const consequence = trash_s
      ? `Deleted files stay in the trash for up to ${formatDuration(trash_s, { isExact: true })}.`
      : 'Deleted files cannot be brought back.';
    if (!(await confirmDelete(bar, `Delete ${fileCount(chosen.length)}?`, null, consequence))) return;
    await change('Deleted', chosen.map((file) => deleteStep(file, Boolean(trash_s))));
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
    showCount();
  }
  /** @param {Event} event */
  function toggle(event) {
    const link = event.target instanceof Element && event.target.closest('[role=checkbox]');
    if (!link || (event instanceof KeyboardEvent && event.key !== ' ')) return;
    event.preventDefault();
    check([link], link.getAttribute('aria-checked') === 'false');
  }
  function end() {
    if (isOver) return;
    isOver = true;
    added.disconnect();
    root.removeEventListener('click', toggle);
    root.removeEventListener('keydown', toggle);
    for (const link of links()) for (const name of ['role', 'aria-checked']) link.removeAttribute(name);
    bar.remove();
    placeReports();
    view.keys = keys;
    opener.hidden = false;
    opener.focus({ preventScroll: true });
  }

  const all = () => check(links(), checked().length < links().length);
  const buttons = el(
    'div',
    { class: 'actions' },
    action('Download', (chosen) => download(folder, {}, chosen)),
    !folder.startsWith('kept/') && action('Keep', (chosen) => change('Kept', chosen.map(keepStep)), 'keep'),
    action('Move', move, 'change'),
    action('Delete', remove, 'change'),
  );
  const bar = el(
    'div',
    { class: 'selection', role: 'group', 'aria-label': 'Selected files' },
    el('div', {}, status, el('button', { type: 'button', onclick: all }, 'All shown'), el('button', { type: 'button', onclick: end }, 'Done')),
    buttons,
  );
  const added = new MutationObserver(update);
  added.observe(root, { childList: true, subtree: true });
  root.addEventListener('click', toggle);
  root.addEventListener('keydown', toggle);
  // Before the files, so that the keyboard reaches it without passing a list that keeps growing.
  opener.parentElement?.after(bar);
  placeReports();
  opener.hidden = true;
  view.keys = { ...keys, Escape: end };
  update();
  check([], false);
  find(HTMLElement, '[role=checkbox]', root).focus({ preventScroll: true });
}
