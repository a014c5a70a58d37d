// Loads the pictures that the viewer shows while it moves. However fast a finger is, only a few requests are open,
// and memory is bounded. No request is cancelled for a newer one, because that would cost the board a TLS handshake.

import { answered, whyNot } from './calls.js';
import { el } from './dom.js';
import { isOutage } from './items.js';

// Browsers open six connections, and the page's calls need some.
const REQUESTS_MAX = 4;
// 48 MB when decoded. Pictures that are wanted now stay even beyond this.
const HELD_PIXELS_MAX = 12_000_000;
// Failures and tiny pictures count as this much, so that their number is bounded too.
const FRAME_PIXELS_MIN = 60_000;

/** @typedef {{ image?: HTMLImageElement, failure?: Failure }} Frame */

/** @param {Frame} frame */
const pixels = ({ image }) => Math.max(image ? image.naturalWidth * image.naturalHeight : 0, FRAME_PIXELS_MIN);

export class Frames {
  /** @type {Map<string, Frame>} */
  #held = new Map();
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
    return this.#held.get(url);
  }

  // Replaces all earlier wishes. The most urgent URL comes first.
  /** @param {string[]} urls */
  want(urls) {
    this.#wanted = urls;
    for (const url of urls) {
      if (this.#loading.size < REQUESTS_MAX && !this.#held.has(url) && !this.#loading.has(url)) this.#load(url);
    }
  }

  clear() {
    this.#wanted = [];
    this.#held.clear();
  }

  /** @param {string} url */
  async #load(url) {
    this.#loading.add(url);
    let frame = await attempt(url);
    // The node serves it now, so the connection may have broken.
    if (frame.failure && !frame.failure.why) frame = await attempt(url);
    if (frame.failure && isOutage(frame.failure)) await answered();
    else if (this.#wanted.length) this.#held.set(url, frame);
    this.#loading.delete(url);
    this.#evict();
    this.#onArrival();
    this.want(this.#wanted);
  }

  #evict() {
    let total = [...this.#held.values()].reduce((sum, frame) => sum + pixels(frame), 0);
    for (const [url, frame] of this.#held) {
      if (total <= HELD_PIXELS_MAX) break;
      if (this.#wanted.includes(url)) continue;
      this.#held.delete(url);
      total -= pixels(frame);
    }
  }
}

/** @type {(url: string) => Promise<Frame>} */
async function attempt(url) {
  const image = el('img', { src: url, alt: '' });
  try {
    await image.decode();
    return { image };
  } catch {
    return { failure: await whyNot(url, url.startsWith('/-/') ? 'GET' : 'HEAD') };
  }
}
