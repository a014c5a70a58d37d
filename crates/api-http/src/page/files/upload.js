// Takes files from the picker or from a drop, and asks for their album.

import { events } from './calls.js';
import { cluster } from './cluster.js';
import { el, find, size } from './dom.js';
import { enqueue } from './queue.js';
import { known, survey } from './survey.js';

const FILES_MAX = 2_000;
const BUCKET = 'photos/';

const [pick, picker] = [find(HTMLElement, '#pick'), find(HTMLInputElement, '#files')];
const [choice, typed] = [find(HTMLSelectElement, '#album'), find(HTMLInputElement, '#album-name')];
const dialog = find(HTMLDialogElement, '#upload');
const form = find(HTMLFormElement, 'form', dialog);
/** @type {File[]} */
let files = [];

const mayUpload = () => cluster?.viewer.may_upload && !document.body.classList.contains('logged-out');
// Where new albums go: an access key with a prefix can store nowhere else.
export const base = () => (cluster?.viewer.prefix || BUCKET).replace(/\/?$/, '/');
const album = () => choice.value || `${base()}${typed.value.trim().replace(/^\/+|\/+$/g, '')}/`;

/** @param {File[]} chosen */
function ask(chosen, folders = 0) {
  if (!chosen.length && !folders) return;
  files = chosen;
  const bytes = files.reduce((sum, file) => sum + file.size, 0);
  const count = `${files.length} ${files.length === 1 ? 'file' : 'files'}`;
  find(HTMLElement, 'h2', dialog).textContent = `Upload ${count}, ${size(bytes)}`;
  const isTooMany = files.length > FILES_MAX;
  find(HTMLElement, '.problem', dialog).textContent = isTooMany
    ? `Choose at most ${FILES_MAX} files at a time.`
    : folders
      ? 'Folders are left out. Drop the files that are in them.'
      : '';
  find(HTMLButtonElement, '.main', form).disabled = isTooMany || !files.length;
  typed.value = '';
  offer(new URLSearchParams(location.search).get('folder') ?? '');
  if (!dialog.open) dialog.showModal();
  survey().then(
    () => offer(choice.value),
    () => {},
  );
}

// Lists the albums, with `wanted` among them unless it is no place for uploads.
/** @param {string} wanted */
function offer(wanted) {
  const others = ['kept/', ...known.cameras.map((camera) => camera.folder)];
  /** @param {string} folder */
  const isAlbum = (folder) =>
    folder.endsWith('/') &&
    folder.startsWith(cluster?.viewer.prefix ?? '') &&
    !others.some((other) => folder.startsWith(other));
  const albums = [...new Set([wanted, ...known.albums.map(({ folder }) => folder)])].filter(isAlbum).sort();
  choice.replaceChildren(
    el('option', { value: '' }, 'New album'),
    ...albums.map((folder) => el('option', { value: folder }, folder.slice(0, -1))),
  );
  choice.value = albums.includes(wanted) ? wanted : '';
  explain();
}

function explain() {
  typed.disabled = find(HTMLElement, 'label + label', form).hidden = choice.value !== '';
  const bucket = known.deleting.find((folder) => album().startsWith(folder));
  find(HTMLElement, '.note', dialog).textContent = choice.value ? '' : `It becomes a folder in ${base()}.`;
  find(HTMLElement, '.warning', dialog).textContent = bucket
    ? `A rule of ${bucket} deletes old files. It will delete these too.`
    : '';
}

choice.addEventListener('change', explain);
form.addEventListener('submit', ({ submitter }) => {
  if (submitter?.getAttribute('value') !== 'no') enqueue(files, album());
  files = [];
});
picker.addEventListener('change', () => {
  ask([...(picker.files ?? [])]);
  // So that the same files can be picked again.
  picker.value = '';
});
pick.addEventListener('click', () => picker.click());
events.addEventListener('state', () => {
  pick.hidden = !mayUpload();
});

// A picture that is dragged within the page counts as a file too.
let isOwnDrag = false;
addEventListener('dragstart', () => (isOwnDrag = true));
addEventListener('dragend', () => (isOwnDrag = false));
/** @param {DragEvent} event */
const isWelcome = (event) => !isOwnDrag && mayUpload() && event.dataTransfer?.types.includes('Files');
addEventListener('dragover', (event) => {
  if (!isWelcome(event)) return;
  event.preventDefault();
  document.body.classList.add('dropping');
});
addEventListener('dragleave', () => document.body.classList.remove('dropping'));
addEventListener('drop', (event) => {
  document.body.classList.remove('dropping');
  if (!isWelcome(event)) return;
  event.preventDefault();
  const items = [...(event.dataTransfer?.items ?? [])].filter((item) => item.kind === 'file');
  const plain = items.filter((item) => !item.webkitGetAsEntry()?.isDirectory);
  ask(
    plain.flatMap((item) => item.getAsFile() ?? []),
    items.length - plain.length,
  );
});
