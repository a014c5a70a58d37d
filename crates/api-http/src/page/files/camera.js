// A camera: its days, and the pictures of one day.

import { read } from './calls.js';
import { el, endless, name, toFolder } from './dom.js';
import { folder as byName } from './folder.js';
import { icon, item, taken, thumbnail } from './items.js';
import { listTools } from './select.js';
import { ahead, clock, dayAfter, dayName, dayOfFile, midnight, month, UNKNOWN_DAY, weekday, withOffset } from './times.js';

const INDEXING = 'The pictures are being indexed after an upgrade. Until then, they are listed by name.';
const MORE_FOLDERS = 'There are more folders under “All files by name”.';
/** @param {string} folder */
const title = (folder) => folder.replace(/\/$/, '');

// Adds items under headings: a new one begins wherever the heading changes.
/** @type {(root: Element, kind?: string) => (heading: string, item: Node, href?: string) => void} */
function headed(root, kind = '') {
  /** @type {{ heading: string, list: Element } | null} */
  let last = null;
  return (heading, item, href) => {
    if (last?.heading !== heading) {
      last = { heading, list: el('ul', { class: `grid ${kind}`, role: 'list', 'aria-label': heading }) };
      root.append(el('h2', {}, href ? el('a', { href }, heading) : heading), last.list);
    }
    last.list.append(item);
  };
}

/** @param {View} view @param {string} folder */
export function days(view, folder) {
  const body = el('div');
  const below = el('div');
  view.root.append(el('h1', { tabindex: '-1' }, name(title(folder))), listTools(view, folder, {}), body, below);
  view.entitle(title(folder));
  // The node divides days by today's UTC offset. If it was another one then, a day of the node spans two here.
  /** @type {Set<string>} */
  const shown = new Set();
  const [addDay, addFew] = [headed(body, 'days'), headed(body)];
  /** @type {Next | undefined} */
  let next;

  /** @param {Day} day */
  function add({ first, noon, last, others = [] }) {
    const covers = [noon, last, first, ...others];
    for (const day of covers.map(dayOfFile).sort().reverse()) {
      if (shown.has(day)) continue;
      shown.add(day);
      const cover = covers.find((file) => dayOfFile(file) === day) ?? noon;
      const label = el('span', { class: 'label' }, dayName(day, weekday));
      addDay(dayName(day, month), el('li', {}, el('a', { href: toFolder(folder, { day }) }, thumbnail(cover), label)));
    }
  }

  async function more() {
    const found = await read('/-/days', { in: folder, before: next, ahead: ahead() });
    const isEmpty = next === undefined && !found.days.length && !found.files.length && found.next === null;
    if (found.is_indexing || isEmpty) {
      view.root.replaceChildren();
      byName(view, folder, null, found.is_indexing ? el('p', { class: 'notice' }, INDEXING) : '');
      return false;
    }
    for (const file of found.files) {
      const day = dayOfFile(file);
      addFew(dayName(day), item(file, taken(file)), toFolder(folder, { day }));
    }
    found.days.forEach(add);
    next = found.next;
    below.append(
      ...found.folders.map((other) =>
        el('p', {}, el('a', { href: toFolder(other) }, icon('folder'), name(title(other)))),
      ),
      found.has_more_folders ? el('p', { class: 'note' }, MORE_FOLDERS) : '',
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
  const since = midnight(day);
  if (Number.isNaN(since.getTime())) return days(view, folder);
  const time = asked.get('until');
  const until = time ? new Date(`${day}T${time}:59`) : dayAfter(since);
  const query = { in: folder, since: withOffset(since), until: withOffset(until) };

  const beside = el('nav', { class: 'beside', 'aria-label': 'Other days' });
  const body = el('div');
  view.root.append(
    el('p', { class: 'above' }, el('a', { href: toFolder(folder) }, name(title(folder)))),
    el('h1', { tabindex: '-1' }, dayName(day)),
    beside,
    listTools(view, folder, { since: query.since, until: withOffset(dayAfter(since)) }),
    body,
  );
  view.entitle(`${dayName(day)}, ${title(folder)}`);

  /** @param {StoredFile | undefined} file @param {string} label @param {string} rel */
  const to = (file, label, rel) =>
    file && el('a', { rel, href: toFolder(folder, { day: dayOfFile(file) }) }, label);
  /** @type {(file: StoredFile, shown: Node) => void} */
  let add;
  /** @type {Next | undefined} */
  let from;

  async function more() {
    const found = await read('/-/day', { ...query, from });
    const files = found.entries.filter((entry) => 'key' in entry);
    if (from === undefined) {
      const isLong = found.next !== null;
      const hasTimes = day !== UNKNOWN_DAY;
      const canPlay = hasTimes && (isLong || files.filter((file) => file.kind === 'picture').length > 1);
      const lapse = toFolder(folder, { day, lapse: 'play' });
      beside.append(
        canPlay ? el('a', { href: lapse, class: 'button' }, icon('play'), 'Time lapse') : '',
        to(found.before, 'Day before', 'prev') ?? '',
        to(found.after, 'Day after', 'next') ?? '',
        hasTimes && (isLong || time) ? jump() : '',
      );
      if (!found.entries.length) body.append(el('p', {}, 'There are no pictures of this time.'));
      // A short day is seen at a glance.
      const hasHours = isLong && hasTimes;
      const hours = headed(body);
      const all = el('ul', { class: 'grid', role: 'list' });
      if (!hasHours) body.append(all);
      add = hasHours ? (file, shown) => hours(hour(file), shown) : (file, shown) => all.append(shown);
    }
    for (const file of files) add(file, item(file, taken(file)));
    from = found.next;
    return from !== null;
  }

  /** @param {StoredFile} file */
  const hour = (file) => `${clock(new Date(file.time ?? since)).slice(0, 2)}:00`;

  // The last pictures come first, and a day can have thousands.
  function jump() {
    const input = el('input', { type: 'time', value: time });
    input.addEventListener('change', () => {
      const address = toFolder(folder, { day, until: input.value || undefined });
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
