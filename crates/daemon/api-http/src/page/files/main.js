// Shows the view that the URL names:
//   /                                       the cameras and albums
//   /?folder=kept/                          what people keep
//   /?folder=cams/front/                    the days of a camera, or a folder
//   /?folder=cams/front/&day=2026-12-20     the pictures of a day; with &until=15:59, from that minute backwards
//   /?folder=...&day=...&lapse=play         the viewer, playing that day; or &lapse=paused; with &hour=15, from then on
//   /?file=cams/front/1.jpg                 the viewer, at one file
//   /?trash                                 what was deleted or replaced; of one bucket, /?trash=cams
//   /?cluster                               the boards, the alerts, the buckets and the last backup
// Views that were left are kept for a while, so that going back leads to the same place in them.
// Every view catches up when it comes back into sight, and polls while it shows the present.

import { events } from './api.js';
import { daysView } from './camera.js';
import * as cluster from './status-line.js';
import { dayView } from './day.js';
import { closeDialogs } from './dialogs.js';
import { el, find, isPlainClick, itemOf, updateLiveTexts } from './dom.js';
import { folderView } from './folder.js';
import { clusterView } from './cluster-view.js';
import { savedPlace, savePlace } from './place.js';
import { clearReports, placeReports } from './reports.js';
import { beginSession, hasLoginLink } from './session.js';
import { keptView, startView } from './start.js';
import { midnight } from './times.js';
import { trashView } from './trash.js';
import './upload.js';
import { openViewer } from './viewer.js';

const CACHED_VIEWS_MAX = 10;
const REFRESH_MS = 15_000;
const content = find(HTMLElement, '#content');
/** @type {Map<number, View>} */
const views = new Map();
// `null` before and after the login.
/** @type {View | null} */
let current = null;
let refreshedAtMs = Date.now();

function show({ isBack = false, isFirst = false } = {}) {
  const reached = current?.shownKey;
  if (current) leave(current);
  const id = history.state?.id ?? 0;
  const before = isBack ? views.get(id) : null;
  current = before?.address === location.search ? before : createView(isFirst ? savedPlace() : undefined);
  current.reached = reached;
  views.delete(id);
  views.set(id, current);
  if (views.size > CACHED_VIEWS_MAX) views.delete([...views.keys()][0]);
  content.replaceChildren(current.root);
  placeReports();
  for (const [image, source] of current.stopped) image.src = source;
  document.title = current.title;
  for (const link of /** @type {NodeListOf<HTMLAnchorElement>} */ (document.querySelectorAll('header nav a'))) {
    const isHere = link.search === location.search && !location.search.startsWith('?file');
    if (isHere) link.setAttribute('aria-current', 'page');
    else link.removeAttribute('aria-current');
  }
  scrollTo(0, current.scroll);
  if (!isFirst) (current.focus ?? current.root.querySelector('h1'))?.focus({ preventScroll: true });
  if (current === before) refresh(true);
}

/** @param {boolean} isReturn */
function refresh(isReturn) {
  if (document.visibilityState !== 'visible') return;
  // A computer that has slept sends no event.
  const hasSlept = Math.abs(Date.now() - refreshedAtMs) > 2 * REFRESH_MS;
  refreshedAtMs = Date.now();
  updateLiveTexts();
  current?.refresh?.(isReturn || hasSlept);
}

// Pictures that are still on their way would keep others waiting.
/** @param {View} view */
function leave(view) {
  closeDialogs();
  clearReports({ keepsUndo: true });
  view.leave?.();
  view.scroll = scrollY;
  const focus = document.activeElement;
  view.focus = focus instanceof HTMLElement && view.root.contains(focus) ? focus : null;
  const loading = [...view.root.querySelectorAll('img')].filter((image) => image.src && !image.complete);
  view.stopped = loading.map((image) => [image, image.src]);
  for (const image of loading) image.removeAttribute('src');
}

/** @param {Place} [wantedPlace] */
function createView(wantedPlace) {
  const params = new URLSearchParams(location.search);
  const root = el('div', { class: 'view' });
  /** @param {string} title */
  const setTitle = (title) => {
    view.title = `${title} – rusty-kv`;
    if (view === current) document.title = view.title;
  };
  /** @param {string} address */
  const setUrl = (address) => {
    if (view !== current || view.address !== location.search) return;
    history.replaceState(history.state, '', address);
    view.address = location.search;
  };
  /** @type {View} */
  const view = { root, address: location.search, title: 'rusty-kv', scroll: 0, focus: null, stopped: [], wantedPlace, setTitle, setUrl };
  const key = params.get('file');
  const name = params.get('folder');
  const isDay = !Number.isNaN(midnight(params.get('day') ?? '').getTime());
  if (key !== null) openViewer(view, params, { go, originWith });
  else if (params.has('cluster')) clusterView(view);
  else if (params.has('trash')) trashView(view, params.get('trash') ?? '');
  else if (name === null) startView(view);
  else if (name === 'kept/' && !params.has('order')) keptView(view);
  else if (params.has('lapse') && isDay) openViewer(view, params, { go, originWith });
  else if (isDay) dayView(view, name, params, go);
  else if (params.has('order') || !name) folderView(view, name, params.get('order'));
  else daysView(view, name);
  return view;
}

// `isBeside`: the new view stands for the present one, and going back leads to where that was opened from.
/** @type {Go} */
function go(address, { isBeside = false } = {}) {
  const { search } = new URL(address, location.href);
  const { id = 0, from } = history.state ?? {};
  // There it is as it was left.
  if (search === from) {
    history.back();
    return;
  }
  if (isBeside) history.replaceState({ id, from }, '', address);
  else history.pushState({ id: Math.max(...views.keys(), id) + 1, from: location.search }, '', address);
  show();
}

// The URL of the view from which the present one was opened, if that lists this file.
/** @param {string} key */
function originWith(key) {
  const origin = [...views.values()].reverse().find(({ address }) => address === history.state?.from);
  return origin && itemOf(origin.root, key) ? `/${origin.address}` : undefined;
}

events.addEventListener('removed', ({ detail: key }) => {
  for (const { root } of views.values()) itemOf(root, key)?.remove();
});

document.addEventListener('click', (event) => {
  const link = event.target instanceof Element ? event.target.closest('a') : null;
  if (!current || !link?.href || !isPlainClick(event) || event.defaultPrevented) return;
  if (link.getAttribute('href') === '#content') content.focus();
  else if (link.origin !== location.origin || link.pathname !== '/' || link.hash) return;
  else go(link.href);
  event.preventDefault();
});

addEventListener('keydown', (event) => {
  const own = `input:not([type=range]), select, video, dialog${event.key === ' ' ? ', button' : ''}`;
  const isOwn = event.target instanceof Element && event.target.closest(own);
  const isTyping = isOwn || event.altKey || event.ctrlKey || event.metaKey;
  const act = isTyping ? null : current?.keys?.[event.key];
  if (!act) return;
  event.preventDefault();
  act();
});

addEventListener('scroll', () => current?.scrolled?.(), { passive: true });

addEventListener('popstate', () => {
  // Somebody has opened a link that logs in where the page was open already.
  if (hasLoginLink()) location.reload();
  else if (current) show({ isBack: true });
});

events.addEventListener('ended', () => {
  if (current) leave(current);
  current = null;
  // A video that has only left the page would go on loading.
  for (const video of [...views.values()].flatMap(({ root }) => [...root.querySelectorAll('video')])) {
    video.removeAttribute('src');
    video.load();
  }
  views.clear();
  savePlace(null);
});

events.addEventListener('changed', () => refresh(true));

document.addEventListener('visibilitychange', () => {
  // A phone may discard a hidden tab without a further event.
  savePlace(current);
  refresh(true);
});
addEventListener('pagehide', () => savePlace(current));
setInterval(() => refresh(false), REFRESH_MS);
history.scrollRestoration = 'manual';
if (await beginSession()) {
  cluster.startPolling();
  show({ isFirst: true });
}
