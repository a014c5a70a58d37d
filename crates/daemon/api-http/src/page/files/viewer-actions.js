// The viewer's buttons for the file that it shows: Download, Share, Keep and Delete.

import { call, checkUnchanged, toApiError } from './api.js';
import { runChange } from './changes.js';
import { confirmDelete } from './dialogs.js';
import { baseName, bdi, el, fileUrl, isPlainClick, rawUrl } from './dom.js';
import { icon } from './items.js';
import { clearReports, showReport } from './reports.js';
import { share } from './share.js';
import { cluster } from './status-line.js';
import { deleteStep, keepStep } from './steps.js';
import { formatDuration, titleOf } from './times.js';

/** @param {string} which @param {string} label */
const iconAndLabel = (which, label) => [icon(which), el('span', {}, label)];
/** @param {FileVersion} a @param {FileVersion} [b] */
const isSameVersion = (a, b) => a.key === b?.key && a.revision === b.revision;

// The buttons stay while the file changes, so that a press during the time lapse is not lost.
/** @param {{ deleted(key: string): void, restored(key: string): void, failed(): void }} on */
export function viewerActions(on) {
  /** @type {StoredFile} */
  let file;
  let trashSeconds = 0;
  const download = el('a', { class: 'button', onclick: save }, iconAndLabel('download', 'Download'));
  const link = el('button', { type: 'button', onclick: () => share(root, file) }, iconAndLabel('share', 'Share'));
  const keepButton = el('button', { type: 'button', 'data-needs': 'keep', onclick: keep }, iconAndLabel('keep', 'Keep'));
  const keptLink = el('a', { class: 'button kept' }, iconAndLabel('keep', 'Kept'));
  const deleteButton = el('button', { type: 'button', class: 'danger', 'data-needs': 'change', onclick: remove }, iconAndLabel('delete', 'Delete'));
  const root = el('div', { class: 'tools', role: 'group', 'aria-label': 'This file' }, download, link, keepButton, keptLink, deleteButton);

  /** @param {Element} button @param {Change} change */
  async function run(button, change) {
    button.setAttribute('aria-busy', 'true');
    if (!(await runChange({ ...change, isSingle: true }))) on.failed();
    button.removeAttribute('aria-busy');
  }

  /** @param {Event} click */
  async function save(click) {
    if (!isPlainClick(click)) return;
    click.preventDefault();
    const link = el('a', { href: download.href, download: download.download });
    try {
      await checkUnchanged(file);
      link.click();
    } catch (error) {
      showReport().update([bdi(link.download), ` · Not downloaded: ${toApiError(error).message}.`]);
      on.failed();
    }
  }

  async function keep() {
    const kept = file;
    /** @param {string[]} keys */
    const onDone = ([copy]) => {
      if (!isSameVersion(kept, file)) return;
      showKept(copy);
      keptLink.focus();
    };
    await run(keepButton, { verb: 'Kept', steps: [keepStep(kept)], onDone });
  }

  async function remove() {
    const doomed = file;
    const consequence = trashSeconds
      ? `It stays in the trash for up to ${formatDuration(trashSeconds, { isExact: true })}.`
      : 'It cannot be brought back.';
    const steps = [deleteStep(doomed, trashSeconds > 0)];
    const question = `Delete this ${doomed.kind === 'other' ? 'file' : doomed.kind}?`;
    if (!cluster?.viewer.may_delete || !(await confirmDelete(root, question, bdi(titleOf(doomed)), consequence))) return;
    await run(deleteButton, { verb: 'Deleted', steps, onDone: () => on.deleted(doomed.key), onUndone: ([key]) => on.restored(key) });
  }

  // `copy`: the key under which the shown file is kept, if that is known.
  /** @param {string | null} copy */
  function showKept(copy) {
    if (copy) keptLink.href = fileUrl(copy);
    keptLink.hidden = !copy;
    keepButton.hidden = Boolean(copy) || file.key.startsWith('kept/');
  }

  // Asks whether the shown file is kept. Without an answer, *Keep* is offered, which does no harm.
  async function checkKept() {
    const { key, revision } = file;
    if (key.startsWith('kept/') || cluster?.viewer.may_keep === false) return;
    const found = await call('GET', '/-/kept', { key, revision }, { isOptional: true, priority: 'low' }).catch(() => null);
    if (found?.key && isSameVersion({ key, revision }, file)) showKept(found.key);
  }

  /** @param {StoredFile} shown */
  function update(shown, seconds = 0) {
    const previous = file;
    file = shown;
    trashSeconds = seconds;
    if (isSameVersion(shown, previous)) return;

    download.href = rawUrl(file.key);
    download.download = baseName(file.key);
    showKept(null);
    // An error about one picture does not stay below the next.
    if (previous) clearReports({ keepsUndo: true });
  }

  return { root, update, checkKept, remove, save };
}
