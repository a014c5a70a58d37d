// A reel is the list through which the viewer moves without asking the node: a day, or an hour of a very full day.

import { readWithRetry } from './api.js';
import { dayOfFile, hourOfFile, timeOn, withOffset, zoneQuery } from './times.js';

const PAGE_FILES = 500;
const REEL_FILES_MAX = 10_000;
// With a picture every 5 s, that is less than a page.
const OPENING_MINUTES = 30;

// Resolves to null if these hours have too many files, or once nobody waits for them.
/** @type {(folder: string, span: Date[], isWanted: () => boolean) => Promise<Reel | null>} */
async function readReel(folder, span, isWanted) {
  const [since, until] = span.map(withOffset);
  /** @type {StoredFile[]} */
  const files = [];
  /** @type {Next | undefined} */
  let from;
  while (files.length < REEL_FILES_MAX && isWanted()) {
    const found = await readWithRetry('/-/day', { in: folder, since, until, from, most: PAGE_FILES, ...zoneQuery() });
    files.push(...found.entries.filter((entry) => 'key' in entry));
    from = found.next;
    if (from === null) return { files: files.reverse(), before: found.before ?? null, after: found.after ?? null, until: span[1] };
  }
  return null;
}

const dateOf = (/** @type {StoredFile} */ { time }) => new Date(time ?? 0);

// The minutes from this file on, with which a time lapse starts while its day is being read. They stay within its hour.
/** @param {string} folder @param {StoredFile} file */
export async function openingReel(folder, file) {
  const minute = dateOf(file).getMinutes();
  const span = [minute, Math.min(minute + OPENING_MINUTES, 60)].map((at) => timeOn(dayOfFile(file), hourOfFile(file), at));
  const reel = await readReel(folder, span, () => true);
  return reel?.files.some(({ key }) => key === file.key) ? reel : null;
}

// The reel with the files that have arrived after its last one. If they are too many, they only become its neighbours.
/** @param {string} folder @param {Reel} reel */
export async function withNewFiles(folder, reel) {
  const rest = reel.until && (await readReel(folder, [dateOf(reel.files[reel.files.length - 1]), reel.until], () => true));
  if (!rest) return null;
  const known = new Set(reel.files.map(({ key }) => key));
  const files = [...reel.files, ...rest.files.filter(({ key }) => !known.has(key))];
  return { ...reel, files: files.slice(0, REEL_FILES_MAX), after: files[REEL_FILES_MAX] ?? rest.after };
}

// The reel with this version of a file, which stays in the viewer although it may be replaced or deleted.
/** @param {Reel} reel @param {StoredFile} shown @returns {Reel} */
export function withFile(reel, shown) {
  if (reel.files.some(({ key, revision }) => key === shown.key && revision === shown.revision)) return reel;
  const files = reel.files.filter(({ key }) => key !== shown.key);
  files.splice(files.filter((file) => dateOf(file) <= dateOf(shown)).length, 0, shown);
  return { ...reel, files };
}

// Remembers the last day and the last hour that it has read.
export class Reels {
  /** @type {Map<number, { id: string, reel?: Promise<Reel | null>, isOverfull?: boolean }>} */
  #byLength = new Map();

  // Resolves to null if no reel has pictures of the file's time.
  /** @param {string} folder @param {StoredFile} file */
  async around(folder, file) {
    const day = dayOfFile(file);
    const reading = this.#read(folder, day, 0, 24);
    const whole = await reading;
    if (this.#byLength.get(24)?.reel !== reading) return null;
    const reel = whole ?? (await this.#read(folder, day, hourOfFile(file), 1));
    return reel?.files.length ? { ...reel, isHour: !whole } : null;
  }

  // A day that was too full is not read again to find that out.
  expire() {
    for (const [length, { isOverfull }] of this.#byLength) if (!isOverfull) this.#byLength.delete(length);
  }

  /** @param {string} folder @param {string} day @param {number} hour @param {number} length */
  #read(folder, day, hour, length) {
    const id = `${day} ${hour} ${folder}`;
    const known = this.#byLength.get(length);
    const entry = known?.id === id ? known : { id };
    this.#byLength.set(length, entry);
    const span = [timeOn(day, hour), timeOn(day, hour + length)];
    entry.reel ??= readReel(folder, span, () => this.#byLength.get(length) === entry).then((reel) => {
      entry.isOverfull = !reel;
      return reel;
    });
    return entry.reel;
  }
}
