// Takes files from the picker or from a drop, and asks for their album.

import { events } from './api.js';
import { cluster } from './status-line.js';
import { el, find, formatSize } from './dom.js';
import { enqueue } from './upload-queue.js';
import { lastAlbumIndex, loadAlbums } from './albums.js';

const FILES_MAX = 2_000;
const BUCKET = 'photos/';

const pick = find(HTMLElement, '#pick');
const picker = find(HTMLInputElement, '#files');
const albumSelect = find(HTMLSelectElement, '#album');
const nameInput = find(HTMLInputElement, '#album-name');
const dialog = find(HTMLDialogElement, '#upload');
const form = find(HTMLFormElement, 'form', dialog);
/** @type {File[]} */
let files = [];

const mayUpload = () => cluster?.viewer.may_upload && !document.body.classList.contains('logged-out');
// Where new albums go: an access key with a prefix can store nowhere else.
export const albumRoot = () => (cluster?.viewer.prefix || BUCKET).replace(/\/?$/, '/');
const album = () => albumSelect.value || `${albumRoot()}${nameInput.value.trim().replace(/^\/+|\/+$/g, '')}/`;

/** @param {File[]} chosen */
function showUploadDialog(chosen, folders = 0) {
  if (!chosen.length && !folders) return;
  files = chosen;
  const bytes = files.reduce((sum, file) => sum + file.size, 0);
  const count = `${files.length} ${files.length === 1 ? 'file' : 'files'}`;
  find(HTMLElement, 'h2', dialog).textContent = `Upload ${count}, ${formatSize(bytes)}`;
  const isTooMany = files.length > FILES_MAX;
  find(HTMLElement, '.problem', dialog).textContent = isTooMany
    ? `Choose at most ${FILES_MAX} files at a time.`
    : folders
      ? 'Folders are left out. Drop the files that are in them.'
      : '';
  find(HTMLButtonElement, '.main', form).disabled = isTooMany || !files.length;
  nameInput.value = '';
  listAlbums(new URLSearchParams(location.search).get('folder') ?? '');
  if (!dialog.open) dialog.showModal();
  loadAlbums().then(
    () => listAlbums(albumSelect.value),
    () => {},
  );
}

// Lists the albums, with `wanted` among them unless it is no place for uploads.
/** @param {string} wanted */
function listAlbums(wanted) {
  const others = ['kept/', ...lastAlbumIndex.cameras.map((camera) => camera.folder)];
  /** @param {string} folder */
  const isAlbum = (folder) =>
    folder.endsWith('/') &&
    folder.startsWith(cluster?.viewer.prefix ?? '') &&
    !others.some((other) => folder.startsWith(other));
  const albums = [...new Set([wanted, ...lastAlbumIndex.albums.map(({ folder }) => folder)])].filter(isAlbum).sort();
  albumSelect.replaceChildren(
    el('option', { value: '' }, 'New album'),
    ...albums.map((folder) => el('option', { value: folder }, folder.slice(0, -1))),
  );
  albumSelect.value = albums.includes(wanted) ? wanted : '';
  updateNotes();
}

function updateNotes() {
  nameInput.disabled = find(HTMLElement, 'label + label', form).hidden = albumSelect.value !== '';
  const bucket = lastAlbumIndex.deleting.find((folder) => album().startsWith(folder));
  find(HTMLElement, '.note', dialog).textContent = albumSelect.value ? '' : `It becomes a folder in ${albumRoot()}.`;
  find(HTMLElement, '.warning', dialog).textContent = bucket
    ? `A rule of ${bucket} deletes old files. It will delete these too.`
    : '';
}

albumSelect.addEventListener('change', updateNotes);
form.addEventListener('submit', ({ submitter }) => {
  if (submitter?.getAttribute('value') !== 'no') enqueue(files, album());
  files = [];
});
picker.addEventListener('change', () => {
  showUploadDialog([...(picker.files ?? [])]);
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
const acceptsDrop = (event) => !isOwnDrag && mayUpload() && event.dataTransfer?.types.includes('Files');
addEventListener('dragover', (event) => {
  if (!acceptsDrop(event)) return;
  event.preventDefault();
  document.body.classList.add('dropping');
});
addEventListener('dragleave', () => document.body.classList.remove('dropping'));
addEventListener('drop', (event) => {
  document.body.classList.remove('dropping');
  if (!acceptsDrop(event)) return;
  event.preventDefault();
  const items = [...(event.dataTransfer?.items ?? [])].filter((item) => item.kind === 'file');
  const plain = items.filter((item) => !item.webkitGetAsEntry()?.isDirectory);
  showUploadDialog(
    plain.flatMap((item) => item.getAsFile() ?? []),
    items.length - plain.length,
  );
});
