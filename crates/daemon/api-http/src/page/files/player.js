// Moves through a reel, and decides what the stage shows and what is loaded for it. It is in one of these modes:
//
//   resting    one file is shown sharp
//   stepping   its tile is shown; the player rests unless another step follows at once
//   dragging   tiles follow a finger, and the nearest one stands in for one that has not arrived
//   playing    each picture is painted in turn, however long it takes to arrive; what is left out is counted

import { rawUrl } from './dom.js';
import { Frames } from './frames.js';
import { isDamaged, scaledUrl, thumbnail, thumbnailUrl, windowSide } from './items.js';
import { dayOfFile } from './times.js';

const REST_AFTER_MS = 150;
const AHEAD_FILES = 4;
// On each side of the current file.
export const NEIGHBOURS = 2;
// So many tiles, spread over the reel, are loaded during a drag along the day.
const OVERVIEW_TILES = 48;
// How far from the finger a tile may be that stands in.
const STAND_IN_FILES_MAX = 200;
const SHOWN_PER_S_MAX = 30;
// Faster speeds play tiles, which the board has ready. On a phone, tiles are sharp enough for the default speed.
const SHARP_PER_S_MAX = { narrow: 5, wide: 10 };
const NARROW_MAX_PX = 500;
// Ten pictures of this size a second fit through a link of 20 Mbit/s.
const SIDE_MAX_PX = 1280;

// At this many pictures a second, one in so many is shown.
export const strideAt = (/** @type {number} */ speed) => Math.ceil(speed / SHOWN_PER_S_MAX);
const isPicture = (/** @type {StoredFile} */ file) => file.kind === 'picture';

export class Player {
  /** @type {'resting' | 'stepping' | 'dragging' | 'playing'} */
  mode = 'stepping';
  /** @type {Reel} */
  reel = { files: [], before: null, after: null };
  at = 0;
  speed = 10;
  leftOut = { videos: 0, pictures: 0 };
  frames = new Frames(() => this.#onArrival());
  #stage;
  #owner;
  #timer = 0;
  // The position of the file that the time lapse is waiting for, or showing.
  #due = 0;
  // Grows with each change of the mode, which ends a running time lapse.
  #generation = 0;
  #wake = () => {};

  /** @param {HTMLElement} stage @param {PlayerOwner} owner */
  constructor(stage, owner) {
    this.#stage = stage;
    this.#owner = owner;
  }

  get file() {
    return this.reel.files[this.at];
  }

  // The next file in this direction, also beyond the reel.
  /** @param {number} direction @returns {StoredFile | null} */
  beside(direction) {
    return this.reel.files[this.at + direction] ?? (direction < 0 ? this.reel.before : this.reel.after);
  }

  get video() {
    return this.#stage.querySelector('video');
  }

  get isZoomed() {
    return this.#stage.classList.contains('zoomed');
  }

  get isAtEndOfDay() {
    const next = this.beside(1);
    return !next || dayOfFile(next) !== dayOfFile(this.file);
  }

  // A running time lapse goes on in the new reel.
  /** @param {Reel} reel @param {string} key */
  load(reel, key) {
    if (this.file && dayOfFile(this.file) !== dayOfFile(reel.files[0])) this.leftOut = { videos: 0, pictures: 0 };
    const dueKey = this.reel.files[this.#due]?.key;
    this.reel = reel;
    this.at = reel.files.findIndex((file) => file.key === key);
    const due = reel.files.findIndex((file) => file.key === dueKey);
    this.#due = due < 0 ? this.at : due;
    this.#wake();
    if (this.mode === 'resting') this.#wantNeighbours();
    this.#owner.changed();
  }

  rest() {
    if (this.mode === 'resting') return;
    this.#enter('resting');
    this.#wantNeighbours();
    this.#owner.changed();
    const loaded = this.#sources(this.file).find((url) => this.frames.get(url)?.image);
    this.#owner.rested(loaded ?? thumbnailUrl(this.file));
  }

  /** @param {number} index */
  step(index) {
    this.#move('stepping', index);
    this.#wantNeighbours();
    this.#timer = setTimeout(() => this.rest(), REST_AFTER_MS);
  }

  // `isFine`: the finger passes every picture.
  /** @param {number} index @param {boolean} isFine */
  drag(index, isFine) {
    this.#move('dragging', index);
    if (isFine) return this.#wantNeighbours();
    const { files } = this.reel;
    const gap = Math.ceil(files.length / OVERVIEW_TILES);
    const overview = Array.from({ length: Math.ceil(files.length / gap) }, (_, number) => number * gap);
    overview.sort((a, b) => Math.abs(a - this.at) - Math.abs(b - this.at));
    this.#wantTiles(overview.map((at) => files[at]));
  }

  async play(from = this.at) {
    if (this.mode !== 'playing') this.leftOut = { videos: 0, pictures: 0 };
    const generation = this.#enter('playing');
    this.#owner.changed();
    for (this.#due = from; ; ) {
      const begun = performance.now();
      const image = await this.#waitForDueImage(generation);
      if (generation !== this.#generation) return;
      // The title and the buttons stay with the picture that is shown, while files after it are left out.
      if (image || this.#due === this.reel.files.length - 1) this.at = this.#due;
      if (image) this.#stage.replaceChildren(image);
      else this.leftOut[isPicture(this.reel.files[this.#due]) ? 'pictures' : 'videos']++;
      this.#owner.changed();
      if (image) await afterPaint(begun + (1_000 * strideAt(this.speed)) / this.speed);
      if (generation !== this.#generation) return;
      const last = this.reel.files.length - 1;
      if (this.#due === last) return this.isAtEndOfDay ? this.rest() : this.#owner.ranOut();
      this.#due = Math.min(this.#due + strideAt(this.speed), last);
    }
  }

  // Plays the videos of the reel one after the other, for a day that has no picture for a time lapse.
  playVideos() {
    this.rest();
    const { video } = this;
    if (!video) return;
    video.onended = () => {
      if (this.video !== video || this.at === this.reel.files.length - 1) return;
      this.step(this.at + 1);
      this.playVideos();
    };

    // Browsers may start a video with sound only right after a tap. One that cannot be played says so by itself.
    video.play().catch(({ name }) => {
      if (name !== 'NotAllowedError') return;
      video.muted = true;
      video.play().catch(() => {});
    });
  }

  // Stops moving, and leaves the stage as it is until the next call.
  /** @param {'stepping' | 'playing'} mode */
  suspend(mode) {
    this.#enter(mode);
    this.frames.clear();
  }

  /** @param {Player['mode']} mode */
  #enter(mode) {
    // Nobody waits for the sharp picture any more, so the board need not make it.
    const sharp = this.mode === 'resting' && this.#stage.querySelector('img');
    if (sharp && !sharp.complete) sharp.removeAttribute('src');
    this.mode = mode;
    clearTimeout(this.#timer);
    this.#wake();
    return ++this.#generation;
  }

  /** @param {Player['mode']} mode @param {number} index */
  #move(mode, index) {
    this.#enter(mode);
    this.at = Math.max(0, Math.min(index, this.reel.files.length - 1));
    this.#showTile();
    this.#owner.changed();
  }

  #showTile() {
    if (!isPicture(this.file)) return this.#stage.replaceChildren(thumbnail(this.file));
    const { files } = this.reel;
    const reach = this.mode === 'dragging' ? STAND_IN_FILES_MAX : 0;
    for (let distance = 0; distance <= reach; distance++) {
      const image = this.tile(files[this.at - distance]) ?? this.tile(files[this.at + distance]);
      if (!image) continue;
      if (!image.isConnected) this.#stage.replaceChildren(image);
      return;
    }
  }

  // A file's tile, if it has arrived.
  /** @param {StoredFile | undefined} file */
  tile(file) {
    return file && this.frames.get(thumbnailUrl(file))?.image;
  }

  #onArrival() {
    if (this.mode === 'stepping' || this.mode === 'dragging') this.#showTile();
    if (this.mode === 'playing') this.#wake();
    else this.#owner.changed();
  }

  #wantNeighbours() {
    this.#wantTiles(this.reel.files.slice(Math.max(this.at - NEIGHBOURS, 0), this.at + NEIGHBOURS + 1));
  }

  /** @param {StoredFile[]} others */
  #wantTiles(others) {
    this.frames.want([this.file, ...others].filter(isPicture).map(thumbnailUrl));
  }

  // The URLs for playing a picture, of which the first is shown. That is the original if the node cannot scale it.
  /** @param {StoredFile} file */
  #sources(file) {
    const isNarrow = innerWidth <= NARROW_MAX_PX && !this.isZoomed;
    const isSharp = this.speed <= SHARP_PER_S_MAX[isNarrow ? 'narrow' : 'wide'];
    const side = this.isZoomed ? SIDE_MAX_PX : Math.min(windowSide(), SIDE_MAX_PX);
    const scaled = isSharp ? scaledUrl(file, side) : thumbnailUrl(file);
    const failure = this.frames.get(scaled)?.failure;
    return failure?.why === 'picture' && !isDamaged(failure) ? [rawUrl(file.key), scaled] : [scaled];
  }

  // Resolves to the picture that is due, or to nothing if it cannot be played.
  /** @param {number} generation */
  async #waitForDueImage(generation) {
    while (generation === this.#generation && isPicture(this.reel.files[this.#due])) {
      const { files } = this.reel;
      const index = this.#due;
      const coming = Array.from({ length: AHEAD_FILES }, (_, ahead) => files[index + ahead * strideAt(this.speed)]);
      this.frames.want(coming.filter((file) => file && isPicture(file)).flatMap((file) => this.#sources(file)));
      const frame = this.frames.get(this.#sources(files[index])[0]);
      if (frame) return frame.image;
      await new Promise((resolve) => {
        this.#wake = () => resolve(null);
      });
    }
    return undefined;
  }
}

// Resolves at this time, but only after the browser has painted. A hidden tab paints nothing, and so plays nothing.
/** @param {number} timeMs */
const afterPaint = (timeMs) =>
  new Promise((resolve) => {
    requestAnimationFrame(() => setTimeout(resolve, timeMs - performance.now()));
  });
