// A reel is the list through which the viewer moves without asking the node: a day, or an hour of a very full day.

import { read } from './calls.js';
import { dayOfFile, hourOfFile, timeOn, withOffset } from './times.js';

const PAGE_FILES = 500;
const REEL_FILES_MAX = 10_000;

// Resolves to null if these hours have too many files, or once nobody waits for them.
/** @type {(folder: string, span: Date[], isWanted: () => boolean) => Promise<Reel | null>} */
async function readReel(folder, span, isWanted) {
  const [since, until] = span.map(withOffset);
  /** @type {StoredFile[]} */
  const files = [];
  /** @type {Next | undefined} */
  let from;
  while (files.length < REEL_FILES_MAX && isWanted()) {
    const found = await read('/-/day', { in: folder, since, until, from, most: PAGE_FILES });
    files.push(...found.entries.filter((entry) => 'key' in entry));
    from = found.next;
    if (from === null) return { files: files.reverse(), before: found.before ?? null, after: found.after ?? null };
  }
  return null;
}

// Remembers the last day and the last hour that it has read.
export class Reels {
  /** @type {Map<number, { id: string, reel?: Promise<Reel | null> }>} */
  #byLength = new Map();

  // Resolves to null if no reel has the file.
  /** @param {string} folder @param {StoredFile} file */
  async around(folder, file) {
    const day = dayOfFile(file);
    const reading = this.#read(folder, day, 0, 24);
    const whole = await reading;
    if (this.#byLength.get(24)?.reel !== reading) return null;
    const reel = whole ?? (await this.#read(folder, day, hourOfFile(file), 1));
    return reel?.files.some(({ key }) => key === file.key) ? { ...reel, isHour: !whole } : null;
  }

  clear() {
    this.#byLength.clear();
  }

  /** @param {string} folder @param {string} day @param {number} hour @param {number} length */
  #read(folder, day, hour, length) {
    const id = `${day} ${hour} ${folder}`;
    const known = this.#byLength.get(length);
    const entry = known?.id === id ? known : { id };
    this.#byLength.set(length, entry);
    const span = [timeOn(day, hour), timeOn(day, hour + length)];
    entry.reel ??= readReel(folder, span, () => this.#byLength.get(length) === entry);
    return entry.reel;
  }
}
