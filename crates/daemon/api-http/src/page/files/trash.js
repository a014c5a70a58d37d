// The view of the trash.

import { readWithRetry } from './api.js';
import { runStep } from './changes.js';
import { announce, baseName, bdi, el, fileUrl, find, formatSize, parentFolder, withLiveText } from './dom.js';
import { thumbnail } from './items.js';
import { PagedList } from './list.js';
import { failureText } from './outcome.js';
import { placeReports } from './reports.js';
import { restoreFolder, selectionBar } from './restore.js';
import { restoreStep } from './steps.js';
import { fullDateTime, timeAgo } from './times.js';

// The step that restores the entry of each checkbox.
/** @type {WeakMap<Element, Step>} */
const steps = new WeakMap();

// `bucket`: empty for all.
/** @param {View} view @param {string} bucket */
export function trashView(view, bucket) {
  const list = new PagedList(view, {
    moreLabel: 'More',
    read: readPage,
    hasReached: (id, endId) => BigInt(id) <= BigInt(endId),
    end,
  });
  view.root.classList.add('trash');
  const title = el('h1', { tabindex: '-1' }, 'Trash', bucket && [' of ', bdi(bucket)]);
  view.root.replaceChildren(title, selectionBar(list.root, steps), list.root);
  placeReports();
  view.setTitle('Trash');
  view.refresh = (isReturn) => list.refresh(isReturn);
  let isOff = false;

  /** @param {string} folder @param {string} warning */
  async function offerFolder(folder, warning) {
    if (!(await restoreFolder(view.root, folder, warning))) return;
    trashView(view, bucket);
    find(HTMLElement, 'h1', view.root).focus();
  }

  // The entries stay in the order of deletion, with a heading wherever the folder changes.
  /** @param {TrashEntry} entry @returns {Group} */
  function groupOf(entry) {
    const folder = parentFolder(entry.key);
    const warning = (entry.may_restore && entry.rules_warning) || '';
    function render() {
      const button = el('button', { type: 'button', onclick: () => offerFolder(folder, warning) }, 'Restore folder');
      return [
        el('div', { class: 'folder' }, el('h2', {}, bdi(folder.slice(0, -1))), entry.may_restore && button),
        el('p', { class: 'warning' }, warning),
        el('ul', { role: 'list', 'aria-label': folder }),
      ];
    }
    return { id: folder, render };
  }

  /** @param {Next} [before] */
  async function readPage(before) {
    const { entries, next } = await readWithRetry('/-/trash', { bucket, before });
    if (next === null) {
      const trashes = await readWithRetry('/-/trashes', {});
      isOff = !trashes.some((other) => other.keep_s && (!bucket || other.name === bucket));
    }
    return { rows: entries.map((entry) => ({ id: entry.id, version: 0, group: groupOf(entry), render: () => row(entry) })), next };
  }

  /** @param {boolean} isEmpty */
  function end(isEmpty) {
    const advice = [' The trash is off. Turn it on with ', el('code', {}, 'rusty-kv bucket set NAME --trash 7d'), '.'];
    return el('p', { class: 'note' }, isEmpty ? 'The trash is empty.' : 'There is nothing older.', isOff && advice);
  }
}

/** @param {TrashEntry} entry */
function row(entry) {
  const date = entry.deleted_ms === null ? null : new Date(entry.deleted_ms);
  const when = date
    ? withLiveText(el('time', { datetime: date.toISOString(), title: fullDateTime(date) }), () => timeAgo(date))
    : 'time unknown';
  const result = el('p', { tabindex: '-1' });
  const box = el('input', { type: 'checkbox', 'aria-label': `Select ${baseName(entry.key)}` });
  const button = el('button', { type: 'button', onclick: restore }, 'Restore');
  const step = restoreStep(entry.key, { bucket: entry.bucket, id: entry.id });
  steps.set(box, step);

  step.onOutcome = (outcome) => {
    // The list keeps the outcome, although the entry leaves the trash.
    result.dataset.pinned = '';
    if (outcome.state !== 'done') return result.replaceChildren(el('span', { class: 'problem' }, failureText(outcome, 'restored')));
    const key = outcome.result;
    result.replaceChildren('Restored as ', el('a', { href: fileUrl(key) }, bdi(baseName(key))), key === entry.key ? '.' : ', because its name is taken.');
    if (document.activeElement === button) result.focus();
    box.remove();
    button.remove();
  };
  async function restore() {
    if (button.hasAttribute('aria-busy')) return;
    button.setAttribute('aria-busy', 'true');
    result.dataset.pinned = '';
    await runStep(step);
    button.removeAttribute('aria-busy');
    announce(result.textContent ?? '');
  }

  return el(
    'li',
    { 'data-trashed': entry.key },
    el('label', {}, thumbnail(entry), entry.may_restore && box),
    el('strong', {}, bdi(baseName(entry.key))),
    el('small', {}, formatSize(entry.size), ' · ', when, ' · by ', bdi(entry.by)),
    result,
    entry.may_restore && button,
  );
}
