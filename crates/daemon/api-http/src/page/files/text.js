// A small value as text. Its bytes decide, because a key has no extension and often no type. Nothing in it is
// interpreted: markup, links and JSON appear as they were stored.

import { fetchFile, nextSuccess } from './api.js';
import { el, loadingNote, rawUrl } from './dom.js';

// Every value of a transaction fits. A phone lays out this much without a delay.
const TEXT_MAX_BYTES = 64 * 1024;
// The viewer would take these for the time lapse.
const SCROLL_KEYS = [' ', 'Home', 'End'];

// `fallback` is shown for a file that is large or binary.
/** @param {StoredFile} file @param {HTMLElement} fallback */
export function textPreview(file, fallback) {
  if (file.size > TEXT_MAX_BYTES) return fallback;
  const note = loadingNote();
  replaceWithText(note, file.key, fallback);
  return note;
}

/** @param {HTMLElement} note @param {string} key @param {HTMLElement} fallback */
async function replaceWithText(note, key, fallback) {
  do {
    try {
      return note.replaceWith((await loadText(key)) ?? fallback);
    } catch {
      note.textContent = 'This file cannot be read at the moment.';
      await nextSuccess();
    }
  } while (note.isConnected);
}

// Resolves to the element that shows the value, or to null if it is large or binary.
/** @param {string} key */
export async function loadText(key) {
  const bytes = await fetchFile(rawUrl(key), { cache: 'no-store' }, readSmallValue);
  const text = bytes && decodeText(bytes);
  return text === null ? null : textBlock(text);
}

// Resolves to null above the limit: the value may have been replaced, or be stored with a `Content-Encoding`.
/** @param {Response} response */
async function readSmallValue(response) {
  if (!response.ok || !response.body) throw new Error(`status ${response.status}`);
  const reader = response.body.getReader();
  const bytes = new Uint8Array(TEXT_MAX_BYTES);
  let length = 0;
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return bytes.subarray(0, length);
    if (length + value.length > TEXT_MAX_BYTES) {
      await reader.cancel();
      return null;
    }
    bytes.set(value, length);
    length += value.length;
  }
}

// Text is UTF-8 without a zero byte. Returns null for anything else.
/** @param {Uint8Array} bytes */
function decodeText(bytes) {
  if (bytes.includes(0)) return null;
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** @param {string} text */
function textBlock(text) {
  if (!text) return el('p', {}, 'This file is empty.');
  const block = el('pre', { tabindex: '0' }, text);
  block.addEventListener('keydown', (event) => {
    if (SCROLL_KEYS.includes(event.key)) event.stopPropagation();
  });
  return block;
}
