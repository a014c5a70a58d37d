// The pictures of one day, the last one first, below a row of hours that stays in view.

import { read } from './calls.js';
import { clockNotice, headed } from './camera.js';
import { el, endless, lastPart, name, toFolder } from './dom.js';
import { hourRow, readHours } from './hours.js';
import { icon, item, taken } from './items.js';
import { listTools } from './select.js';
import { dayOf, dayOfFile, dayTitle, endOfHour, hourName, hourOfFile, timeOn, UNKNOWN_DAY, withOffset } from './times.js';

// Shown until the node answers, so that the row does not blink when an hour is chosen.
/** @type {{ folder: string, day: string, found: Hours } | undefined} */
let lastHours;

/** @param {View} view @param {string} folder @param {URLSearchParams} asked @param {Go} go */
export function day(view, folder, asked, go) {
  const day = asked.get('day') ?? '';
  const hasTimes = day !== UNKNOWN_DAY;
  const whole = { since: withOffset(timeOn(day, 0)), until: withOffset(timeOn(day, 24)) };
  const time = asked.get('until')?.match(/^([01]\d|2[0-3]):([0-5]\d)/);
  const chosen = time ? Number(time[1]) : undefined;
  const until = time ? withOffset(timeOn(day, Number(time[1]), Number(time[2]) + 1)) : whole.until;

  const before = el('a', { rel: 'prev', class: 'beside', title: 'Day before' }, icon('left'));
  const after = el('a', { rel: 'next', class: 'beside', title: 'Day after' }, icon('right'));
  const toHour = (/** @type {number} */ hour) => toFolder(folder, { day, until: endOfHour(hour) });
  const hours = hourRow(toHour, (hour) => go(toHour(hour), { isBeside: true }));
  const playLabel = el('span');
  const play = el('a', { class: 'button main play', hidden: true }, icon('play'), playLabel);
  const body = el('div', { class: 'tiles' });
  const bar = el(
    'div',
    { class: 'bar' },
    el('a', { href: toFolder(folder), class: 'beside', title: 'All days' }, icon('back')),
    el('h1', { tabindex: '-1' }, el('small', {}, name(lastPart(folder))), ' ', dayTitle(day)),
    el('nav', { 'aria-label': 'Other days' }, before, after),
    listTools(view, folder, whole),
  );
  view.root.classList.add('day');
  view.root.append(bar, hasTimes ? hours.root : '', play, body, endless(more, 'Earlier pictures'));
  view.entitle(`${dayTitle(day)}, ${lastPart(folder)}`);

  /** @param {number | undefined} hour */
  function mark(hour) {
    hours.mark(hour);
    play.href = toFolder(folder, { day, lapse: 'play', hour });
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
    if (found.after) after.href = toFolder(folder, { day: dayOfFile(found.after) });
  }
  if (lastHours?.folder === folder && lastHours.day === day) showHours(lastHours.found);
  // The list works without the hours, which a board with an older version does not know.
  readHours(folder, day).then(showHours, () => hours.root.remove());

  const addToHour = headed(body);
  const all = el('ul', { class: 'grid', role: 'list' });
  /** @type {Next | undefined} */
  let from;

  async function more() {
    const found = await read('/-/day', { in: folder, since: whole.since, until, from });
    if (from === undefined) {
      if (found.before) before.href = toFolder(folder, { day: dayOfFile(found.before) });
      if (!found.after || day === dayOf(new Date())) body.append(clockNotice(folder, found.wrong_clock));
      if (!found.entries.length) body.append(el('p', {}, 'There are no pictures of this time.'));
      // A short day is seen at a glance, without headings.
      if (found.next === null || !hasTimes) body.append(all);
    }
    for (const file of found.entries.filter((entry) => 'key' in entry)) {
      if (all.parentNode) all.append(item(file, taken(file)));
      else addToHour(hourName(hourOfFile(file)), item(file, taken(file)));
    }
    from = found.next;
    return from !== null;
  }
}
