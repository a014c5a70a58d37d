// The line about the cluster, and its alerts with their advice. The node evaluates them; this only shows them.

import { call, emit, events } from './api.js';
import { bdi, el, find, formatSize, sentence } from './dom.js';
import { shortTime } from './times.js';

const PERIOD_MS = 5_000;
const CLUSTER_VIEW_PERIOD_MS = 1_000;
// A board that reaches too few others needs five seconds to be sure.
const TIMEOUT_MS = 8_000;
// A static file needs no other board, so it shows sooner whether this one is gone.
const PROBE_AFTER_MS = 1_500;
const PROBE_TIMEOUT_MS = 3_000;
// The key in the browser's storage for the problems that were folded away, one id a line.
const FOLDED_KEY = 'folded';

const banner = find(HTMLElement, '#trouble');
const list = find(HTMLElement, 'div', banner);
const toggle = find(HTMLElement, 'button', banner);

// What the node reported last, and when.
/** @type {ClusterState | null} */
export let cluster = null;
export let receivedAt = new Date(0);
// When the node last responded to any call, or delivered a picture. At first, it has just served the page.
let lastContact = new Date();
// Why the last call failed, if that was the fault of the board or the network.
/** @type {{ why?: Why, message: string } | null} */
export let lastFailure = null;
let shownText = '';
let wake = () => {};

// In other views, a probe could wait behind thumbnails.
const isClusterViewOpen = () => document.querySelector('.overview') !== null;

export const pollNow = () => wake();
export const lacksQuorum = () => !!cluster?.alerts.some(({ alert }) => alert === 'no-quorum');
// It names no board: the browser cannot tell a dead board from a power cut, or from being away from home.
export const noConnectionText = () => `No connection since ${shortTime(lastContact)}`;

// Emits `state` whenever what is exported above may have changed.
export async function startPolling() {
  events.addEventListener('answered', () => {
    lastContact = new Date();
    if (lastFailure) {
      lastFailure = null;
      render();
    }
  });
  events.addEventListener('picture', () => {
    lastContact = new Date();
    if (lastFailure?.why === 'silent') {
      lastFailure = null;
      render();
    }
  });
  events.addEventListener('refused', ({ detail }) => {
    if (detail.why !== 'silent') lastContact = new Date();
    if (detail.why !== 'silent' && detail.why !== 'away') return;
    lastFailure = detail;
    render();
  });
  events.addEventListener('ended', () => {
    cluster = null;
    lastFailure = null;
    render();
  });
  document.addEventListener('visibilitychange', pollNow);
  for (;;) {
    /** @type {Promise<void>} */
    const next = new Promise((resolve) => {
      wake = resolve;
    });
    if (document.visibilityState === 'visible') await poll();
    setTimeout(wake, isClusterViewOpen() && cluster ? CLUSTER_VIEW_PERIOD_MS : PERIOD_MS);
    await next;
  }
}

async function poll() {
  let isPending = true;
  const probe = async () => {
    while (isPending && isClusterViewOpen()) {
      /** @type {RequestInit} */
      const options = { method: 'HEAD', cache: 'no-store', signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) };
      const response = await fetch('/-/page/icon.svg', options).catch(() => null);
      if (!response && isPending) {
        lastFailure = { why: 'silent', message: '' };
        return render();
      }
      await new Promise((resolve) => {
        setTimeout(resolve, PROBE_AFTER_MS);
      });
    }
  };
  setTimeout(probe, PROBE_AFTER_MS);
  const state = await call('GET', '/-/state', {}, { timeout: TIMEOUT_MS, priority: 'high' }).catch(() => null);
  isPending = false;
  if (!state) return;
  if (cluster && JSON.stringify(cluster.viewer) !== JSON.stringify(state.viewer)) return void emit('other-login');
  cluster = state;
  receivedAt = new Date();
  render();
}

function render() {
  // Controls with `data-needs` stay hidden until the node has said that the access key may use them.
  const { may_keep: keep, may_delete: change, may_upload: upload } = cluster?.viewer ?? {};
  document.body.dataset.may = [keep && 'keep', change && 'change', upload && 'upload'].filter(Boolean).join(' ');

  const line = find(HTMLElement, '#cluster');
  const text = summary();
  if (line.textContent !== text) line.textContent = text;
  const problems = currentProblems();
  const now = problems.map((problem) => problem.textContent).join('\n');
  // Screen readers read everything again that is replaced.
  if (now !== shownText) list.replaceChildren(...problems);
  banner.hidden = !problems.length;
  shownText = now;
  // A new problem unfolds the banner, and so does one that comes back.
  if (cluster && !lastFailure) saveFolded(loadFolded().filter((id) => problemIds().includes(id)));
  fold(problemIds().every((id) => loadFolded().includes(id)));
  const reason = outageText();
  for (const note of document.querySelectorAll('[data-waiting]')) {
    note.textContent = reason || note.getAttribute('data-waiting');
    note.className = reason ? 'notice' : 'waiting';
  }
  emit('state');
}

// Why nothing can be read now, if that is so.
function outageText() {
  const then = 'This page goes on by itself';
  if (lastFailure?.why === 'silent') return `Nothing can be shown without a connection. ${then} once it is back.`;
  if (lacksQuorum()) return `Nothing can be shown without a quorum: most boards must be up. ${then} once they are.`;
  return lastFailure && `Nothing can be shown now. ${sentence(lastFailure.message)} ${then}.`;
}

// Without the figures in their messages, which change all the time.
const problemIds = () => [...list.querySelectorAll('p')].map(({ dataset }) => dataset.id ?? 'board');

function loadFolded() {
  try {
    return localStorage.getItem(FOLDED_KEY)?.split('\n') ?? [];
  } catch {
    return [];
  }
}

/** @param {string[]} all */
function saveFolded(all) {
  try {
    localStorage.setItem(FOLDED_KEY, all.join('\n'));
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
  saveFolded(isFolded ? [...new Set([...loadFolded(), ...problemIds()])] : []);
  fold(isFolded);
});

function summary() {
  if (!cluster) return '';
  const { boards, room: space } = cluster;
  const up = boards.filter((board) => board.is_up).length;
  if (lastFailure?.why === 'silent') return 'No connection';
  const count = up === boards.length ? `All ${up} boards up` : `${up} of ${boards.length} boards up`;
  const available = `${formatSize(space.spare_bytes)} available`;
  if (boards.length === 1) return `The board is up · ${available}`;
  // Each picture is on all boards.
  const least = space.is_certain ? `${available} on the fullest, ${space.board}` : `${available} on ${space.board}`;
  // On a phone, the line may end between the two, but not within the second.
  return `${count} · ${least.replaceAll(' ', '\u00a0')}`;
}

// One element for each thing that is wrong.
function currentProblems() {
  const here = cluster?.boards.find((board) => board.is_here)?.name ?? 'The board';
  if (lastFailure?.why === 'silent') {
    const advice = 'Check this device’s network, and the power of the boards. This page goes on by itself.';
    return [problem([`${noConnectionText()}.`], advice, otherBoardLinks())];
  }
  const alerts = (cluster?.alerts ?? []).map(alertParagraph);
  if (lastFailure?.why === 'away' && !lacksQuorum()) {
    return [problem([bdi(here), ' cannot answer now.'], sentence(lastFailure.message), otherBoardLinks()), ...alerts];
  }
  return alerts;
}

/** @param {Alert} alert */
export function alertParagraph({ alert: condition, subject, severity, message, advice, since_ms: since }) {
  const when = since !== null && `Since ${shortTime(new Date(since))}.`;
  // A board's name keeps its spelling.
  const text = message.startsWith(subject) ? `${message}.` : sentence(message);
  const paragraph = problem([bdi(text)], when, withCommands(advice));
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
export function otherBoardLinks() {
  const known = (cluster?.boards ?? []).filter((board) => !board.is_here && board.address);
  // To a board that is cut off, all others seem down.
  const up = known.filter((board) => board.is_up);
  const links = (up.length ? up : known).map((board) =>
    el('a', { href: urlAtBoard(board), class: 'elsewhere' }, 'Open ', bdi(board.name)),
  );
  return links.length ? links : 'You can open another board instead.';
}

// The same view at another board; `null` if its address is unknown.
/** @param {Board} board */
export function urlAtBoard({ name: board, address }) {
  if (!address || !cluster) return null;
  const here = cluster.boards.find((other) => other.is_here)?.name;
  const [, domain] = location.hostname.match(/^[^.]+(\.(?:local|lan|home\.arpa))$/) ?? [];
  const isByName = domain && location.hostname === (here + domain).toLowerCase();
  const host = isByName ? `${board}${domain}:${address.split(':').pop()}` : address;
  const pass = cluster.pass ? `#pass=${cluster.pass}` : '';
  return `${location.protocol}//${host}/${location.search}${pass}`;
}
