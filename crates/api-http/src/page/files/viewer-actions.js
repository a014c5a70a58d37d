// The viewer's buttons for the file that it shows: Download, Share, Keep and Delete.

import { call, checkUnchanged, toApiError } from './api.js';
import { cluster } from './status-line.js';
import { announce, baseName, el, fileUrl, find, isPlainClick, rawUrl } from './dom.js';
import { icon } from './items.js';
import { share } from './share.js';
import { formatDuration, titleOf } from './times.js';

/** @param {string} which @param {string} label */
const iconAndLabel = (which, label) => [icon(which), el('span', {}, label)];

// The buttons stay while the file changes, so that a press during the time lapse is not lost.
/** @param {(key: string, trashId?: string | null) => void} onDeleted @param {() => void} onFailure */
export function viewerActions(onDeleted, onFailure) {
  /** @type {StoredFile} */
  let file;
  let trashSeconds = 0;
  const failure = el('p', { role: 'alert', class: 'problem' });
  const download = el('a', { class: 'button', onclick: save }, iconAndLabel('download', 'Download'));
  const link = el('button', { type: 'button', onclick: () => share(file) }, iconAndLabel('share', 'Share'));
  const keepButton = el('button', { type: 'button', onclick: keep }, iconAndLabel('keep', 'Keep'));
  const keptLink = el('a', { class: 'button kept' }, iconAndLabel('keep', 'Kept'));
  const deleteButton = el('button', { type: 'button', class: 'danger', onclick: remove }, iconAndLabel('delete', 'Delete'));

  // `null` if it failed.
  /** @type {(path: '/-/keep' | '/-/delete' | '/-/move-to-trash', query: Query, button: Element) =>
   *   Promise<{ key?: string, id?: string | null } | null>} */
  async function change(path, query, button) {
    button.setAttribute('aria-busy', 'true');
    try {
      return (await call('POST', path, query)) ?? {};
    } catch (error) {
      const { why, message } = toApiError(error);
      failure.textContent = `${why === 'silent' || why === 'unknown' ? 'It may or may not be done' : 'Not done'}: ${message}.`;
      onFailure();
      return null;
    } finally {
      button.removeAttribute('aria-busy');
    }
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
      failure.textContent = `Not downloaded: ${toApiError(error).message}.`;
      onFailure();
    }
  }

  async function keep() {
    const { key, revision } = file;
    const copy = await change('/-/keep', { key, revision }, keepButton);
    if (!copy?.key || file.key !== key) return;
    keptLink.href = fileUrl(copy.key);
    keptLink.hidden = false;
    keepButton.hidden = true;
    keptLink.focus();
    announce('Kept. No rule deletes this copy.');
  }

  async function remove() {
    const { key, revision, kind } = file;
    const path = trashSeconds ? '/-/move-to-trash' : '/-/delete';
    if (deleteButton.hidden || !(await confirmDelete(kind, titleOf(file), trashSeconds))) return;
    const deleted = await change(path, { key, revision }, deleteButton);
    if (deleted) onDeleted(key, deleted.id);
  }

  /** @param {StoredFile} shown */
  function update(shown, seconds = 0) {
    if (shown.key !== file?.key || shown.revision !== file.revision) {
      keptLink.hidden = true;
      failure.textContent = '';
    }
    file = shown;
    trashSeconds = seconds;
    download.href = rawUrl(file.key);
    download.download = baseName(file.key);
    keepButton.hidden = !keptLink.hidden || file.key.startsWith('kept/') || cluster?.viewer.may_keep === false;
    deleteButton.hidden = cluster?.viewer.may_delete === false;
  }

  const buttons = [download, link, keepButton, keptLink, deleteButton];
  return { root: el('div', { class: 'tools', role: 'group', 'aria-label': 'This file' }, buttons, failure), update, remove, save };
}

// Resolves to whether somebody has agreed to delete this.
/** @type {(kind: Kind, words: string, trashSeconds?: number) => Promise<boolean>} */
function confirmDelete(kind, words, trashSeconds) {
  const dialog = find(HTMLDialogElement, '#ask');
  find(HTMLElement, 'h2', dialog).textContent = `Delete this ${kind === 'other' ? 'file' : kind}?`;
  find(HTMLElement, 'bdi', dialog).textContent = words;
  find(HTMLElement, '#consequence').textContent = trashSeconds
    ? `It stays in the trash for up to ${formatDuration(trashSeconds, { isExact: true })}.`
    : 'It cannot be brought back.';
  dialog.returnValue = '';
  dialog.showModal();
  return new Promise((resolve) => {
    // Browsers report a closed dialog with their next frame. It may be open again by then, for the next question.
    dialog.onclose = () => {
      if (!dialog.open) resolve(dialog.returnValue === 'yes');
    };
  });
}
