// Times as people read them. A time with a `Z` is in UTC; others are by the clock on the wall, as cameras
// write them.

import { baseName } from './dom.js';

const LANGUAGE = 'en-GB';
// No zone changes its clocks twice within a week.
const WEEK_MINUTES = 7 * 24 * 60;
/** @type {Record<string, Intl.DateTimeFormat>} */
const formats = {};

/** @param {Date} date @param {Intl.DateTimeFormatOptions} options */
function format(date, options) {
  // A format keeps the time zone in which it was made, and a phone may travel.
  const key = JSON.stringify([options, date.getTimezoneOffset()]);
  formats[key] ??= new Intl.DateTimeFormat(LANGUAGE, options);
  return formats[key].format(date);
}

/** @param {number} number */
const twoDigits = (number) => String(number).padStart(2, '0');

// `2026-12-20`, by the clock on the wall.
/** @param {Date} date */
export const dayOf = (date) => `${date.getFullYear()}-${twoDigits(date.getMonth() + 1)}-${twoDigits(date.getDate())}`;
export const midnight = (/** @type {string} */ day) => new Date(`${day}T00:00:00`);
// Hour 24 is the next midnight.
/** @param {string} day @param {number} hour */
export const timeOn = (day, hour, minute = 0) => new Date(midnight(day).setHours(hour, minute));
export const hourName = (/** @type {number} */ hour) => `${twoDigits(hour)}:00`;
export const endOfHour = (/** @type {number} */ hour) => `${twoDigits(hour)}:59`;
export const clock = (/** @type {Date} */ date) => format(date, { hour: '2-digit', minute: '2-digit' });
export const clockWithSeconds = (/** @type {Date} */ date) => format(date, { timeStyle: 'medium' });
export const weekday = (/** @type {Date} */ date) => format(date, { weekday: 'short', day: 'numeric', month: 'short' });
export const month = (/** @type {Date} */ date) => format(date, { month: 'long', year: 'numeric' });
export const fullDay = (/** @type {Date} */ date) => format(date, { dateStyle: 'full' });
export const fullDateTime = (/** @type {Date} */ date) => `${fullDay(date)}, ${clockWithSeconds(date)}`;

// The node lists pictures whose time nobody knows on this day.
export const UNKNOWN_DAY = '1970-01-01';
export const UNKNOWN_DATE = 'Unknown date';
export const dayOfFile = (/** @type {Timed} */ { time }) => (time ? dayOf(new Date(time)) : UNKNOWN_DAY);
/** @param {string} day @param {(date: Date) => string} write */
export const dayName = (day, write = fullDay) => (day === UNKNOWN_DAY ? UNKNOWN_DATE : write(midnight(day)));
export const hourOfFile = (/** @type {Timed} */ { time }) => (time ? new Date(time).getHours() : 0);

// With the year only if it is another one.
/** @param {Date} date */
const shortDay = (date) => (date.getFullYear() === new Date().getFullYear() ? weekday(date) : format(date, { dateStyle: 'medium' }));

// Like `dayName`, but says "Today" and "Yesterday".
/** @param {string} day */
export function dayTitle(day, write = shortDay) {
  const today = dayOf(new Date());
  if (day === today) return 'Today';
  return day === dayOf(timeOn(today, -12)) ? 'Yesterday' : dayName(day, write);
}

// `Yesterday, 15:04:00`.
/** @param {Timed} file */
export const dayAndTime = (file) =>
  file.time ? `${dayTitle(dayOfFile(file))}, ${clockWithSeconds(new Date(file.time))}` : UNKNOWN_DATE;
// People have chosen the names that have no timestamp.
export const titleOf = (/** @type {StoredFile} */ file) => (file.is_dated && file.time ? dayAndTime(file) : baseName(file.key));

// The time of day, with as much of the date as is needed.
/** @param {Date} date */
export function shortTime(date) {
  const days = (midnight(dayOf(new Date())).getTime() - midnight(dayOf(date)).getTime()) / 86400_000;
  if (days < 0.5) return clock(date);
  return days < 6.5
    ? `${format(date, { weekday: 'short' })} ${clock(date)}`
    : format(date, { day: 'numeric', month: 'short' });
}

// By how many minutes the clock on the wall is ahead of UTC, this many minutes after 1970.
const aheadAt = (/** @type {number} */ minute) => -new Date(minute * 60_000).getTimezoneOffset();

/** @type {{ id: string, query: { ahead: number, changes?: string } } | undefined} */
let knownZone;

// The parameters that tell the node this time zone, with each change of its clocks from 1970 to a year from now. The
// node needs them to sort a file of July by the clock of July.
export function zoneQuery() {
  const id = `${Intl.DateTimeFormat().resolvedOptions().timeZone} ${dayOf(new Date())}`;
  if (knownZone?.id === id) return knownZone.query;

  const end = Date.now() / 60_000 + 52 * WEEK_MINUTES;
  const changes = [];
  let ahead = aheadAt(0);
  for (let minute = WEEK_MINUTES; minute < end; minute += WEEK_MINUTES) {
    if (aheadAt(minute) === ahead) continue;
    changes.push(`${firstChange(minute - WEEK_MINUTES, minute)}_${Math.round(ahead)}`);
    ahead = aheadAt(minute);
  }
  knownZone = { id, query: { ahead: Math.round(ahead), changes: changes.join('.') || undefined } };
  return knownZone.query;
}

// Finds by bisection the minute in which the clocks changed between these two.
/** @type {(before: number, after: number) => number} */
function firstChange(before, after) {
  const middle = Math.floor((before + after) / 2);
  if (middle === before) return after;
  return aheadAt(middle) === aheadAt(before) ? firstChange(middle, after) : firstChange(before, middle);
}

// By how many minutes the clock on the wall is ahead of UTC now.
export const utcOffsetMinutes = () => aheadAt(Date.now() / 60_000);

// `2026-12-20T00:00:00+01:00`, which gives both local time and UTC.
/** @param {Date} date */
export function withOffset(date) {
  const ahead = -date.getTimezoneOffset();
  const time = [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(':');
  const offset = [Math.floor(Math.abs(ahead) / 60), Math.abs(ahead) % 60].map(twoDigits).join(':');
  return `${dayOf(date)}T${time}${ahead < 0 ? '-' : '+'}${offset}`;
}

/** @param {Date} date */
export function timeAgo(date, now = new Date()) {
  const seconds = (now.getTime() - date.getTime()) / 1000;
  /** @param {number} number @param {string} unit */
  const ago = (number, unit) => `${number} ${unit}${number === 1 ? '' : 's'} ago`;
  if (seconds < -120) return shortTime(date);
  if (seconds < 60) return 'just now';
  if (seconds < 3600) return ago(Math.floor(seconds / 60), 'minute');
  if (seconds < 86400) return ago(Math.floor(seconds / 3600), 'hour');
  if (seconds < 7 * 86400) return ago(Math.floor(seconds / 86400), 'day');
  return format(date, { dateStyle: 'long' });
}

// A duration in the largest unit of which it has at least two. `isExact`: and to which it need not be rounded.
/** @param {number} seconds */
export function formatDuration(seconds, { isExact = false } = {}) {
  const units = { days: 86400, hours: 3600, minutes: 60 };
  /** @param {[string, number]} unit */
  const fits = ([, length]) => seconds >= 2 * length && !(isExact && seconds % length);
  const [unit, length] = Object.entries(units).find(fits) ?? ['s', 1];
  return `${Math.round(seconds / length)} ${unit}`;
}
