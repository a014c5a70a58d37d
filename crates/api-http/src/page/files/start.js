// The cameras, each with its newest picture. Kept pictures are shown in the same way.

import { read } from './calls.js';
import { el, name, problem, toFile, toFolder } from './dom.js';
import { thumbnail } from './items.js';
import { age, ahead, full } from './times.js';

// Looking through very many folders takes several calls.
const CALLS_MAX = 10;
// How many earlier files are tried if the newest picture turns out to be damaged.
const EARLIER_MAX = 8;

// `within`: only the cameras in this folder, whose name is left out.
export function start(view, title = 'Cameras', within = undefined) {
  const list = el('ul', { class: 'cameras', role: 'list', 'aria-label': title });
  const note = el('div', {}, el('p', { class: 'waiting' }, 'Looking for pictures'));
  view.root.append(el('h1', { tabindex: '-1' }, title), list, note);
  view.entitle(title);
  const tiles = new Map();

  const look = async () => {
    const cameras = new Map();
    let found = {};
    for (let calls = 0; calls < CALLS_MAX && found.next !== null; calls++) {
      found = await read('/-/cameras', { in: within, from: found.next, ahead: ahead() });
      for (const camera of found.cameras) cameras.set(camera.folder, camera.newest);
    }
    for (const [folder, tile] of tiles)
      if (!cameras.has(folder)) {
        tile.remove();
        tiles.delete(folder);
      }
    for (const [folder, newest] of cameras) {
      if (!tiles.has(folder)) tiles.set(folder, tileOf(folder, within));
      tiles.get(folder).update(newest);
    }
    const sorted = [...cameras.keys()].map((folder) => tiles.get(folder).root);
    if (sorted.some((tile, at) => list.children[at] !== tile)) list.replaceChildren(...sorted);
    note.replaceChildren(...(cameras.size ? [] : within ? nothingKept() : nothingYet(found.has_buckets)));
  };
  view.refresh = () => look().catch((refused) => note.replaceChildren(problem(refused)));
  view.refresh();
}

function tileOf(folder, within = '') {
  const when = el('time');
  const picture = el('a', { class: 'newest' });
  const title = folder.slice(within.length).replace(/\/$/, '') || folder;
  const root = el(
    'li',
    {},
    picture,
    el('h2', {}, el('a', { href: toFolder(folder) }, name(title))),
    el('p', {}, when),
  );
  let shown = null;
  const show = (file, tries) => {
    const newest = shown;
    const tryEarlier = async () => {
      let earlier = file;
      for (let left = tries; left > 0; left--) {
        ({ earlier } = await read('/-/file', { key: earlier.key, ahead: ahead() }).catch(() => ({})));
        if (!earlier || shown !== newest) return;
        if (earlier.kind === 'picture') return show(earlier, left - 1);
      }
    };
    const next = thumbnail(file, `Newest picture of ${title}`, tryEarlier);
    const image = next.querySelector('img');
    const change = () => {
      picture.href = toFile(file.key);
      picture.replaceChildren(next);
    };
    // The old picture stays until the new one is there.
    if (!picture.firstChild || !image) return change();
    image.loading = 'eager';
    image.addEventListener('load', change, { once: true });
    image.addEventListener('error', change, { once: true });
  };
  return {
    root,
    remove: () => root.remove(),
    update(file) {
      const date = file.time && new Date(file.time);
      when.textContent = date ? age(date) : 'time unknown';
      if (date) {
        when.dateTime = date.toISOString();
        when.title = full(date);
      }
      if (shown === file.revision) return;
      shown = file.revision;
      show(file, EARLIER_MAX);
    },
  };
}

const nothingKept = () => [
  el(
    'p',
    {},
    'Nothing is kept yet. ',
    el('strong', {}, 'Keep'),
    ' below a picture makes a copy here, which no rule deletes.',
  ),
];

function nothingYet(hasBuckets) {
  const line = (text) => el('pre', {}, el('code', {}, text));
  return [
    el('h2', {}, 'There are no pictures yet'),
    el(
      'p',
      {},
      'Every folder with pictures is shown here as a camera. To store the first one, type on a board:',
    ),
    ...(hasBuckets ? [] : [line('sudo rusty-kv bucket create cams')]),
    line('sudo rusty-kv upload cams/front/first.jpg PICTURE.jpg'),
    el(
      'p',
      {},
      'A camera of your own needs an access key, which also prints the line to type there: ',
      el('code', {}, 'sudo rusty-kv key new front-door --role add --prefix cams/front/'),
    ),
  ];
}
