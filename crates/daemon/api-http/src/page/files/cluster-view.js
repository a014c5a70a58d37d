// The cluster view: one verdict, the alerts, the boards, the buckets, the last backup and the mirrors. It shows what
// status-line.js polls. An access key for one folder gets no details, and sees only which boards are up.

import { boardCard } from './boards.js';
import { bucketList } from './buckets.js';
import { events } from './api.js';
import { alertParagraph, cluster, lacksQuorum, lastFailure, noConnectionText, otherBoardLinks, pollNow, receivedAt } from './status-line.js';
import { bdi, el, sentence } from './dom.js';
import { formatDuration, fullDateTime, timeAgo } from './times.js';

let update = () => {};
events.addEventListener('state', () => update());

/** @param {View} view */
export function clusterView(view) {
  const verdict = el('div', { role: 'status' });
  const facts = el('div', { class: 'facts' });
  view.root.classList.add('overview');
  view.root.append(el('h1', { tabindex: '-1' }, 'Cluster'), verdict, facts);
  view.setTitle('Cluster');
  const buckets = bucketList(() => view.root.isConnected, render);
  let couldRead = false;

  function render() {
    const canRead = !!cluster?.details && !lastFailure && !lacksQuorum();
    if (canRead && !couldRead) buckets.load();
    couldRead = canRead;
    patch(verdict, [verdictOf()]);
    patch(facts, cluster ? sections(cluster, buckets) : []);
    facts.classList.toggle('stale', isSilent());
  }
  const resume = () => {
    update = () => view.root.isConnected && render();
    render();
    pollNow();
  };
  view.refresh = (isReturn) => {
    if (couldRead) buckets.load(isReturn);
    resume();
  };
  resume();
}

const isSilent = () => lastFailure?.why === 'silent';
/** @param {Board[]} boards */
const names = (boards) =>
  boards.flatMap((board, at) => [at ? (at + 1 < boards.length ? ', ' : ' and ') : '', bdi(board.name)]);

/** @type {(cluster: ClusterState) => BoardDetails[]} */
const boards = (cluster) =>
  cluster.details?.boards ?? cluster.boards.map((board) => ({ ...board, state: board.is_up ? 'up' : 'down' }));
/** @param {BoardDetails} board */
const outageOf = (board) =>
  board.state === 'down'
    ? cluster?.alerts.find(({ alert, subject }) => alert === 'board-down' && subject === board.name)
    : undefined;

function verdictOf() {
  /** @param {'ok' | 'warning' | 'critical'} level @param {Child} title @param {...Child} more */
  const box = (level, title, ...more) =>
    el('div', { class: 'verdict', 'data-level': level }, el('strong', {}, title), el('p', {}, ...more));
  const here = bdi(cluster?.boards.find((board) => board.is_here)?.name ?? 'The board');
  if (isSilent()) {
    const asOf = cluster && 'Below is the last known state. ';
    return box('critical', noConnectionText(), asOf, el('span', { class: 'links' }, otherBoardLinks()));
  }
  if (!cluster && lastFailure) return box('critical', [here, ' cannot answer now'], sentence(lastFailure.message));
  if (!cluster) return el('p', { class: 'waiting' }, 'Asking the boards');
  const all = boards(cluster);
  const missing = all.filter((board) => board.state !== 'up');
  /** @param {string} state */
  const are = (state) => [...names(missing), missing.length === 1 ? ' is ' : ' are ', state];
  if (lacksQuorum()) {
    const why = missing.length ? are('missing') : ['the boards elect no leader'];
    return box('critical', ['No quorum: ', ...why], here, ' can neither store nor read files.');
  }
  const stopping = cluster.alerts.find((alert) => alert.stops_uploads);
  if (stopping) return box('critical', 'Pictures are not being stored', sentence(stopping.message));
  const isCritical = cluster.alerts.some(({ severity }) => severity === 'critical');
  const count = cluster.alerts.length;
  const level = isCritical ? 'critical' : missing.length || count ? 'warning' : 'ok';
  if (missing.some((board) => board.state !== 'down')) {
    return box(level, are('not responding'), 'Checking whether this lasts.');
  }
  if (missing.length) return box(level, are('down'), 'The others still have a quorum.');
  const title = all.length === 1 ? 'The board is up' : `All ${all.length} boards are up`;
  if (count) return box(level, title, count === 1 ? 'There is an alert.' : `There are ${count} alerts.`);
  const unchecked = cluster.details?.unchecked ?? [];
  return box(level, title, unchecked.length ? bdi(`Not checked: ${unchecked.join('; ')}.`) : 'No alerts.');
}

/** @param {ClusterState} cluster @param {ReturnType<typeof bucketList>} buckets */
function sections(cluster, buckets) {
  const { details } = cluster;
  /** @param {string} kind @param {string} title @param {...Child} content */
  const section = (kind, title, ...content) => el('section', { class: kind }, el('h2', {}, title), ...content);
  const all = boards(cluster);
  const cards = all.map((board) => boardCard(board, { details, outage: outageOf(board) }));
  // A board's card has the alert that it is down.
  const alerts = cluster.alerts.filter((alert) => !all.some((board) => outageOf(board) === alert));
  const shown = [
    Object.assign(section('alerts', 'Alerts', alerts.map(alertParagraph)), { hidden: !alerts.length }),
    section('boards', 'Boards', el('ul', { role: 'list' }, cards)),
  ];
  if (!details) return shown;
  return [
    ...shown,
    section('buckets', 'Buckets', buckets.content(lacksQuorum())),
    section('backup', 'Last backup', backup(details)),
    Object.assign(section('backup', 'Mirrors', details.mirrors.map(mirror)), { hidden: !details.mirrors.length }),
  ];
}

/** @param {Details['mirrors'][number]} mirror */
function mirror({ name: title, is_running: isRunning, behind_s: seconds, missed }) {
  const facts = [
    isRunning ? '' : 'not running',
    seconds ? `at most ${formatDuration(seconds)} behind` : 'up to date',
    missed ? `files deleted before they were sent: ${missed}` : '',
  ];
  return el('p', isRunning ? {} : { class: 'problem' }, `${title}: ${facts.filter(Boolean).join(', ')}`);
}

/** @param {Details} details */
function backup({ backup_age_s: seconds }) {
  if (seconds !== null) {
    const date = new Date(receivedAt.getTime() - seconds * 1000);
    return el('p', {}, el('time', { title: fullDateTime(date) }, timeAgo(date)));
  }
  if (lacksQuorum()) return el('p', { class: 'note' }, 'Unknown without a quorum.');
  return el('p', {}, 'No backup yet. Make one with ', el('code', {}, 'rusty-kv backup DIR'), '.');
}

// Gives `parent` these children by changing only what differs. So the focus and a selection stay, and screen readers
// repeat nothing.
/** @param {Element} parent @param {Node[]} wanted */
function patch(parent, wanted) {
  wanted.forEach((next, at) => {
    const old = parent.childNodes.item(at);
    if (!old) parent.append(next);
    else if (old.nodeName !== next.nodeName) old.replaceWith(next);
    else if (!(old instanceof Element && next instanceof Element)) {
      if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
    } else {
      for (const key of old.getAttributeNames()) if (!next.hasAttribute(key)) old.removeAttribute(key);
      for (const { name: key, value } of next.attributes) {
        if (old.getAttribute(key) !== value) old.setAttribute(key, value);
      }
      patch(old, [...next.childNodes]);
    }
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild?.remove();
}
