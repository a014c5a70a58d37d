// Asks for the album that is to get files, and says beforehand where they will appear.

import { lastAlbumIndex, loadAlbums } from './albums.js';
import { call, isTransient, toApiError } from './api.js';
import { dismissButton, showDialog } from './dialogs.js';
import { bdi, el, sentence, setContent } from './dom.js';
import { cluster } from './status-line.js';

const BUCKET = 'photos/';
// Without an answer in this time, the name is taken as it is: uploads wait for the board, and so must not need it here.
const CHECK_TIMEOUT_MS = 3_000;

// Where new albums go: an access key with a prefix can store nowhere else.
const albumRoot = () => (cluster?.viewer.prefix || BUCKET).replace(/\/?$/, '/');

// Resolves to the album's folder, or to nothing. `wanted` is offered first, and `excluded` is not offered.
/** @type {(owner: Element, title: string, action: HTMLButtonElement,
 *   options: { id: string, wanted?: string, excluded?: string, problem?: string }) => Promise<string | undefined>} */
export async function chooseAlbum(owner, title, action, { id, wanted = '', excluded, problem = '' }) {
  const choice = el('select', { id: 'album', onchange: update });
  const name = el('input', { id: 'album-name', required: true, maxlength: 200, autocomplete: 'off', oninput: update });
  const nameLabel = el('label', {}, 'Name ', name);
  const note = el('p', { class: 'note' });
  const placement = el('div', { role: 'status' });
  const warning = el('p', { class: 'warning' });
  const album = () => choice.value || `${albumRoot()}${name.value.trim().replace(/^\/+|\/+$/g, '')}/`;

  // The check of the present choice. It resolves to whether files may go there.
  let checked = Promise.resolve(true);
  function update() {
    const folder = album();
    name.disabled = nameLabel.hidden = choice.value !== '';
    note.textContent = choice.value ? '' : `It becomes a folder in ${albumRoot()}.`;
    const bucket = lastAlbumIndex.deleting.find((deleting) => folder.startsWith(deleting));
    warning.textContent = bucket ? `A rule of ${bucket} deletes old files. It will delete these too.` : '';

    placement.replaceChildren();
    if (!choice.value && !name.value) return;
    checked = describePlacement(folder).then(({ isAllowed, text }) => {
      if (folder === album() && text) setContent(placement, text);
      return isAllowed;
    });
  }

  // A remark that appears only after the press must be seen first.
  async function mayAgree() {
    const folder = album();
    const wasShown = placement.hasChildNodes();
    return (await checked) && folder === album() && (wasShown || !placement.hasChildNodes());
  }

  /** @param {string} selected */
  function listAlbums(selected) {
    const albums = albumFolders(wanted).filter((folder) => folder !== excluded);
    const before = album();
    choice.replaceChildren(
      el('option', { value: '' }, 'New album'),
      ...albums.map((folder) => el('option', { value: folder }, folder.slice(0, -1))),
    );
    choice.value = albums.includes(selected) ? selected : '';
    return album() !== before;
  }
  listAlbums(wanted);
  update();
  loadAlbums().then(() => (listAlbums(choice.value) || !placement.hasChildNodes()) && update(), () => {});

  const body = [el('p', { class: 'problem' }, problem), el('label', {}, 'Album ', choice), nameLabel, note, placement, warning];
  return (await showDialog(owner, title, body, [action, dismissButton('Cancel')], { id, mayAgree })) ? album() : undefined;
}

// The albums that are known, with `wanted` among them unless it is no place for files.
/** @param {string} wanted */
function albumFolders(wanted) {
  const others = ['kept/', ...lastAlbumIndex.cameras.map((camera) => camera.folder)];
  /** @param {string} folder */
  const isAlbum = (folder) =>
    folder.endsWith('/') && folder.startsWith(cluster?.viewer.prefix ?? '') && !others.some((other) => folder.startsWith(other));
  return [...new Set([wanted, ...lastAlbumIndex.albums.map(({ folder }) => folder)])].filter(isAlbum).sort();
}

// `text` is present if files in this folder would not make up an album of that name.
/** @param {string} folder @returns {Promise<{ isAllowed: boolean, text?: HTMLElement }>} */
async function describePlacement(folder) {
  try {
    const { album } = await call('GET', '/-/album', { in: folder }, { timeout: CHECK_TIMEOUT_MS, isOptional: true });
    if (album === folder) return { isAllowed: true };
    const advice = album.startsWith('cams/') ? '' : ' For that, add a word to the date, as in “2026-12-24 Christmas”.';
    const text = el('p', { class: 'notice' }, 'The files will appear in ', bdi(album.slice(0, -1)), ', and get no album of their own.', advice);
    return { isAllowed: true, text };
  } catch (caught) {
    const error = toApiError(caught);
    return isTransient(error) ? { isAllowed: true } : { isAllowed: false, text: el('p', { class: 'problem' }, sentence(error.message)) };
  }
}
