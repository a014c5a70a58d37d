// Files in lists: small pictures, and what stands in for them.

import { diagnoseUrl, nextSuccess, pause, untilVisible } from './api.js';
import { baseName, bdi, buildUrl, el, fileUrl, folderUrl, formatSize, rawUrl } from './dom.js';
import { clock, clockWithSeconds, utcOffsetMinutes } from './times.js';

const RETRY_MS = 3_000;
// A picture without a thumbnail is its own tile up to this size, which is enough for the HEIC files of phones.
const ORIGINAL_MAX_BYTES = 5_000_000;
// The node's sizes above that of a tile. With these in the URL, the browser's cache survives a resized window.
const SIDES_PX = [640, 1280, 1920];
const KINDS = { picture: 'Picture', video: 'Video', other: 'File' };

// An icon of the page's own. What it means is said by the text beside it.
/** @param {string} which */
export function icon(which) {
  const svg = document.createElementNS('http://www.w3.org/2000/svg', 'svg');
  const use = document.createElementNS('http://www.w3.org/2000/svg', 'use');
  use.setAttribute('href', `#icon-${which}`);
  svg.setAttribute('class', 'icon');
  svg.setAttribute('aria-hidden', 'true');
  svg.append(use);
  return svg;
}

// `HEIC`; empty without an extension.
export const formatOf = (/** @type {{ key: string }} */ { key }) => key.match(/\.(\w{1,5})$/)?.[1].toUpperCase() ?? '';
/** @param {StoredFile | TrashEntry} file */
export const thumbnailUrl = (file) =>
  'id' in file
    ? buildUrl('/-/trash-thumbnail', { bucket: file.bucket, id: file.id })
    : buildUrl('/-/thumbnail', { key: file.key, revision: file.revision });
// The picture with a longer side of about this many device pixels. The node rounds that up to one of its sizes.
/** @param {StoredFile} file @param {number} pixels */
export function scaledUrl({ key, revision }, pixels) {
  return buildUrl('/-/thumbnail', { key, revision, size: SIDES_PX.find((side) => side >= pixels) ?? Math.max(...SIDES_PX) });
}
// The longer side of a picture of 4:3 that fills the window, in device pixels.
export const windowSide = () => Math.min(innerWidth, (innerHeight * 4) / 3) * devicePixelRatio;
// The node's other reasons for having no thumbnail are the format and the size.
export const isDamaged = (/** @type {Failure} */ { why, line }) => why === 'picture' && !!line?.includes('damaged');
// Whether the same request for a thumbnail may succeed later.
export const isOutage = (/** @type {Failure} */ { why }) => !!why && !['picture', 'gone', 'changed'].includes(why);

/** @type {Map<string, Promise<boolean>>} */
const decodable = new Map();

// Whether this browser shows files of this format. One file is tried, so that the others are not fetched in vain.
/** @param {StoredFile} file */
function canDecode(file) {
  const format = formatOf(file);
  const failed = async () => {
    if ((await diagnoseUrl(rawUrl(file.key), 'HEAD')).why) decodable.delete(format);
    return false;
  };
  const result = decodable.get(format) ?? el('img', { src: rawUrl(file.key) }).decode().then(() => true, failed);
  decodable.set(format, result);
  return result;
}

// A small picture of a file, or a sign of what it is. `onBroken` is called if the picture cannot be shown.
/** @param {StoredFile | TrashEntry} file */
export function thumbnail(file, alt = KINDS[file.kind], onBroken = () => {}) {
  const box = el('span', { class: 'thumbnail' });
  if (file.kind !== 'picture') {
    box.append(icon(file.kind), el('span', { class: 'unseen' }, alt));
    return box;
  }
  /** @param {string} which @param {string} reason */
  const showPlaceholder = (which, reason) => box.replaceChildren(icon(which), el('span', { class: 'reason' }, reason));
  // Without the low priority, the page's calls would wait behind every thumbnail that has been on the screen.
  const attributes = { alt, loading: 'lazy', decoding: 'async', fetchpriority: 'low' };
  const image = el('img', { ...attributes, src: thumbnailUrl(file) });
  image.addEventListener('error', async () => {
    const { src } = image;
    image.removeAttribute('src');
    const failure = await diagnoseUrl(src);
    const { why } = failure;
    if (why === 'gone' && 'id' in file) {
      showPlaceholder('picture', 'No preview');
    } else if (why === 'gone' || why === 'changed') {
      showPlaceholder('broken', why === 'gone' ? 'Deleted' : 'Replaced');
    } else if (isDamaged(failure)) {
      showPlaceholder('broken', 'Damaged');
      onBroken();
    } else if (why === 'picture') {
      showPlaceholder('picture', formatOf(file) || 'No preview');
      // The key of an entry of the trash has other contents now, or none.
      if ('id' in file || file.size > ORIGINAL_MAX_BYTES || !(await canDecode(file))) return onBroken();
      const original = el('img', { ...attributes, src: rawUrl(file.key) });
      original.addEventListener('error', () => showPlaceholder('picture', 'No preview'));
      box.replaceChildren(original);
    } else {
      if (why === 'silent') await nextSuccess();
      await pause(RETRY_MS);
      await untilVisible();
      image.src = src;
    }
  });
  image.addEventListener('load', () => setTileRatio(box.closest('ul:not(.albums)'), image));
  box.append(image);
  return box;
}

// No picture is cropped, because cameras print the date in a corner. So that there are no bars either, the tiles of a
// list take the shape of the first picture that arrives, if that is a wide one.
/** @param {HTMLElement | null} list @param {HTMLImageElement} image */
function setTileRatio(list, { naturalWidth, naturalHeight }) {
  const ratio = Math.min(Math.max(naturalWidth / naturalHeight, 4 / 3), 16 / 9);
  if (list && !list.style.getPropertyValue('--ratio')) list.style.setProperty('--ratio', String(ratio));
}

// What stands below a picture of a day. People have chosen the names that have no timestamp.
/** @param {StoredFile} file */
export function captureLabel(file) {
  if (!file.time) return bdi(baseName(file.key));
  const date = new Date(file.time);
  return file.is_dated ? clockWithSeconds(date) : [bdi(baseName(file.key)), el('small', {}, clock(date))];
}

// An entry of a list. `label`: what stands below a file; otherwise its name and size.
/** @param {Entry} entry @param {Group} group @param {(file: StoredFile) => Child} [label] @returns {Row} */
export function entryRow(entry, group, label) {
  const render = () => item(entry, label);
  return 'key' in entry
    ? { id: entry.key, version: `${entry.revision} ${utcOffsetMinutes()}`, group, render }
    : { id: entry.folder, version: 0, group, render };
}

/** @param {Entry} entry @param {(file: StoredFile) => Child} [label] */
function item(entry, label) {
  if ('folder' in entry) {
    return el(
      'li',
      {},
      el(
        'a',
        { href: folderUrl(entry.folder) },
        el('span', { class: 'thumbnail' }, icon('folder')),
        el('span', { class: 'label' }, bdi(baseName(entry.folder))),
      ),
    );
  }
  const below = label?.(entry) ?? [bdi(baseName(entry.key)), el('small', {}, formatSize(entry.size))];
  return el(
    'li',
    { 'data-key': entry.key, 'data-revision': entry.revision },
    el('a', { href: fileUrl(entry.key) }, thumbnail(entry), el('span', { class: 'label' }, below)),
  );
}
