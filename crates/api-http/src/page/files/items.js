// Files in lists: small pictures, and what stands in for them.

import { answered, whyNot } from './calls.js';
import { address, el, lastPart, name, size, toFile, toFolder } from './dom.js';
import { clock, clockWithSeconds } from './times.js';

const AGAIN_MS = 3_000;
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

// A small picture of a file, or a sign of what it is. `onBroken` is called if the picture has no thumbnail.
/** @param {StoredFile} file */
export function thumbnail(file, alt = KINDS[file.kind], onBroken = () => {}) {
  const box = el('span', { class: 'thumbnail' });
  if (file.kind !== 'picture') {
    box.append(icon(file.kind), el('span', { class: 'unseen' }, alt));
    return box;
  }
  const query = { key: file.key, revision: file.revision };
  const image = el('img', { alt, loading: 'lazy', decoding: 'async', src: address('/-/thumbnail', query) });
  image.addEventListener('error', async () => {
    const { src } = image;
    image.removeAttribute('src');
    const { why, line } = await whyNot(src);
    if (why === 'picture' || why === 'gone' || why === 'changed') {
      box.replaceChildren(icon('broken'), el('span', { class: 'reason' }, line));
      if (why === 'picture') onBroken();
    } else {
      if (why === 'silent') await answered();
      setTimeout(() => {
        image.src = src;
      }, AGAIN_MS);
    }
  });
  image.addEventListener('load', () => fit(box.closest('ul:not(.albums)'), image));
  box.append(image);
  return box;
}

// No picture is cropped, because cameras print the date in a corner. So that there are no bars either, the tiles of a
// list take the shape of the first picture that arrives, if that is a wide one.
/** @param {HTMLElement | null} list @param {HTMLImageElement} image */
function fit(list, { naturalWidth, naturalHeight }) {
  const ratio = Math.min(Math.max(naturalWidth / naturalHeight, 4 / 3), 16 / 9);
  if (list && !list.style.getPropertyValue('--ratio')) list.style.setProperty('--ratio', String(ratio));
}

// What stands below a picture of a day. People have chosen the names that have no timestamp.
/** @param {TimedFile} file */
export function taken(file) {
  const date = new Date(file.time);
  return file.is_dated ? clockWithSeconds(date) : [name(lastPart(file.key)), el('small', {}, clock(date))];
}

// An entry of a list. `label`: what stands below it; otherwise its name and size.
/** @param {Entry} entry @param {Child} [label] */
export function item(entry, label) {
  if ('folder' in entry) {
    return el(
      'li',
      {},
      el(
        'a',
        { href: toFolder(entry.folder) },
        el('span', { class: 'thumbnail' }, icon('folder')),
        el('span', { class: 'label' }, name(lastPart(entry.folder))),
      ),
    );
  }
  const below = label ?? [name(lastPart(entry.key)), el('small', {}, size(entry.size))];
  return el(
    'li',
    { 'data-key': entry.key },
    el('a', { href: toFile(entry.key) }, thumbnail(entry), el('span', { class: 'label' }, below)),
  );
}
