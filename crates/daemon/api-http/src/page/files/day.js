// The pictures of one day, the last one first, below a row of hours that stays in view.

import { readWithRetry } from './api.js';
import { clockNotice } from './camera.js';
import { albumTitle, bdi, el, folderUrl, setContent, setText } from './dom.js';
import { hourRow, readHours } from './hours.js';
import { captureLabel, entryRow, icon } from './items.js';
import { descending, grid, PagedList } from './list.js';
import { listTools } from './select.js';
import { dayOf, dayOfFile, dayTitle, endOfHour, hourName, hourOfFile, timeOn, UNKNOWN_DAY, withOffset, zoneQuery } from './times.js';

// Shown until the node answers, so that the row does not blink when an hour is chosen.
/** @type {{ folder: string, day: string, found: Hours } | undefined} */
let lastHours;

/** @param {View} view @param {string} folder @param {URLSearchParams} params @param {Go} go */
export function dayView(view, folder, params, go) {
  const day = params.get('day') ?? '';
  const hasTimes = day !== UNKNOWN_DAY;
  const whole = { since: withOffset(timeOn(day, 0)), until: withOffset(timeOn(day, 24)) };
  const time = params.get('until')?.match(/^([01]\d|2[0-3]):([0-5]\d)/);
  const chosen = time ? Number(time[1]) : undefined;
  const until = time ? withOffset(timeOn(day, Number(time[1]), Number(time[2]) + 1)) : whole.until;

  const before = el('a', { rel: 'prev', class: 'beside', title: 'Day before' }, icon('left'));
  const after = el('a', { rel: 'next', class: 'beside', title: 'Day after' }, icon('right'));
  const toHour = (/** @type {number} */ hour) => folderUrl(folder, { day, until: endOfHour(hour) });
  const hours = hourRow(toHour, (hour) => {
    go(toHour(hour), { isBeside: true });
    const link = document.querySelector('.hours [aria-current=true]');
    if (link instanceof HTMLElement) link.focus({ preventScroll: true });
  });
  const playLabel = el('span');
  const play = el('a', { class: 'button main play', hidden: true }, icon('play'), playLabel);
  const title = el('span');
  const notice = el('div');
  const list = new PagedList(view, {
    moreLabel: 'Earlier pictures',
    read: readPage,
    hasReached: descending,
    end: (isEmpty) => isEmpty && el('p', {}, 'There are no pictures of this time.'),
  });
  const body = el('div', { class: 'tiles' }, notice, list.root);
  const bar = el(
    'div',
    { class: 'bar' },
    el('a', { href: folderUrl(folder), class: 'beside', title: 'All days' }, icon('back')),
    el('h1', { tabindex: '-1' }, el('small', {}, bdi(albumTitle(folder))), ' ', title),
    el('nav', { 'aria-label': 'Other days' }, before, after),
    listTools(view, folder, whole),
  );
  view.root.classList.add('day');
  view.root.append(bar, hasTimes ? hours.root : '', play, body);

  function showTitle() {
    setText(title, dayTitle(day));
    view.setTitle(`${dayTitle(day)}, ${albumTitle(folder)}`);
  }
  showTitle();

  /** @param {number | undefined} hour */
  function mark(hour) {
    hours.mark(hour);
    play.href = folderUrl(folder, { day, lapse: 'play', hour });
    playLabel.textContent = hour === undefined ? 'Play the day' : `Play from ${hourName(hour)}`;
  }
  mark(chosen);
  view.scrolled = () => {
    const edge = hours.root.getBoundingClientRect().bottom;
    const lists = scrollY > 0 ? [...body.querySelectorAll('ul[aria-label]')] : [];
    const label = lists.find((list) => list.getBoundingClientRect().bottom > edge)?.getAttribute('aria-label');
    mark(label ? parseInt(label, 10) : chosen);
  };

  /** @param {Hours} found */
  function showHours(found) {
    lastHours = { folder, day, found };
    hours.fill(found.firsts);
    play.hidden = !hasTimes || !found.firsts.some(Boolean);
    linkToDay(after, found.after);
  }
  /** @param {HTMLAnchorElement} link @param {StoredFile | null | undefined} file */
  function linkToDay(link, file) {
    if (file) link.href = folderUrl(folder, { day: dayOfFile(file) });
    else link.removeAttribute('href');
  }
  if (lastHours?.folder === folder && lastHours.day === day) showHours(lastHours.found);

  view.refresh = (isReturn) => {
    showTitle();
    // A camera's last day gets its new pictures, whatever the date is here.
    const showsPresent = !after.href || day === dayOf(new Date());
    if (isReturn || showsPresent) list.refresh(isReturn);
  };

  let hasHeadings = false;
  /** @param {Next} [from] */
  async function readPage(from) {
    // The list works without the hours, if they cannot be read.
    if (from === undefined) readHours(folder, day).then(showHours, () => showHours({ firsts: [], after: null }));
    const found = await readWithRetry('/-/day', { in: folder, since: whole.since, until, from, ...zoneQuery() });
    if (from === undefined) {
      linkToDay(before, found.before);
      const isCutOff = found.after && dayOfFile(found.after) === day && hourOfFile(found.after) === chosen;
      setContent(
        notice,
        (!found.after || day === dayOf(new Date())) && clockNotice(folder, found.wrong_clock),
        isCutOff && el('p', {}, el('a', { href: toHour(chosen) }, 'Later pictures of this hour')),
      );
      // A short day is seen at a glance, without headings.
      hasHeadings ||= hasTimes && found.next !== null;
    }
    const files = found.entries.filter((entry) => 'key' in entry);
    const rows = files.map((file) => entryRow(file, grid(hasHeadings ? hourName(hourOfFile(file)) : ''), captureLabel));
    return { rows, next: found.next };
  }
}
