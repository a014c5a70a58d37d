// The line about the cluster, and its alerts with their advice. The node judges; this only shows.

import { call, emit, events } from './calls.js';
import { diskSize, el, find, name, sentence } from './dom.js';
import { shortTime } from './times.js';

const PERIOD_MS = 5_000;
const CLOSE_PERIOD_MS = 1_000;
// A board that reaches too few others needs five seconds to be sure.
const TIMEOUT_MS = 8_000;
// A static file needs no other board, so it shows sooner whether this one is gone.
const PROBE_AFTER_MS = 1_500;
const PROBE_TIMEOUT_MS = 3_000;
// The key in the browser's storage for the problems that were folded away, one id a line.
const FOLDED = 'folded';

const banner = find(HTMLElement, '#trouble');
const [list, toggle] = [find(HTMLElement, 'div', banner), find(HTMLElement, 'button', banner)];

// What the node reported last, and when.
/** @type {ClusterState | null} */
export let cluster = null;
export let received = new Date(0);
// When the node last responded to any call. At first, it has just served the page.
let lastContact = new Date();
// Why the last call failed, if that was the fault of the board or the network.
/** @type {{ why?: Why, message: string } | null} */
export let trouble = null;
let shown = '';
let wake = () => {};

// In other views, a probe could wait behind thumbnails.
const isWatchedClosely = () => new URLSearchParams(location.search).has('cluster');

export const lookNow = () => wake();
export const lacksQuorum = () => !!cluster?.alerts.some(({ alert }) => alert === 'no-quorum');
// It names no board: the browser cannot tell a dead board from a power cut, or from being away from home.
export const noConnection = () => `No connection since ${shortTime(lastContact)}`;

// Emits `state` whenever what is exported above may have changed.
export async function watch() {
  events.addEventListener('answered', () => {
    lastContact = new Date();
    if (trouble) {
      trouble = null;
      show();
    }
  });
  events.addEventListener('refused', ({ detail }) => {
    if (detail.why !== 'silent') lastContact = new Date();
    if (detail.why === 'silent' || detail.why === 'away') trouble = detail;
    else if (detail.why === 'login' || detail.why === 'ended') [cluster, trouble] = [null, null];
    else return;
    show();
  });
  document.addEventListener('visibilitychange', lookNow);
  events.addEventListener('login', lookNow);
  for (;;) {
    /** @type {Promise<void>} */
    const next = new Promise((resolve) => {
      wake = resolve;
    });
    if (document.visibilityState === 'visible') await look();
    setTimeout(wake, isWatchedClosely() && cluster ? CLOSE_PERIOD_MS : PERIOD_MS);
    await next;
  }
}

async function look() {
  let isPending = true;
  const probe = async () => {
    while (isPending && isWatchedClosely()) {
      /** @type {RequestInit} */
      const options = { method: 'HEAD', cache: 'no-store', signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) };
      const response = await fetch('/-/page/icon.svg', options).catch(() => null);
      if (!response && isPending) {
        trouble = { why: 'silent', message: '' };
        return show();
      }
      await new Promise((resolve) => {
        setTimeout(resolve, PROBE_AFTER_MS);
      });
    }
  };
  setTimeout(probe, PROBE_AFTER_MS);
  const state = await call('GET', '/-/state', {}, { timeout: TIMEOUT_MS }).catch(() => null);
  isPending = false;
  if (!state) return;
  [cluster, received] = [state, new Date()];
  show();
}

function show() {
  const line = find(HTMLElement, '#cluster');
  const text = summary();
  if (line.textContent !== text) line.textContent = text;
  const problems = found();
  const now = problems.map((problem) => problem.textContent).join('\n');
  // Screen readers read everything again that is replaced.
  if (now !== shown) list.replaceChildren(...problems);
  banner.hidden = !problems.length;
  shown = now;
  // A new problem unfolds the banner, and so does one that comes back.
  if (cluster && !trouble) remember(folded().filter((id) => ids().includes(id)));
  fold(ids().every((id) => folded().includes(id)));
  const reason = obstacle();
  for (const note of document.querySelectorAll('[data-waiting]')) {
    note.textContent = reason || note.getAttribute('data-waiting');
    note.className = reason ? 'notice' : 'waiting';
  }
  emit('state');
}

// Why nothing can be read now, if that is so.
function obstacle() {
  const then = 'This page goes on by itself';
  if (trouble?.why === 'silent') return `Nothing can be shown without a connection. ${then} once it is back.`;
  if (lacksQuorum()) return `Nothing can be shown without a quorum: most boards must be up. ${then} once they are.`;
  return trouble && `Nothing can be shown now. ${sentence(trouble.message)} ${then}.`;
}

// Without the figures in their messages, which change all the time.
const ids = () => [...list.querySelectorAll('p')].map(({ dataset }) => dataset.id ?? 'board');

function folded() {
  try {
    return localStorage.getItem(FOLDED)?.split('\n') ?? [];
  } catch {
    return [];
  }
}

/** @param {string[]} all */
function remember(all) {
  try {
    localStorage.setItem(FOLDED, all.join('\n'));
  } catch {
    // A browser that stores nothing refuses the login cookie too.
  }
}

/** @param {boolean} isFolded */
function fold(isFolded) {
  const count = list.children.length;
  const label = !isFolded ? 'Hide' : count > 1 ? `Show all ${count}` : 'Show';
  if (toggle.textContent !== label) toggle.textContent = label;
  toggle.setAttribute('aria-expanded', String(!isFolded));
}
toggle.addEventListener('click', () => {
  const isFolded = toggle.getAttribute('aria-expanded') === 'true';
  remember(isFolded ? [...new Set([...folded(), ...ids()])] : []);
  fold(isFolded);
});

function summary() {
  if (!cluster) return '';
  const { boards, room: space } = cluster;
  const up = boards.filter((board) => board.is_up).length;
  if (trouble?.why === 'silent') return 'No connection';
  const count = up === boards.length ? `All ${up} boards up` : `${up} of ${boards.length} boards up`;
  const available = `${diskSize(space.spare_bytes)} available`;
  if (boards.length === 1) return `The board is up · ${available}`;
  // Each picture is on all boards.
  const least = space.is_certain ? `${available} on the fullest, ${space.board}` : `${available} on ${space.board}`;
  // On a phone, the line may end between the two, but not within the second.
  return `${count} · ${least.replaceAll(' ', '\u00a0')}`;
}

// One element for each thing that is wrong.
function found() {
  const here = cluster?.boards.find((board) => board.is_here)?.name ?? 'The board';
  if (trouble?.why === 'silent') {
    const advice = 'Check this device’s network, and the power of the boards. This page goes on by itself.';
    return [problem([`${noConnection()}.`], advice, others())];
  }
  const alerts = (cluster?.alerts ?? []).map(alertOf);
  if (trouble?.why === 'away' && !lacksQuorum()) {
    return [problem([name(here), ' cannot answer now.'], sentence(trouble.message), others()), ...alerts];
  }
  return alerts;
}

/** @param {Alert} alert */
export function alertOf({ alert: condition, subject, severity, message, advice, since_ms: since }) {
  const when = since !== null && `Since ${shortTime(new Date(since))}.`;
  // A board's name keeps its spelling.
  const text = message.startsWith(subject) ? `${message}.` : sentence(message);
  const paragraph = problem([name(text)], when, withCommands(advice));
  Object.assign(paragraph.dataset, { alert: condition, severity, id: `${condition} ${severity} ${subject}` });
  return paragraph;
}

// Commands come between backticks.
/** @param {string} text */
export const withCommands = (text) => text.split('`').map((part, at) => (at % 2 ? el('code', {}, part) : part));

/** @param {Leaf[]} what @param {...(Leaf | Leaf[])} hints */
const problem = (what, ...hints) =>
  el('p', {}, el('strong', {}, ...what), ...hints.flatMap((hint) => (hint ? [' ', hint] : [])));

// Links to the same view at the other boards, which log the browser in there.
export function others() {
  const known = (cluster?.boards ?? []).filter((board) => !board.is_here && board.address);
  // To a board that is cut off, all others seem down.
  const up = known.filter((board) => board.is_up);
  const links = (up.length ? up : known).map((board) =>
    el('a', { href: elsewhere(board), class: 'elsewhere' }, 'Open ', name(board.name)),
  );
  return links.length ? links : 'You can open another board instead.';
}

// The same view at another board; `null` if its address is unknown.
/** @param {Board} board */
export function elsewhere({ name: board, address }) {
  if (!address || !cluster) return null;
  const here = cluster.boards.find((other) => other.is_here)?.name;
  const [, domain] = location.hostname.match(/^[^.]+(\.(?:local|lan|home\.arpa))$/) ?? [];
  const isByName = domain && location.hostname === (here + domain).toLowerCase();
  const host = isByName ? `${board}${domain}:${address.split(':').pop()}` : address;
  const pass = cluster.pass ? `#pass=${cluster.pass}` : '';
  return `${location.protocol}//${host}/${location.search}${pass}`;
}
