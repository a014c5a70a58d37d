// Takes files from the picker or from a drop, and asks for their album.

import { chooseAlbum } from './album-dialog.js';
import { counted, el, find, formatSize } from './dom.js';
import { cluster } from './status-line.js';
import { enqueue } from './upload-queue.js';

const FILES_MAX = 2_000;

const picker = find(HTMLInputElement, '#files');

/** @param {File[]} files */
async function offerUpload(files, folders = 0) {
  if (!files.length && !folders) return;
  const bytes = files.reduce((sum, file) => sum + file.size, 0);
  const isTooMany = files.length > FILES_MAX;
  const folderProblem = folders ? 'Folders are left out. Drop the files that are in them.' : '';
  const problem = isTooMany ? `Choose at most ${FILES_MAX} files at a time.` : folderProblem;

  const title = `Upload ${counted(files.length, 'file')}, ${formatSize(bytes)}`;
  const button = el('button', { value: 'yes', class: 'main', disabled: isTooMany || !files.length }, 'Upload');
  const wanted = new URLSearchParams(location.search).get('folder') ?? '';
  const album = await chooseAlbum(picker, title, button, { id: 'upload', wanted, problem });
  if (album) enqueue(files, album);
}

picker.addEventListener('change', () => {
  offerUpload([...(picker.files ?? [])]);
  // So that the same files can be picked again.
  picker.value = '';
});
find(HTMLElement, '#pick').addEventListener('click', () => picker.click());

// A picture that is dragged within the page counts as a file too.
let isOwnDrag = false;
addEventListener('dragstart', () => (isOwnDrag = true));
addEventListener('dragend', () => (isOwnDrag = false));
/** @param {DragEvent} event */
const acceptsDrop = (event) => !isOwnDrag && cluster?.viewer.may_upload && event.dataTransfer?.types.includes('Files');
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
  offerUpload(
    plain.flatMap((item) => item.getAsFile() ?? []),
    items.length - plain.length,
  );
});
