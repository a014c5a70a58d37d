// The cameras, and below them the other folders as albums, each with its newest picture. Kept pictures are shown in
// the same way.

import { events, readWithRetry } from './api.js';
import { clockNotice, toWrongTime } from './camera.js';
import { cluster } from './status-line.js';
import { bdi, el, errorParagraph, fileUrl, find, folderUrl, loadingNote, setChildren, withLiveText } from './dom.js';
import { icon, thumbnail } from './items.js';
import { loadAlbums } from './albums.js';
import { fullDateTime, timeAgo, UNKNOWN_DATE, zoneQuery } from './times.js';

// How many earlier files are tried if the newest picture cannot be shown.
const EARLIER_MAX = 8;

/** @param {View} view */
export function startView(view) {
  const title = el('h1', { tabindex: '-1' }, 'Cameras');
  const albumsHeading = el('h2', { hidden: true }, 'Albums');
  const cameraList = tileList('Cameras');
  const albumList = tileList('Albums', true);
  const missing = el('details', { class: 'note' }, el('summary', {}, 'Is a folder missing?'), needsBucket());
  const nothingYet = el(
    'div',
    {},
    el('h2', {}, 'There are no pictures to show yet'),
    el('p', { 'data-for-uploaders': true }, 'To add pictures from this device, press ', el('strong', {}, 'Upload'), '.'),
    needsBucket(),
    el('p', {}, 'To set up a camera, type on a board:'),
    command('sudo rusty-kv camera add NAME'),
  );
  view.root.append(title, cameraList.root, albumsHeading, albumList.root);
  view.setTitle('Cameras');
  loadOnRefresh(view, undefined, ({ cameras, albums, isIndexing }) => {
    // "No pictures" might not be true.
    cameraList.update(cameras.filter(({ newest }) => newest || !isIndexing));
    albumList.update(albums);
    markSilent();
    offerUpload(nothingYet);
    title.textContent = albums.length && !cameras.length ? 'Albums' : 'Cameras';
    view.setTitle(title.textContent);
    albumsHeading.hidden = !albums.length || !cameras.length;
    return cameras.length || albums.length ? missing : nothingYet;
  });
}

/** @param {View} view */
export function keptView(view) {
  const list = tileList('Kept');
  view.root.append(el('h1', { tabindex: '-1' }, 'Kept'), list.root);
  view.setTitle('Kept');
  loadOnRefresh(view, 'kept/', ({ albums }) => {
    list.update(albums);
    return albums.length ? '' : nothingKept();
  });
}

// `show` gets each index that is loaded, and returns what stands below the tiles.
/** @param {View} view @param {string | undefined} within @param {(found: AlbumIndex) => Node | string} show */
function loadOnRefresh(view, within, show) {
  const note = el('div', {}, loadingNote('Looking for pictures'));
  const indexing = el(
    'p',
    { class: 'notice', hidden: true },
    'The pictures are being indexed after an upgrade, so some are missing here for now. All of them are in the ',
    el('a', { href: folderUrl(within ?? '', { order: within && 'up' }) }, 'folders'),
    '.',
  );
  find(HTMLElement, 'h1', view.root).after(indexing);
  view.root.append(note);
  /** @param {AlbumIndex} found */
  const showAll = (found) => {
    const below = show(found);
    indexing.hidden = !found.isIndexing;
    return found.isIndexing ? '' : below;
  };
  // Loading lasts as long as an outage does.
  let isLoading = false;
  view.refresh = async () => {
    if (isLoading) return;
    isLoading = true;
    const below = await loadAlbums(within).then(showAll, errorParagraph);
    isLoading = false;
    if (note.firstChild !== below) note.replaceChildren(below);
  };
  view.refresh();
}

// A list that keeps its tiles, so that nothing flickers.
/** @param {string} label */
function tileList(label, isAlbum = false) {
  const kind = isAlbum ? 'cameras albums' : 'cameras';
  const root = el('ul', { class: kind, role: 'list', 'aria-label': label, hidden: true });
  /** @type {Map<string, ReturnType<typeof tileOf>>} */
  let shown = new Map();
  /** @param {Tile[]} entries */
  const update = (entries) => {
    /** @param {Tile} tile */
    const id = ({ folder, title }) => `${folder}\n${title}`;
    shown = new Map(entries.map((entry) => [id(entry), shown.get(id(entry)) ?? tileOf(entry, isAlbum)]));
    for (const entry of entries) shown.get(id(entry))?.update(entry);
    const sorted = [...shown.values()].map((tile) => tile.root);
    setChildren(root, sorted);
    root.hidden = !sorted.length;
  };
  return { root, update };
}

// The node decides which cameras are silent.
function markSilent() {
  const alerts = (cluster?.alerts ?? []).filter(({ alert }) => alert === 'camera-silent');
  for (const tile of document.querySelectorAll('[data-camera]')) {
    const isSilent = alerts.some(({ subject }) => subject === tile.getAttribute('data-camera'));
    tile.classList.toggle('silent', isSilent);
    find(HTMLElement, '.mark', tile).hidden = !isSilent;
  }
}
events.addEventListener('state', markSilent);

// What the viewer may do can arrive after the albums.
/** @param {ParentNode} root */
function offerUpload(root) {
  root.querySelector('[data-for-uploaders]')?.toggleAttribute('hidden', !cluster?.viewer.may_upload);
}
events.addEventListener('state', () => offerUpload(document));

/** @type {(a?: StoredFile, b?: StoredFile) => boolean} */
const isSameFile = (a, b) => a?.key === b?.key && a?.revision === b?.revision;

// The time on a tile is always that of the picture in it, which need not be the newest one.
/** @param {Tile} tile @param {boolean} isAlbum */
function tileOf({ title, camera }, isAlbum) {
  const when = el('time');
  const picture = el('a', { class: 'newest' });
  const link = el('a', {}, bdi(title));
  const mark = el('strong', { class: 'mark', hidden: true }, 'Silent');
  const standIn = el('p', { hidden: true }, 'The newest picture cannot be shown.');
  const notice = el('div');
  const root = el('li', { 'data-camera': camera }, picture, mark, el('h2', {}, link), el('p', {}, when), standIn, notice);
  /** @type {StoredFile | undefined} */
  let newest;
  // The file that is in the tile, and the one that replaces it once it has loaded.
  /** @type {StoredFile | undefined} */
  let shown;
  /** @type {StoredFile | undefined} */
  let coming;

  /** @param {StoredFile} [file] */
  function showTime(file) {
    shown = file;
    const time = isAlbum ? file?.time : (file?.arrived ?? file?.time);
    const date = time ? new Date(time) : null;
    withLiveText(when, () => (date ? timeAgo(date) : file ? UNKNOWN_DATE : 'No pictures'));
    when.dateTime = date?.toISOString() ?? '';
    when.title = date ? fullDateTime(date) : '';
  }

  // `tries`: how many earlier files may still be tried in place of this one.
  /** @type {(file: StoredFile, tries: number) => void} */
  function show(file, tries) {
    coming = file;
    const isNewest = isSameFile(file, newest);
    const tryEarlier = async () => {
      let earlier = file;
      for (let left = tries; left > 0; left--) {
        const found = await readWithRetry('/-/file', { key: earlier.key, ...zoneQuery() }).catch(() => null);
        if (!found?.earlier || coming !== file) return;
        earlier = found.earlier;
        if (earlier.kind === 'picture') return show(earlier, left - 1);
      }
    };
    const next = thumbnail(file, `${isNewest ? 'Newest' : 'Earlier'} picture of ${title}`, tryEarlier);
    const image = next.querySelector('img');
    const change = () => {
      if (coming !== file) return;
      picture.href = isAlbum ? link.href : fileUrl(file.key);
      picture.replaceChildren(next);
      standIn.hidden = isNewest;
      showTime(file);
    };
    // The old picture stays until the new one is there.
    if (!picture.querySelector('img') || !image) return change();
    image.loading = 'eager';
    image.addEventListener('load', change, { once: true });
    image.addEventListener('error', change, { once: true });
  }

  function showNothing() {
    coming = undefined;
    picture.removeAttribute('href');
    picture.replaceChildren(el('span', { class: 'thumbnail' }, icon('camera')));
    standIn.hidden = true;
    showTime();
  }
  showNothing();

  return {
    root,
    /** @param {Tile} tile */
    update({ folder, newest: file, wrong_clock }) {
      link.href = wrong_clock ? toWrongTime(folder, wrong_clock) : folderUrl(folder);
      notice.replaceChildren(clockNotice(folder, wrong_clock));
      // The same file gets another time when its camera's clock turns out to be wrong.
      showTime(isSameFile(file, shown) ? file : shown);
      if (isSameFile(file, newest)) return;
      newest = file;
      if (file) show(file, EARLIER_MAX);
      else showNothing();
    },
  };
}

const nothingKept = () =>
  el('p', {}, 'Nothing is kept yet. ', el('strong', {}, 'Keep'), ' below a picture makes a copy here, which no rule deletes.');

/** @param {string} text */
const command = (text) => el('pre', {}, el('code', {}, text));

// An access key learns nothing about keys outside buckets, so the page cannot name the folder.
const needsBucket = () => [
  el(
    'p',
    {},
    'Files from ',
    el('code', {}, 'rusty-kv upload'),
    ' appear here once their top-level folder is a bucket. If that folder is holiday/, for example, type on a board:',
  ),
  command('sudo rusty-kv bucket create holiday'),
];
