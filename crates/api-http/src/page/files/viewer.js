// The one view for a large file, for dragging through its day, and for the time lapse. It reads the files and puts
// the parts together; player.js moves. Whenever the player rests, the URL names the file that is shown.

import { call, read, refusal } from './calls.js';
import { controls, omissions } from './controls.js';
import { el, lastPart, name, parent, problem, setText, size, toFile, toFolder, waiting } from './dom.js';
import { swipes, toggleZoom } from './gestures.js';
import { hourRow, readHours } from './hours.js';
import { icon } from './items.js';
import { large } from './picture.js';
import { Player } from './player.js';
import { Reels } from './reel.js';
import { ahead, dayOfFile, hourOfFile, moment, titleOf, UNKNOWN_DAY } from './times.js';
import { fileTools } from './tools.js';
import { offerUndo } from './trash.js';

const lookUp = (/** @type {string} */ key) => read('/-/file', { key, ahead: ahead() });

/** @param {View} view @param {URLSearchParams} asked @param {Routes} routes */
export async function viewer(view, asked, routes) {
  const key = asked.get('file');
  const folder = key === null ? (asked.get('folder') ?? '') : parent(key);
  const shown = new Viewer(view, folder, routes);
  if (key !== null) await shown.open(key, false);
  else await shown.openDay(asked.get('day') ?? '', Number(asked.get('hour')), asked.get('lapse') !== 'paused');
}

class Viewer {
  #back = el('a', { class: 'beside', title: 'Back to the list' }, icon('back'));
  #album = name('');
  #title = name('');
  #stage = el('div', { class: 'stage' }, waiting());
  #caption = el('figcaption');
  #omissions = el('div', { class: 'omissions' });
  #zoom = el('button', { type: 'button', class: 'zoom', title: 'Enlarge', 'aria-pressed': 'false' }, icon('zoom'));
  #status = el('p', { class: 'unseen', role: 'status' });
  #reels = new Reels();
  #player = new Player(this.#stage, {
    changed: () => this.#update(),
    rested: (placeholder) => this.#sharpen(placeholder),
    ranOut: () => this.#goTo(this.#player.beside(1), true),
  });
  #controls = controls(this.#player, { step: (direction) => this.#step(direction), toggle: () => this.#toggle() });
  #hours = hourRow(
    (hour) => toFolder(this.#folder, { day: this.#day, lapse: 'paused', hour }),
    (_, first) => this.#goTo(first, this.#player.mode === 'playing'),
  );
  #tools = fileTools((key, trashId) => this.#leaveDeleted(key, trashId));
  // The day whose hours are shown.
  #day = '';
  /** @type {Responses['/-/file'] | undefined} */
  #found;
  // Grows whenever a file that is being opened is no longer wanted.
  #turn = 0;
  #isOpening = false;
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
    this.#back.href = toFolder(folder);
    this.#album.textContent = lastPart(folder);
    const heading = el('h1', { tabindex: '-1' }, el('small', {}, this.#album), ' ', this.#title);
    view.root.classList.add('viewer');
    view.root.append(
      el('div', { class: 'bar' }, this.#back, heading, this.#status),
      el('figure', {}, this.#stage, this.#omissions, this.#caption),
    );
    view.keys = { Escape: () => routes.go(this.#back.href) };
    view.refresh = () => this.#refresh();
    view.leave = () => {
      // Its question would be asked above another picture.
      for (const dialog of document.querySelectorAll('dialog')) dialog.close('no');
      this.#turn++;
      this.#isOpening = false;
      this.#reels.clear();
      this.#player.suspend('stepping');
      if (this.#found) this.#resume = () => this.open(this.#player.file.key, false);
    };
  }

  // Opens the first file from this hour on, or else the last hour that has files.
  /** @param {string} day @param {number} hour @param {boolean} plays */
  async openDay(day, hour, plays) {
    this.#back.href = toFolder(this.#folder, { day });
    try {
      const firsts = await this.#showHours(day);
      const first = firsts.slice(hour).find(Boolean) ?? firsts.filter(Boolean).at(-1);
      if (first) await this.open(first.key, plays && this.#view.root.isConnected);
      else this.#stage.replaceChildren(el('p', {}, 'There are no pictures of this time.'));
    } catch (error) {
      this.#stage.replaceChildren(problem(refusal(error)));
    }
  }

  // Shows a file at once, and then reads its reel.
  /** @param {string} key @param {boolean} plays */
  async open(key, plays) {
    const turn = ++this.#turn;
    const player = this.#player;
    if (plays) player.suspend('playing');
    try {
      const found = await lookUp(key);
      // A question that has come up meanwhile is about the picture that is shown.
      if (this.#found && (turn !== this.#turn || document.querySelector('dialog[open]'))) return;
      if (!this.#found) this.#addControls(found.has_day);
      this.#found = found;
      this.#folder = found.folder;
      this.#isOpening = true;
      const { file, earlier, later } = found;
      player.suspend(player.mode === 'playing' ? 'playing' : 'stepping');
      player.load({ files: [file], before: earlier, after: later }, key);
      if (player.mode !== 'playing') player.rest();
      // The viewer works without the hours and without a reel, one file at a time.
      if (found.has_day && dayOfFile(file) !== this.#day) this.#showHours(dayOfFile(file)).catch(() => {});
      const reel = file.kind !== 'other' && (await this.#reels.around(found.folder, file).catch(() => null));
      if (this.#found !== found) return;
      this.#isOpening = false;
      if (reel) player.load(reel, key);
      if (player.mode === 'playing' && turn === this.#turn) player.play();
    } catch (error) {
      if (this.#found && turn !== this.#turn) return;
      if (!this.#found) return this.#stage.replaceChildren(problem(refusal(error)));
      player.rest();
      this.#caption.replaceChildren(problem(refusal(error)));
    }
  }

  /** @param {boolean} hasHours */
  #addControls(hasHours) {
    const player = this.#player;
    this.#controls.root.append(this.#zoom);
    if (hasHours) this.#stage.parentElement?.before(this.#hours.root);
    this.#view.root.append(this.#controls.root, this.#tools.root);
    this.#view.keys = {
      ...this.#view.keys,
      ' ': () => this.#toggle(),
      ArrowLeft: () => this.#step(-1),
      ArrowRight: () => this.#step(1),
      Home: () => player.step(0),
      End: () => player.step(Infinity),
      Delete: () => {
        player.rest();
        this.#tools.remove();
      },
    };
    swipes(this.#stage, (direction) => this.#step(direction));
    // Several pictures would pass before the finger is lifted. In an enlarged picture, it may have come to pan.
    this.#tools.root.addEventListener('pointerdown', () => player.rest());
    this.#stage.addEventListener('pointerdown', () => {
      if (player.mode === 'playing' && !player.isZoomed) player.rest();
    });
    this.#tools.root.addEventListener('click', () => player.rest(), { capture: true });
    this.#stage.addEventListener('click', () => player.rest());
    this.#stage.addEventListener('dblclick', (event) => this.#toggleZoom(event));
    this.#zoom.addEventListener('click', () => this.#toggleZoom());
    this.#controls.root.addEventListener('change', () => this.#update());
  }

  /** @param {string} day */
  async #showHours(day) {
    this.#day = day;
    this.#hours.fill([]);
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
    } else if (!this.#isOpening) {
      this.#turn++;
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
    if (player.mode === 'playing') player.rest();
    // `open` starts it once the reel is there.
    else if (this.#isOpening) player.suspend('playing');
    else player.play(player.isAtEndOfDay ? 0 : player.at);
    this.#update();
  }

  /** @param {MouseEvent} [point] */
  #toggleZoom(point) {
    toggleZoom(this.#stage, point);
    this.#zoom.setAttribute('aria-pressed', String(this.#player.isZoomed));
    if (this.#player.file.kind === 'picture' && this.#player.mode === 'resting') {
      this.#sharpen(this.#stage.querySelector('img')?.currentSrc);
    }
  }

  #update() {
    const { file, mode } = this.#player;
    this.#view.root.dataset.mode = mode;
    setText(this.#album, lastPart(this.#folder));
    setText(this.#title, titleOf(file));
    setText(this.#omissions, omissions(this.#player));
    this.#controls.update();
    this.#hours.mark(file.time ? hourOfFile(file) : undefined);
    this.#tools.update(file, this.#found?.trash_s);
    const list = toFolder(this.#folder, this.#found?.has_day ? { day: dayOfFile(file) } : {});
    const origin = `/${history.state?.from}`;
    this.#back.href = origin.startsWith(`${list}&until=`) ? origin : list;
  }

  /** @param {string} [placeholder] */
  #sharpen(placeholder) {
    const { file, isZoomed } = this.#player;
    const title = `${titleOf(file)}, ${lastPart(this.#folder)}`;
    const details = file.is_dated ? name(lastPart(file.key)) : moment(file);
    this.#caption.replaceChildren(el('span', {}, details, ' · ', size(file.size)));
    this.#stage.replaceChildren(large(file, title, this.#caption, { placeholder, isZoomed }));
    this.#view.entitle(title);
    this.#status.textContent = `${titleOf(file)}. ${omissions(this.#player)}`;
    this.#view.readdress(toFile(file.key));
  }

  // Resumes after the view was left, and looks for a picture that has arrived after the last one.
  async #refresh() {
    this.#resume?.();
    this.#resume = undefined;
    const { file, reel } = this.#player;
    if (!this.#found || this.#isOpening || this.#player.beside(1)) return;
    const found = await call('GET', '/-/file', { key: file.key, ahead: ahead() }).catch(() => null);
    if (!found?.later) return;
    reel.after = found.later;
    this.#reels.clear();
    this.#day = '';
    this.#update();
  }

  /** @param {string} key @param {string | null | undefined} trashId */
  #leaveDeleted(key, trashId) {
    const player = this.#player;
    const { go, forget } = this.#routes;
    forget(key);
    offerUndo(key, trashId, go);
    const other = player.file.key === key ? (player.beside(-1) ?? player.beside(1)) : player.file;
    if (this.#view.root.isConnected) go(other ? toFile(other.key) : this.#back.href, { isBeside: true });
  }
}
