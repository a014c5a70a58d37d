// Takes files from the picker or from a drop, and asks for their album.

import { events } from './calls.js';
import { cluster } from './cluster.js';
import { el, size } from './dom.js';
import { enqueue } from './queue.js';
import { known, survey } from './start.js';

const FILES_MAX = 2_000;
const BUCKET = 'photos/';

const [picker, dialog, choice, typed] = ['files', 'upload', 'album', 'album-name'].map((id) =>
  document.getElementById(id),
);
const form = dialog.querySelector('form');
let files = [];

const mayUpload = () => cluster?.viewer.may_upload && !document.body.classList.contains('logged-out');
// Where new albums go: an access key with a prefix can store nowhere else.
const base = () => (cluster?.viewer.prefix || BUCKET).replace(/\/?$/, '/');
const album = () => choice.value || `${base()}${typed.value.trim().replace(/^\/+|\/+$/g, '')}/`;

function ask(chosen, folders = 0) {
  if (!chosen.length && !folders) return;
  files = chosen;
  const bytes = files.reduce((sum, file) => sum + file.size, 0);
  const count = `${files.length} ${files.length === 1 ? 'file' : 'files'}`;
  dialog.querySelector('h2').textContent = `Upload ${count}, ${size(bytes)}`;
  const isTooMany = files.length > FILES_MAX;
  dialog.querySelector('.problem').textContent = isTooMany
    ? `Choose at most ${FILES_MAX} files at a time.`
    : folders
      ? 'Folders are left out. Drop the files that are in them.'
      : '';
  form.querySelector('.main').disabled = isTooMany || !files.length;
  typed.value = '';
  offer(new URLSearchParams(location.search).get('folder'));
  if (!dialog.open) dialog.showModal();
  survey().then(
    () => offer(choice.value),
    () => {},
  );
}

// Lists the albums, with `wanted` among them unless it is no place for uploads.
function offer(wanted) {
  const others = ['kept/', ...known.cameras.map((camera) => camera.folder)];
  const isAlbum = (folder) =>
    folder?.endsWith('/') &&
    folder.startsWith(cluster?.viewer.prefix) &&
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
  typed.disabled = typed.parentElement.hidden = choice.value !== '';
  const bucket = known.deleting.find((folder) => album().startsWith(folder));
  dialog.querySelector('.note').textContent = choice.value ? '' : `It becomes a folder in ${base()}.`;
  dialog.querySelector('.warning').textContent = bucket
    ? `A rule of ${bucket} deletes old files. It will delete these too.`
    : '';
}

choice.addEventListener('change', explain);
form.addEventListener('submit', ({ submitter }) => {
  if (submitter?.value !== 'no') enqueue(files, album());
  files = [];
});
picker.addEventListener('change', () => {
  ask([...picker.files]);
  // So that the same files can be picked again.
  picker.value = '';
});
document.getElementById('pick').addEventListener('click', () => picker.click());
events.addEventListener('state', () => {
  document.getElementById('pick').hidden = !mayUpload();
});

// A picture that is dragged within the page counts as a file too.
let isOwnDrag = false;
addEventListener('dragstart', () => (isOwnDrag = true));
addEventListener('dragend', () => (isOwnDrag = false));
const isWelcome = (event) => !isOwnDrag && mayUpload() && event.dataTransfer.types.includes('Files');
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
  const items = [...event.dataTransfer.items].filter((item) => item.kind === 'file');
  const plain = items.filter((item) => !item.webkitGetAsEntry()?.isDirectory);
  ask(
    plain.map((item) => item.getAsFile()),
    items.length - plain.length,
  );
});
