// The line about the cluster, and what is wrong with it and what to do.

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

const known = new Map();

// The time so many seconds ago. It stays the same while nothing happens, whatever is lost by rounding.
function ago(what, seconds) {
  const then = new Date(Date.now() - seconds * 1000);
  if (!known.has(what) || Math.abs(known.get(what) - then) > 30_000) known.set(what, then);
  return known.get(what);
}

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
  const { boards, room: space, unchanged_s: unchanged } = cluster;
  const up = boards.filter((board) => board.is_up).length;
  if (trouble?.why === 'silent') return 'No answer';
  const count = up === boards.length ? `All ${up} boards up` : `${up} of ${boards.length} boards up`;
  const since = shortTime(ago('boards', unchanged));
  const free = size(space.spare_bytes);
  if (boards.length === 1) return `The board is up since ${since} · ${free} free`;
  // Each picture is on all boards.
  const least = space.is_certain ? `least free space: ${free} on ${space.board}` : `${free} free on ${space.board}`;
  // On a phone, the line may end between the two, but not within the second.
  return `${count} since ${since} · ${least.replaceAll(' ', '\u00a0')}`;
}

// One element for each thing that is wrong.
function found() {
  const here = cluster?.boards.find((board) => board.is_here)?.name ?? 'The board';
  if (trouble?.why === 'silent') {
    return [
      problem([name(here), ' does not answer.'], 'This page goes on by itself once it is back.', others()),
    ];
  }
  if (trouble?.why === 'away') {
    return [problem([name(here), ' cannot answer now.'], sentence(trouble.message), others())];
  }
  if (!cluster) return [];
  const problems = [];
  const silent = cluster.boards.filter((board) => !board.is_up);
  if (!cluster.is_led) {
    problems.push(
      problem(['Too few boards reach each other.'], 'Switch on the others, and check their network.'),
    );
  }
  for (const board of silent) {
    const away =
      board.silent_s === null
        ? ' is away.'
        : ` has been away since ${shortTime(ago(board.name, board.silent_s))}.`;
    problems.push(
      problem(
        [name(board.name), away],
        cluster.is_led && 'Nothing is lost, and the others go on.',
        'Check its power and its network.',
      ),
    );
  }
  if (cluster.is_full) {
    problems.push(
      problem(
        ['The cards are full, and no new pictures are stored.'],
        'Delete some, or let a bucket delete its oldest ones: ',
        el('code', {}, 'rusty-kv bucket set cams --when-full delete-oldest'),
      ),
    );
  } else if (cluster.is_short) {
    problems.push(
      problem([name(cluster.room.board), ' is short of space.'], 'Delete something that you do not need.'),
    );
  }
  if (cluster.alarm) problems.push(problem(['Something needs you: '], cluster.alarm));
  return problems;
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
