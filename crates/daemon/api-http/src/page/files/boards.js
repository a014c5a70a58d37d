// The card of one board in the cluster view.

import { urlAtBoard, withCommands } from './status-line.js';
import { bdi, el, formatSize } from './dom.js';
import { formatDuration, shortTime } from './times.js';

const ROLES = { leader: 'Leader', voter: 'Follower', learner: 'Learner' };
const STATES = { up: 'Up', down: 'Down', unresponsive: 'Not responding' };
// A node forecasts its disk once it has run for this long.
const FORECAST_AFTER_S = 3_600;

// `outage`: its alert `board-down`.
/** @param {BoardDetails} board @param {{ details?: Details, outage?: Alert }} context */
export function boardCard(board, { details, outage }) {
  const { state } = board;
  const since = board.since_ms ?? outage?.since_ms;
  const role = board.role && (board.role === 'learner' || board.state === 'up') ? ROLES[board.role] : null;
  const tag = role && el('span', { class: `tag ${board.role}` }, role);
  return el(
    'li',
    { 'data-board': board.name, 'data-state': state },
    el('div', { class: 'title' }, el('h3', {}, bdi(board.name)), tag),
    el('p', { class: 'state' }, STATES[state], since ? ` since ${shortTime(new Date(since))}` : null),
    el('div', { class: 'advice', 'data-alert': outage?.alert }, outage && withCommands(outage.advice)),
    el('dl', {}, board.readings && details && [...readingRows(board.name, board.readings), ...sharedAddressRows(board, details)]),
    el('p', { class: 'own' }, pageLink(board)),
  );
}

/** @param {string} term @param {...Child} value */
const row = (term, ...value) => [el('dt', {}, term), el('dd', {}, ...value)];

// With a shared address, every board announces the name.
/** @param {BoardDetails} board @param {Details} details */
function sharedAddressRows(board, { shared_address: address, shared_name: common }) {
  if (board.holds_address) return [row('Holds', el('strong', {}, 'shared address ', address))];
  if (board.announces_name && !address) return [row('Announces', el('strong', {}, bdi(common ?? 'shared name')))];
  return [];
}

/** @param {string} board @param {Readings} values */
function readingRows(board, values) {
  const { version, free_bytes: free, spare_bytes: spare, disk_bytes: disk, sync_p99_us: sync } = values;
  // The colour changes where the alerts about free space begin.
  const reserve = free - spare;
  const marks = disk && { max: disk, low: disk - 2 * reserve, high: disk - reserve - 1, optimum: 0 };
  const used = disk && [
    `${formatSize(disk - free)} of ${formatSize(disk)} used`,
    el('meter', { ...marks, value: disk - free, 'aria-label': `Disk use of ${board}` }),
  ];
  const quiet = values.uptime_s === null ? 'not reported' : 'too few recent writes';
  return [
    values.refill ? row('Fetching', refillProgress(board, values.refill)) : null,
    used ? row('Disk', used) : null,
    row('Available', spare ? formatSize(spare) : el('strong', { class: 'problem' }, 'none')),
    row('Forecast', forecast(values)),
    row('Sync latency', sync === null ? quiet : `99\u00a0% within ${sync / 1000}\u00a0ms`),
    row('Version', bdi(version)),
  ];
}

/** @param {string} board @param {Refill} progress */
function refillProgress(board, { fetched, total, left_s: seconds }) {
  const left = seconds === null ? '' : `, about ${formatDuration(seconds)} left`;
  return [
    `${fetched.toLocaleString('en-GB')} of ${total.toLocaleString('en-GB')} files${left}`,
    el('progress', { max: total, value: fetched, 'aria-label': `Files that ${board} has fetched` }),
  ];
}

/** @param {Readings} readings */
function forecast({ spare_bytes: spare, full_in_s: seconds, uptime_s: uptime }) {
  if (!spare) return 'full now';
  if (seconds !== null) return `full in about ${formatDuration(seconds)}`;
  if (uptime === null) return 'none';
  return uptime < FORECAST_AFTER_S ? 'not known yet' : 'not filling up';
}

/** @param {Board} board */
function pageLink(board) {
  const href = urlAtBoard(board);
  if (board.is_here && (!href || new URL(href).host === location.host)) return 'Serves this page';
  return href && [el('a', { href }, 'Open the page of ', bdi(board.name)), board.is_here && ' (serves this one)'];
}
