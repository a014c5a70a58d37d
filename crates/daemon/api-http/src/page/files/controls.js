// The viewer's controls for moving: a strip of the neighbours, a slider for the day, steps, Play, and the speed.

import { counted, el, fileUrl, isPlainClick, setText } from './dom.js';
import { onDrag } from './gestures.js';
import { icon } from './items.js';
import { NEIGHBOURS, strideAt } from './player.js';
import { clock, clockWithSeconds } from './times.js';

/** @typedef {import('./player.js').Player} Player */

const SPEEDS = [2, 5, 10, 30, 120];
// A drag on the strip moves by one picture for this distance.
const STRIP_STEP_PX = 16;
// As in viewer.css.
const THUMB_PX = 24;

/** @param {Player} player @param {{ step(direction: number): void, toggle(): void }} actions */
export function controls(player, { step, toggle }) {
  const parts = [
    strip(player),
    slider(player),
    stepLink(player, -1, step),
    playButton(player, toggle),
    stepLink(player, 1, step),
  ];
  const roots = parts.map(({ root }) => root);
  return {
    root: el('div', { class: 'player', role: 'group', 'aria-label': 'Time lapse' }, roots, speedChoice(player)),
    update: () => parts.forEach((part) => part.update()),
  };
}

// What the viewer has to say about pictures that it does not show.
/** @param {Player} player */
export function omissionsText({ speed, leftOut: { videos, pictures }, reel }) {
  const leftOut = [videos && counted(videos, 'video'), pictures && `${counted(pictures, 'picture')} that cannot be shown`];
  const sentences = [
    strideAt(speed) > 1 && `This speed shows 1 picture in ${strideAt(speed)}.`,
    videos + pictures > 0 && `Left out: ${leftOut.filter(Boolean).join(' and ')}.`,
    reel.isHour && 'This day is so full that the slider covers one hour.',
  ];
  return sentences.filter(Boolean).join(' ');
}

// It draws only tiles that the player has, and so requests nothing. Keys and screen readers use the slider instead.
/** @param {Player} player */
function strip(player) {
  const cells = Array.from({ length: 2 * NEIGHBOURS + 1 }, () => el('span', {}, icon('video')));
  const root = el('div', { class: 'strip', 'aria-hidden': 'true' }, cells);
  let from = 0;
  onDrag(root, {
    begin() {
      from = player.at;
      player.drag(from, true);
    },
    move: (_, distance) => player.drag(from - Math.trunc(distance / STRIP_STEP_PX), true),
    end(tapped) {
      if (tapped !== null) player.step(from + Math.floor((tapped / root.clientWidth) * cells.length) - NEIGHBOURS);
      player.rest();
    },
  });
  function update() {
    for (const [position, cell] of cells.entries()) {
      const file = player.reel.files[player.at + position - NEIGHBOURS];
      const tile = player.tile(file);
      cell.dataset.kind = file?.kind ?? '';
      cell.style.backgroundImage = tile ? `url("${tile.src}")` : '';
    }
  }
  return { root, update };
}

// The track handles pointers itself, because an iPhone moves a slider only by its thumb.
/** @param {Player} player */
function slider(player) {
  const input = el('input', { type: 'range', 'aria-label': 'Time of day' });
  input.addEventListener('input', () => player.step(input.valueAsNumber));
  const track = el('div', { class: 'track' }, input);
  const first = el('small', { 'aria-hidden': 'true' });
  const last = el('small', { 'aria-hidden': 'true' });
  /** @param {number} x */
  function follow(x) {
    const fraction = (x - THUMB_PX / 2) / (track.clientWidth - THUMB_PX);
    player.drag(Math.round(fraction * (player.reel.files.length - 1)), false);
  }
  onDrag(track, { begin: follow, move: follow, end: () => player.rest() });
  /** @param {StoredFile} file */
  const timeOf = ({ time }, write = clock) => (time ? write(new Date(time)) : '');
  function update() {
    const { files } = player.reel;
    input.max = String(files.length - 1);
    input.valueAsNumber = player.at;
    input.setAttribute('aria-valuetext', `${timeOf(player.file, clockWithSeconds)} (${player.at + 1} of ${files.length})`);
    setText(first, timeOf(files[0]));
    setText(last, timeOf(files[files.length - 1]));
  }
  return { root: el('div', { class: 'slider' }, first, track, last), update };
}

/** @param {Player} player @param {number} direction @param {(direction: number) => void} step */
function stepLink(player, direction, step) {
  const [rel, label, which] = direction < 0 ? ['prev', 'Earlier', 'left'] : ['next', 'Later', 'right'];
  const root = el('a', { rel, class: `beside ${rel}`, title: label }, icon(which));
  root.addEventListener('click', (event) => {
    if (!isPlainClick(event)) return;
    event.preventDefault();
    step(direction);
  });
  function update() {
    const other = player.beside(direction);
    if (other) root.href = fileUrl(other.key);
    else root.removeAttribute('href');
  }
  return { root, update };
}

/** @param {Player} player @param {() => void} toggle */
function playButton(player, toggle) {
  const root = el('button', { type: 'button', class: 'main', onclick: toggle });
  function update() {
    const label = player.mode === 'playing' || player.video?.paused === false ? 'Pause' : 'Play';
    root.disabled = player.file.kind !== 'video' && player.reel.files.length === 1 && player.isAtEndOfDay;
    if (root.title === label) return;
    root.title = label;
    root.setAttribute('aria-label', label);
    root.replaceChildren(icon(label.toLowerCase()));
  }
  return { root, update };
}

/** @param {Player} player */
function speedChoice(player) {
  const options = SPEEDS.map((speed) => el('option', { value: speed, selected: speed === player.speed }, `${speed}/s`));
  const choice = el('select', { 'aria-label': 'Pictures a second', title: 'Pictures a second' }, options);
  choice.addEventListener('change', () => {
    player.speed = Number(choice.value);
  });
  return choice;
}
