// A camera: its days, and the pictures of one day.

import { read } from './calls.js';
import { el, endless, lastPart, name, toFolder } from './dom.js';
import { folder as byName } from './folder.js';
import { icon, item, taken, thumbnail } from './items.js';
import { ahead, clock, dayAfter, dayOf, fullDay, midnight, month, weekday, withOffset } from './times.js';

const TOO_LARGE = 'This folder is too large to sort all its pictures by time.';
const OTHERS = ' Those without a date in their names are under “All files by name”.';
/** @param {string} folder */
const title = (folder) => folder.replace(/\/$/, '');

// Adds items under headings: a new one begins wherever the heading changes.
/** @type {(root: Element, level: 'h2' | 'h3', kind?: string) =>
 *   (heading: string, item: Node, href?: string) => void} */
function headed(root, level, kind = '') {
  /** @type {{ heading: string, list: Element } | null} */
  let last = null;
  return (heading, item, href) => {
    if (last?.heading !== heading) {
      last = { heading, list: el('ul', { class: `grid ${kind}`, role: 'list', 'aria-label': heading }) };
      root.append(el(level, {}, href ? el('a', { href }, heading) : heading), last.list);
    }
    last.list.append(item);
  };
}

/** @param {View} view @param {string} folder */
export function days(view, folder) {
  const note = el('p', { class: 'note' });
  const body = el('div');
  const below = el('div');
  view.root.append(el('h1', { tabindex: '-1' }, name(title(folder))), note, body, below);
  view.entitle(title(folder));
  // Names may have timestamps in UTC. Then the files of one name's day belong to two days here.
  /** @type {Set<string>} */
  const shown = new Set();
  // In a large folder, each form of names has days of its own.
  /** @type {Map<string | undefined, { heading: HTMLElement, add: ReturnType<typeof headed> }>} */
  const forms = new Map();
  let hasOthers = false;
  /** @type {Next | undefined} */
  let next;

  /** @param {string | undefined} form @param {string} example */
  function addTo(form, example) {
    let section = forms.get(form);
    if (!section) {
      const heading = el('h2', {}, 'Names like ', name(lastPart(example)));
      const root = el('section', {}, heading);
      body.append(root);
      section = { heading, add: headed(root, form ? 'h3' : 'h2', 'days') };
      forms.set(form, section);
      // One form alone needs no explanation.
      for (const known of forms.values()) known.heading.hidden = forms.size === 1;
    }
    return section.add;
  }

  /** @param {Day} day */
  function add({ form, first, noon, last }) {
    for (const file of [last, first]) {
      const date = new Date(file.time);
      const day = dayOf(date);
      const id = `${day} ${form}`;
      if (shown.has(id)) continue;
      shown.add(id);
      const picture = dayOf(new Date(noon.time)) === day ? noon : file;
      const link = el(
        'a',
        { href: toFolder(folder, { day, form }) },
        thumbnail(picture),
        el('span', { class: 'label' }, weekday(date)),
      );
      addTo(form, last.key)(month(date), el('li', {}, link));
    }
  }

  async function more() {
    const found = await read('/-/days', { in: folder, before: next, ahead: ahead() });
    const isFirst = next === undefined;
    hasOthers ||= found.has_others;
    if (found.is_mixed) note.textContent = TOO_LARGE + (hasOthers ? OTHERS : '');
    if (isFirst && !found.days.length && !found.files.length && found.next === null) {
      view.root.replaceChildren();
      if (found.is_mixed) note.textContent = `${TOO_LARGE} They are listed by name.`;
      byName(view, folder, null, note);
      return false;
    }
    const addFew = headed(body, 'h2');
    for (const file of found.files) {
      const date = new Date(file.time);
      addFew(fullDay(date), item(file, taken(file)), toFolder(folder, { day: dayOf(date) }));
    }
    found.days.forEach(add);
    next = found.next;
    below.append(
      ...found.folders.map((other) =>
        el('p', {}, el('a', { href: toFolder(other) }, icon('folder'), name(title(other)))),
      ),
    );
    return next !== null;
  }
  const button = endless(more, 'Earlier days');
  view.root.append(
    button,
    el('p', {}, el('a', { href: toFolder(folder, { order: 'up' }) }, 'All files by name')),
  );
}

/** @param {View} view @param {string} folder @param {URLSearchParams} asked */
export function day(view, folder, asked) {
  const day = asked.get('day') ?? '';
  const form = asked.get('form') ?? undefined;
  const since = midnight(day);
  if (Number.isNaN(since.getTime())) return days(view, folder);
  const time = asked.get('until');
  const until = time ? new Date(`${day}T${time}:59`) : dayAfter(since);
  const query = { in: folder, form, since: withOffset(since), until: withOffset(until) };

  const beside = el('nav', { class: 'beside', 'aria-label': 'Other days' });
  const body = el('div');
  view.root.append(
    el('p', { class: 'above' }, el('a', { href: toFolder(folder) }, name(title(folder)))),
    el('h1', { tabindex: '-1' }, fullDay(since)),
    beside,
    body,
  );
  view.entitle(`${fullDay(since)}, ${title(folder)}`);

  /** @param {TimedFile | undefined} file @param {string} label @param {string} rel */
  const to = (file, label, rel) =>
    file && el('a', { rel, href: toFolder(folder, { day: dayOf(new Date(file.time)), form }) }, label);
  /** @type {(file: TimedFile, shown: Node) => void} */
  let add;
  /** @type {Next | undefined} */
  let from;

  async function more() {
    const found = await read('/-/day', { ...query, from });
    const files = found.entries.filter((entry) => 'key' in entry);
    if (from === undefined) {
      const isLong = found.next !== null;
      const canPlay = isLong || files.filter((file) => file.kind === 'picture').length > 1;
      const lapse = toFolder(folder, { day, form, lapse: 'play' });
      beside.append(
        canPlay ? el('a', { href: lapse, class: 'button' }, icon('play'), 'Time lapse') : '',
        to(found.before, 'Day before', 'prev') ?? '',
        to(found.after, 'Day after', 'next') ?? '',
        isLong || time ? jump() : '',
      );
      if (!found.entries.length) body.append(el('p', {}, 'There are no pictures of this time.'));
      // A short day is seen at a glance.
      const hours = headed(body, 'h2');
      const all = el('ul', { class: 'grid', role: 'list' });
      if (!isLong) body.append(all);
      add = isLong ? (file, shown) => hours(hour(file), shown) : (file, shown) => all.append(shown);
    }
    for (const file of files) add(file, item(file, taken(file)));
    from = found.next;
    return from !== null;
  }

  /** @param {TimedFile} file */
  const hour = (file) => `${clock(new Date(file.time)).slice(0, 2)}:00`;

  // The last pictures come first, and a day can have thousands.
  function jump() {
    const input = el('input', { type: 'time', value: time });
    input.addEventListener('change', () => {
      const address = toFolder(folder, { day, form, until: input.value || undefined });
      // A link, so that it is opened as all others are.
      const link = el('a', { href: address, hidden: true });
      view.root.append(link);
      link.click();
      link.remove();
    });
    return el('label', {}, 'Go to time ', input);
  }
  view.root.append(endless(more, 'Earlier pictures'));
}
