// The line about the cluster, and its alerts with their advice. The node judges; this only shows.

import { call, events } from './calls.js';
import { el, name, sentence, size } from './dom.js';
import { shortTime } from './times.js';

const PERIOD_MS = 5_000;
// A board that reaches too few others needs five seconds to be sure.
const TIMEOUT_MS = 8_000;

// What the node reported last.
export let cluster = null;
let trouble = null;
let shown = '';

export function watch() {
  events.addEventListener('answered', () => {
    if (trouble) {
      trouble = null;
      show();
    }
  });
  events.addEventListener('refused', ({ detail }) => {
    if (['silent', 'away'].includes(detail.why)) {
      trouble = detail;
      show();
    }
  });
  const look = async () => {
    if (document.visibilityState === 'visible') await look.now();
    setTimeout(look, PERIOD_MS);
  };
  look.now = () =>
    call('GET', '/-/state', {}, { timeout: TIMEOUT_MS }).then(
      (state) => {
        cluster = state;
        events.dispatchEvent(new Event('state'));
        show();
      },
      () => {},
    );
  document.addEventListener('visibilitychange', () => {
    if (document.visibilityState === 'visible') look.now();
  });
  events.addEventListener('login', look.now);
  look();
}

function show() {
  const line = document.getElementById('cluster');
  const text = summary();
  if (line.textContent !== text) line.textContent = text;
  const problems = found();
  const list = document.getElementById('trouble');
  const now = problems.map((problem) => problem.textContent).join('\n');
  // Screen readers read everything again that is replaced.
  if (now !== shown) list.replaceChildren(...problems);
  list.hidden = !problems.length;
  shown = now;
}

function summary() {
  if (!cluster) return '';
  const { boards, room: space } = cluster;
  const up = boards.filter((board) => board.is_up).length;
  if (trouble?.why === 'silent') return 'No answer';
  const count = up === boards.length ? `All ${up} boards up` : `${up} of ${boards.length} boards up`;
  const free = size(space.spare_bytes);
  if (boards.length === 1) return `The board is up · ${free} free`;
  // Each picture is on all boards.
  const least = space.is_certain ? `least free space: ${free} on ${space.board}` : `${free} free on ${space.board}`;
  // On a phone, the line may end between the two, but not within the second.
  return `${count} · ${least.replaceAll(' ', '\u00a0')}`;
}

// One element for each thing that is wrong.
function found() {
  const here = cluster?.boards.find((board) => board.is_here)?.name ?? 'The board';
  if (trouble?.why === 'silent') {
    return [
      problem([name(here), ' does not answer.'], 'This page goes on by itself once it is back.', others()),
    ];
  }
  const alerts = (cluster?.alerts ?? []).map(alertOf);
  if (trouble?.why === 'away') {
    return [problem([name(here), ' cannot answer now.'], sentence(trouble.message), others()), ...alerts];
  }
  return alerts;
}

function alertOf({ alert: condition, subject, severity, message, advice, since_ms: since }) {
  const when = since !== null && `Since ${shortTime(new Date(since))}.`;
  // Commands come between backticks.
  const parts = advice.split('`').map((part, at) => (at % 2 ? el('code', {}, part) : part));
  // A board's name keeps its spelling.
  const text = message.startsWith(subject) ? `${message}.` : sentence(message);
  const paragraph = problem([name(text)], when, parts);
  Object.assign(paragraph.dataset, { alert: condition, severity });
  return paragraph;
}

const problem = (what, ...hints) =>
  el('p', {}, el('strong', {}, ...what), ...hints.flatMap((hint) => hint && [' ', hint]));

// Links to the same view at the other boards, which log the browser in there.
function others() {
  const boards = (cluster?.boards ?? []).filter((board) => !board.is_here && board.is_up && board.address);
  const links = boards.map((board) =>
    el('a', { href: elsewhere(board), class: 'elsewhere' }, 'Open ', name(board.name)),
  );
  return links.length ? links : 'You can open another board instead.';
}

function elsewhere({ name: board, address }) {
  const here = cluster.boards.find((other) => other.is_here)?.name;
  const [, domain] = location.hostname.match(/^[^.]+(\.(?:local|lan|home\.arpa))$/) ?? [];
  const isByName = domain && location.hostname === (here + domain).toLowerCase();
  const host = isByName ? `${board}${domain}:${address.split(':').pop()}` : address;
  const pass = cluster.pass ? `#pass=${cluster.pass}` : '';
  return `${location.protocol}//${host}/${location.search}${pass}`;
}
