// The row of a day's hours, which a day's list and the viewer share.

import { readWithRetry } from './api.js';
import { el, isPlainClick } from './dom.js';
import { dayOfFile, hourOfFile, timeOn, withOffset, zoneQuery } from './times.js';

const HOURS = Array.from({ length: 24 }, (_, hour) => hour);

/** @type {(folder: string, day: string) => Promise<Hours>} */
export async function readHours(folder, day) {
  const at = [...HOURS, HOURS.length].map((hour) => withOffset(timeOn(day, hour)));
  const found = await readWithRetry('/-/hours', { in: folder, at, ...zoneQuery() });
  const files = found.filter((file) => file !== null).filter((file) => dayOfFile(file) === day);
  const firsts = HOURS.map((hour) => files.find((file) => hourOfFile(file) === hour));
  return { firsts, after: found.at(-1) ?? null };
}

// Hours with pictures are links. A plain click on one calls `choose` with the hour and its first file.
/** @param {(hour: number) => string} addressOf @param {(hour: number, first: StoredFile) => void} choose */
export function hourRow(addressOf, choose) {
  // The name contains the visible text, so that voice control finds the link.
  const links = HOURS.map((hour) => el('a', { 'aria-label': `${hour}:00`, 'aria-hidden': 'true' }, String(hour)));
  const root = el('nav', { class: 'hours', 'aria-label': 'Hours', tabindex: '-1' }, links);
  return {
    root,
    /** @param {Hours['firsts']} firsts */
    fill(firsts) {
      for (const [hour, link] of links.entries()) {
        const first = firsts[hour];
        if (!first && link === document.activeElement) root.focus({ preventScroll: true });
        link.setAttribute('aria-hidden', String(!first));
        if (first) link.href = addressOf(hour);
        else link.removeAttribute('href');
        link.onclick = (event) => {
          if (!first || !isPlainClick(event)) return;
          event.preventDefault();
          choose(hour, first);
        };
      }
    },
    /** @param {number | undefined} current */
    mark(current) {
      for (const [hour, link] of links.entries()) link.setAttribute('aria-current', String(hour === current));
    },
  };
}
