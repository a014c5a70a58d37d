// The one view for a large file, for dragging through its day, and for the time lapse. It reads the files and puts
// the parts together; player.js moves. Whenever the player rests, the URL names the file that is shown.

import { readWithRetry, toApiError } from './api.js';
import { controls, omissionsText } from './controls.js';
import { albumTitle, baseName, bdi, el, errorParagraph, fileUrl, folderUrl, formatSize, loadingNote, parentFolder, setContent, setText } from './dom.js';
import { onSwipe, panByMouse, toggleZoom } from './gestures.js';
import { hourRow, readHours } from './hours.js';
import { icon } from './items.js';
import { largePreview } from './picture.js';
import { Player } from './player.js';
import { openingReel, Reels, withFile, withNewFiles } from './reel.js';
import { clock, dayAndTime, dayOf, dayOfFile, hourOfFile, titleOf, UNKNOWN_DAY, zoneQuery } from './times.js';
import { viewerActions } from './viewer-actions.js';

// The first page of a day's list has this many files.
const LIST_PAGE_FILES = 60;

const readFileInfo = (/** @type {string} */ key) => readWithRetry('/-/file', { key, ...zoneQuery() });

/** @param {View} view @param {URLSearchParams} params @param {Routes} routes */
export async function openViewer(view, params, routes) {
  const key = params.get('file');
  const folder = key === null ? (params.get('folder') ?? '') : parentFolder(key);
  const shown = new Viewer(view, folder, routes);
  const { wantedPlace } = view;
  if (wantedPlace) await shown.open(wantedPlace.id, Boolean(wantedPlace.isPlaying));
  else if (key !== null) await shown.open(key, false);
  else await shown.openDay(params.get('day') ?? '', Number(params.get('hour')), params.get('lapse') !== 'paused');
}

class Viewer {
  #back = el('a', { class: 'beside', title: 'Back to the list' }, icon('back'));
  #album = bdi('');
  #title = bdi('');
  #stage = el('div', { class: 'stage' }, loadingNote());
  #caption = el('figcaption');
  #details = bdi('');
  #outdated = el('div', { class: 'problem outdated', role: 'status' });
  #omissions = el('div', { class: 'omissions' });
  #zoom = el('button', { type: 'button', class: 'zoom', title: 'Enlarge', 'aria-pressed': 'false' }, icon('zoom'));
  #status = el('p', { class: 'unseen', role: 'status' });
  #reels = new Reels();
  #player = new Player(this.#stage, {
    changed: () => this.#update(),
    rested: (placeholder) => {
      this.#showLarge(placeholder);
      this.#actions.checkKept();
    },
    ranOut: () => this.#goTo(this.#player.beside(1), true),
  });
  #controls = controls(this.#player, { step: (direction) => this.#step(direction), toggle: () => this.#toggle() });
  #hours = hourRow(
    (hour) => folderUrl(this.#folder, { day: this.#day, lapse: 'paused', hour }),
    (_, first) => this.#goTo(first, this.#player.mode === 'playing'),
  );
  #actions = viewerActions({
    deleted: (key) => this.#leaveDeleted(key),
    restored: (key) => this.#routes.go(fileUrl(key), { isBeside: location.search.startsWith('?file') }),
    failed: () => this.#refresh(true),
  });
  // The day whose hours are shown.
  #day = '';
  /** @type {Responses['/-/file'] | undefined} */
  #fileInfo;
  // Grows whenever a file that is being opened is no longer wanted.
  #generation = 0;
  #isReadingReel = false;
  #isRefreshing = false;
  #isCatchUpDue = false;
  /** @type {(() => void) | undefined} */
  #resume;
  #view;
  #folder;
  #routes;

  /** @param {View} view @param {string} folder @param {Routes} routes */
  constructor(view, folder, routes) {
    this.#view = view;
    this.#folder = folder;
    this.#routes = routes;
    this.#back.href = folderUrl(folder);
    this.#album.textContent = albumTitle(folder);
    const heading = el('h1', { tabindex: '-1' }, el('small', {}, this.#album), ' ', this.#title);
    view.root.classList.add('viewer');
    view.root.append(
      el('div', { class: 'bar' }, this.#back, heading, this.#status),
      el('figure', {}, this.#stage, this.#omissions, this.#outdated, this.#caption),
    );
    view.keys = { Escape: () => routes.go(this.#back.href) };
    view.refresh = (isReturn) => this.#refresh(isReturn);
    // The URL names the file only while the player rests.
    view.place = () => (this.#fileInfo ? { id: this.#player.file.key, isPlaying: this.#player.mode === 'playing' } : view.wantedPlace);
    view.leave = () => {
      this.#generation++;
      this.#reels.expire();
      this.#day = '';
      this.#player.suspend('stepping');
      if (this.#fileInfo) this.#resume = () => this.open(this.#player.file.key, false);
    };
  }

  // Opens the first file from this hour on, or else the last hour that has files.
  /** @param {string} day @param {number} hour @param {boolean} plays */
  async openDay(day, hour, plays) {
    this.#back.href = folderUrl(this.#folder, { day });
    try {
      const firsts = await this.#showHours(day);
      const first = firsts.slice(hour).find(Boolean) ?? firsts.filter(Boolean).at(-1);
      if (first) await this.open(first.key, plays && this.#view.root.isConnected);
      else this.#stage.replaceChildren(el('p', {}, 'There are no pictures of this time.'));
    } catch (error) {
      this.#stage.replaceChildren(errorParagraph(toApiError(error)));
    }
    if (!this.#fileInfo) this.#resume = () => this.openDay(day, hour, false);
  }

  // Shows a file at once, and then reads its reel.
  /** @param {string} key @param {boolean} plays */
  async open(key, plays) {
    const generation = ++this.#generation;
    const player = this.#player;
    if (plays) player.suspend('playing');
    try {
      const found = await readFileInfo(key);
      // A question that has come up meanwhile is about the picture that is shown.
      if (this.#fileInfo && (generation !== this.#generation || document.querySelector('dialog[open]'))) return;
      if (!this.#fileInfo) this.#addControls(found.has_day);
      this.#fileInfo = found;
      this.#folder = found.folder;
      const { file, earlier, later } = found;
      player.suspend(player.mode === 'playing' ? 'playing' : 'stepping');
      player.load({ files: [file], before: earlier, after: later }, key);
      if (player.mode !== 'playing') player.rest();
      // The viewer works without the hours and without a reel, one file at a time.
      if (found.has_day && dayOfFile(file) !== this.#day) this.#showHours(dayOfFile(file)).catch(() => {});
      this.#isReadingReel = true;
      // Whether a day that begins with a video has any pictures shows only in its whole reel.
      const waitsForReel = file.kind === 'video';
      if (player.mode === 'playing' && !waitsForReel) {
        const opening = await openingReel(found.folder, file).catch(() => null);
        if (this.#fileInfo !== found) return;
        this.#useReel(opening);
        if (player.mode === 'playing' && generation === this.#generation) player.play();
      }
      const reel = await this.#readReel();
      if (this.#fileInfo !== found) return;
      this.#isReadingReel = false;
      this.#useReel(reel);
      if (player.mode !== 'playing' || !waitsForReel || generation !== this.#generation) return;
      if (player.reel.files.some(({ kind }) => kind === 'picture')) player.play();
      else player.playVideos();
    } catch (error) {
      if (this.#fileInfo && generation !== this.#generation) return;
      if (!this.#fileInfo) this.#resume = () => this.open(key, false);
      if (!this.#fileInfo) return this.#stage.replaceChildren(errorParagraph(toApiError(error)));
      player.rest();
      this.#caption.replaceChildren(errorParagraph(toApiError(error)));
    }
  }

  async #readReel() {
    const { file } = this.#player;
    if (file.kind === 'other' || !this.#view.root.isConnected) return null;
    return this.#reels.around(this.#folder, file).catch(() => null);
  }

  /** @param {Reel | null} reel */
  #useReel(reel) {
    const { file } = this.#player;
    if (reel) this.#player.load(withFile(reel, file), file.key);
  }

  /** @param {boolean} hasHours */
  #addControls(hasHours) {
    const player = this.#player;
    this.#controls.root.append(this.#zoom);
    if (hasHours) this.#stage.parentElement?.before(this.#hours.root);
    this.#view.root.append(this.#controls.root, this.#actions.root);
    this.#view.keys = {
      ...this.#view.keys,
      ' ': () => this.#toggle(),
      ArrowLeft: () => this.#step(-1),
      ArrowRight: () => this.#step(1),
      Home: () => player.step(0),
      End: () => player.step(Infinity),
      Delete: () => {
        player.rest();
        this.#actions.remove();
      },
    };
    onSwipe(this.#stage, (direction) => this.#step(direction));
    panByMouse(this.#stage);
    // Several pictures would pass before the finger is lifted. In an enlarged picture, it may have come to pan.
    this.#actions.root.addEventListener('pointerdown', () => player.rest());
    this.#stage.addEventListener('pointerdown', () => {
      if (player.mode === 'playing' && !player.isZoomed) player.rest();
    });
    this.#actions.root.addEventListener('click', () => player.rest(), { capture: true });
    this.#stage.addEventListener('click', () => player.rest());
    this.#stage.addEventListener('dblclick', (event) => this.#toggleZoom(event));
    this.#stage.addEventListener('click', (event) => {
      if (event.target instanceof HTMLAnchorElement && event.target.download) this.#actions.save(event);
    });
    this.#stage.addEventListener('error', () => this.#checkShown().catch(() => {}), { capture: true });
    for (const type of ['play', 'pause']) this.#stage.addEventListener(type, () => this.#update(), { capture: true });
    this.#zoom.addEventListener('click', () => this.#toggleZoom());
    this.#controls.root.addEventListener('change', () => this.#update());
  }

  /** @param {string} day */
  async #showHours(day) {
    if (day !== this.#day) this.#hours.fill([]);
    this.#day = day;
    const { firsts } = await readHours(this.#folder, day);
    if (day === this.#day && day !== UNKNOWN_DAY) this.#hours.fill(firsts);
    return firsts;
  }

  /** @param {StoredFile | null} file @param {boolean} plays */
  #goTo(file, plays) {
    if (!file) return;
    const index = this.#player.reel.files.findIndex(({ key }) => key === file.key);
    if (index < 0) {
      if (!plays) this.#player.rest();
      this.open(file.key, plays);
    } else {
      this.#generation++;
      if (plays) this.#player.play(index);
      else this.#player.step(index);
    }
  }

  /** @param {number} direction */
  #step(direction) {
    this.#goTo(this.#player.beside(direction), false);
  }

  #toggle() {
    const player = this.#player;
    if (player.file.kind === 'other') return;
    const wasPlaying = player.mode === 'playing';
    if (wasPlaying || player.file.kind === 'video') player.rest();
    if (wasPlaying) return;
    // A video that cannot be played says so by itself.
    if (player.video?.paused) player.video.play().catch(() => {});
    else if (player.video) player.video.pause();
    else player.play(player.isAtEndOfDay ? 0 : player.at);
    this.#update();
  }

  /** @param {MouseEvent} [point] */
  #toggleZoom(point) {
    toggleZoom(this.#stage, point);
    this.#zoom.setAttribute('aria-pressed', String(this.#player.isZoomed));
    // The node has no sharper copy than the original, and none of a picture that has been replaced.
    const isSharpest = this.#caption.querySelector('.original[aria-disabled]') || this.#outdated.firstChild;
    if (this.#player.file.kind === 'picture' && this.#player.mode === 'resting' && !isSharpest) {
      this.#showLarge(this.#stage.querySelector('img')?.currentSrc);
    }
  }

  #update() {
    const { file, mode } = this.#player;
    this.#view.root.dataset.mode = mode;
    setText(this.#album, albumTitle(this.#folder));
    setText(this.#title, titleOf(file));
    setText(this.#omissions, omissionsText(this.#player));
    this.#controls.root.hidden = file.kind === 'other';
    this.#controls.update();
    this.#hours.mark(file.time ? hourOfFile(file) : undefined);
    this.#actions.update(file, this.#fileInfo?.trash_s);
    this.#view.shownKey = file.key;
    this.#back.href = this.#routes.originWith(file.key) ?? this.#listAddress();
  }

  // A list that has the shown file on its first page.
  #listAddress() {
    const { file, reel, at } = this.#player;
    if (!this.#fileInfo?.has_day) return folderUrl(this.#folder);
    const day = dayOfFile(file);
    const isNearEnd = reel.files.length - at <= LIST_PAGE_FILES && (!reel.after || dayOfFile(reel.after) !== day);
    return folderUrl(this.#folder, { day, until: isNearEnd ? null : file.time && clock(new Date(file.time)) });
  }

  // Returns the title. Both it and the caption may say "Today".
  #showTime() {
    const { file } = this.#player;
    const title = `${titleOf(file)}, ${albumTitle(this.#folder)}`;
    setText(this.#details, file.is_dated ? baseName(file.key) : dayAndTime(file));
    this.#view.setTitle(title);
    return title;
  }

  /** @param {string} [placeholder] */
  #showLarge(placeholder) {
    const { file, isZoomed } = this.#player;
    const title = this.#showTime();
    this.#outdated.replaceChildren();
    this.#caption.replaceChildren(el('span', {}, this.#details, ' · ', formatSize(file.size)));
    this.#stage.replaceChildren(largePreview(file, title, this.#caption, { placeholder, isZoomed }));
    this.#status.textContent = `${titleOf(file)}. ${omissionsText(this.#player)}`;
    this.#view.setUrl(fileUrl(file.key));
  }

  // Everything catches up but the picture itself.
  async #refresh(isReturn = false) {
    const resume = this.#resume;
    this.#resume = undefined;
    if (resume || !this.#fileInfo) return resume?.();
    this.#update();
    this.#showTime();
    this.#isCatchUpDue ||= isReturn;
    const isFull = this.#isCatchUpDue;
    const { reel, file } = this.#player;
    const showsPresent = !reel.after || dayOfFile(file) === dayOf(new Date());
    if (this.#isRefreshing || this.#isReadingReel || !(isFull || showsPresent)) return;
    this.#isCatchUpDue = false;
    this.#isRefreshing = true;
    await Promise.allSettled([this.#checkShown(), this.#refreshReel(isFull), this.#day && this.#showHours(this.#day)]);
    this.#isRefreshing = false;
    if (this.#isCatchUpDue && this.#view.root.isConnected) this.#refresh();
  }

  /** @param {boolean} isFull */
  async #refreshReel(isFull) {
    const { reel } = this.#player;
    this.#reels.expire();
    const current = await (isFull ? this.#readReel() : withNewFiles(this.#folder, reel));
    if (this.#player.reel === reel) this.#useReel(current);
  }

  // Says if the shown file has been replaced or deleted.
  async #checkShown() {
    const { file, reel } = this.#player;
    const found = await readFileInfo(file.key).catch((error) => (toApiError(error).why === 'gone' ? null : Promise.reject(error)));
    if (this.#player.file.key !== file.key || this.#player.file.revision !== file.revision) return;
    if (!found) return setContent(this.#outdated, 'This file has been deleted or moved.');
    const reopen = el('button', { type: 'button', class: 'main', onclick: () => this.open(file.key, false) }, 'Show the new one');
    if (found.file.revision !== file.revision) return setContent(this.#outdated, 'This file has been replaced. ', reopen);
    // Without a reel, the viewer knows only a file's neighbours.
    if (!reel.until && this.#player.reel === reel) {
      reel.before = found.earlier;
      reel.after = found.later;
      this.#update();
    }
  }

  /** @param {string} key */
  async #leaveDeleted(key) {
    const player = this.#player;
    const candidates = player.file.key === key ? [player.beside(-1), player.beside(1)] : [player.file];
    // Retention may have deleted a neighbour since the reel was read.
    const found = await Promise.all(candidates.map((file) => file && readFileInfo(file.key).catch(() => null)));
    const other = found.find(Boolean)?.file;
    if (this.#view.root.isConnected) this.#routes.go(other ? fileUrl(other.key) : this.#back.href, { isBeside: true });
  }
}
