// Loads the pictures that the viewer shows while it moves. However fast a finger is, only a few requests are open,
// and memory is bounded. No request is cancelled for a newer one, because that would cost the board a TLS handshake.

import { diagnoseUrl, nextSuccess, pause, untilVisible } from './api.js';
import { el } from './dom.js';
import { isOutage } from './items.js';

// Browsers open six connections, and the page's calls need some.
const REQUESTS_MAX = 4;
// 48 MB when decoded. Pictures that are wanted now stay even beyond this.
const CACHE_PIXELS_MAX = 12_000_000;
// Failures and tiny pictures count as this much, so that their number is bounded too.
const FRAME_PIXELS_MIN = 60_000;
// A board that loses power closes no connection, so a request would wait for ever. Each further attempt gets twice the
// time, which lets a large picture through a slow link.
const TIMEOUT_MS = 8_000;
const TIMEOUT_MAX_MS = 256_000;
// Until the browser has cancelled a request, another image with that URL would only join it.
const CANCEL_PAUSE_MS = 250;

/** @typedef {{ image?: HTMLImageElement, failure?: Failure }} Frame */

/** @param {Frame} frame */
const pixels = ({ image }) => Math.max(image ? image.naturalWidth * image.naturalHeight : 0, FRAME_PIXELS_MIN);

export class Frames {
  /** @type {Map<string, Frame>} */
  #cache = new Map();
  /** @type {Set<string>} */
  #loading = new Set();
  /** @type {string[]} */
  #wanted = [];
  #onArrival;

  /** @param {() => void} onArrival */
  constructor(onArrival) {
    this.#onArrival = onArrival;
  }

  /** @param {string} url */
  get(url) {
    return this.#cache.get(url);
  }

  // Replaces the list of URLs to load. The most urgent URL comes first.
  /** @param {string[]} urls */
  want(urls) {
    this.#wanted = urls;
    for (const url of urls) {
      if (this.#loading.size < REQUESTS_MAX && !this.#cache.has(url) && !this.#loading.has(url)) this.#load(url);
    }
  }

  clear() {
    this.#wanted = [];
    this.#cache.clear();
  }

  /** @param {string} url */
  async #load(url) {
    this.#loading.add(url);
    let frame = await this.#request(url);
    // The node serves it now, so the connection may have broken.
    if (frame.failure && !frame.failure.why) frame = await this.#request(url);
    if (frame.failure && isOutage(frame.failure)) await nextSuccess();
    else if (this.#wanted.length) this.#cache.set(url, frame);
    this.#loading.delete(url);
    this.#evict();
    this.#onArrival();
    this.want(this.#wanted);
  }

  /** @param {string} url @returns {Promise<Frame>} */
  async #request(url) {
    for (let timeoutMs = TIMEOUT_MS; ; timeoutMs = Math.min(2 * timeoutMs, TIMEOUT_MAX_MS)) {
      const frame = await loadImage(url, timeoutMs);
      if (frame) return frame;
      await untilVisible();
      if (!this.#wanted.includes(url)) return { failure: { why: 'silent' } };
    }
  }

  #evict() {
    let total = [...this.#cache.values()].reduce((sum, frame) => sum + pixels(frame), 0);
    for (const [url, frame] of this.#cache) {
      if (total <= CACHE_PIXELS_MAX) break;
      if (this.#wanted.includes(url)) continue;
      this.#cache.delete(url);
      total -= pixels(frame);
    }
  }
}

// Resolves to null after the timeout.
/** @type {(url: string, timeoutMs: number) => Promise<Frame | null>} */
async function loadImage(url, timeoutMs) {
  const image = el('img', { src: url, alt: '' });
  const isDecoded = await new Promise((resolve) => {
    const timer = setTimeout(resolve, timeoutMs, null);
    image.decode().then(() => resolve(true), () => resolve(false)).finally(() => clearTimeout(timer));
  });
  if (isDecoded === null) {
    image.removeAttribute('src');
    await pause(CANCEL_PAUSE_MS);
    return null;
  }
  return isDecoded ? { image } : { failure: await diagnoseUrl(url, url.startsWith('/-/') ? 'GET' : 'HEAD') };
}
