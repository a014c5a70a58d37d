// Restores several entries of the trash: those that are selected, or a folder.

import { call } from './api.js';
import { runChange } from './changes.js';
import { dismissButton, showDialog } from './dialogs.js';
import { counted, el, parentFolder } from './dom.js';
import { settle } from './outcome.js';
import { placeReports, showReport } from './reports.js';

// One call restores up to 64 files.
const FOLDER_CALL_TIMEOUT_MS = 60_000;

// The bar below the checkboxes in `list`. `steps` has the step that restores each checkbox's entry.
/** @param {HTMLElement} list @param {WeakMap<Element, Step>} steps */
export function selectionBar(list, steps) {
  const boxes = () => [...list.querySelectorAll('input')];
  const checked = () => boxes().filter((box) => box.checked);
  const status = el('p', { role: 'status' });

  function count() {
    bar.hidden = !checked().length;
    placeReports();
    status.textContent = `${counted(checked().length, 'file')} selected`;
  }
  /** @param {boolean} isChecked */
  function checkAll(isChecked) {
    for (const box of boxes()) box.checked = isChecked;
    count();
  }
  // The newest comes first, and so gets its name back. "Done" stops it after the present file.
  async function restore() {
    if (restoreButton.hasAttribute('aria-busy')) return;
    restoreButton.setAttribute('aria-busy', 'true');
    const chosen = checked().flatMap((box) => steps.get(box) ?? []);
    if (chosen.length) await runChange({ verb: 'Restored', steps: chosen, isStopped: () => Boolean(bar.hidden) });
    status.textContent = `${counted(checked().length, 'file')} selected`;
    restoreButton.removeAttribute('aria-busy');
  }

  const restoreButton = el('button', { type: 'button', class: 'main', onclick: restore }, 'Restore');
  const bar = el(
    'div',
    { class: 'selection', role: 'group', 'aria-label': 'Selected files', hidden: true },
    status,
    el(
      'div',
      { class: 'actions' },
      restoreButton,
      el('button', { type: 'button', onclick: () => checkAll(true) }, 'All shown'),
      el('button', { type: 'button', onclick: () => checkAll(false) }, 'Done'),
    ),
  );
  list.addEventListener('change', count);
  return bar;
}

// Offers this folder and those above it. Resolves to whether a restore was started, once its dialog is closed.
// `warning` is shown with the result, and may be empty.
/** @param {Element} owner @param {string} folder @param {string} warning */
export async function restoreFolder(owner, folder, warning) {
  const choice = el('select');
  for (let above = folder; above.length > 1; above = parentFolder(above)) choice.append(el('option', { value: above }, above));
  const note = 'Each file in it and in its folders gets back what it lost last, also if the list does not show it yet. Nothing is replaced.';
  const buttons = [el('button', { value: 'yes', class: 'main' }, 'Restore'), dismissButton('Cancel')];
  if (!(await showDialog(owner, 'Restore a folder', [el('label', {}, 'Folder ', choice), el('p', {}, note)], buttons))) return false;

  const status = el('p', { role: 'status' }, 'Restoring…');
  const close = dismissButton('Stop');
  const closed = showDialog(owner, 'Restore a folder', [status, el('p', { class: 'warning' }, warning)], [close]);
  status.textContent = await restoreAll(choice.value, status);
  close.textContent = 'Close';
  if (!status.isConnected) showReport().update([status.textContent, warning && ` ${warning}`]);
  await closed;
  return true;
}

// Goes on while `status` is shown, and returns what to say.
/** @param {string} folder @param {HTMLElement} status */
async function restoreAll(folder, status) {
  const total = { restored: 0, renamed: 0, moved: 0, failed: 0 };
  // A call whose reply was lost has restored files that its repetition does not count.
  let atLeast = '';
  let failureText = '';
  /** @type {Next | undefined} */
  let from;
  while (from !== null && status.isConnected) {
    const outcome = await settle((isInDoubt) => {
      if (isInDoubt) atLeast = 'at least ';
      return call('POST', '/-/restore-folder', { in: folder, from }, { timeout: FOLDER_CALL_TIMEOUT_MS });
    });
    if (outcome.state !== 'done') {
      if (outcome.state === 'unknown') atLeast = 'at least ';
      failureText += ` Stopped: ${outcome.error.message}.`;
      break;
    }

    const { restored, renamed, moved, failures, next } = outcome.result;
    total.restored += restored;
    total.renamed += renamed;
    total.moved += moved;
    total.failed += failures.length;
    if (failures.length) failureText = ` ${counted(total.failed, 'file')} not restored: ${failures[0]}.`;
    from = next;
    status.textContent = `Restored ${counted(total.restored, 'file')}…`;
  }

  return [
    `Restored ${atLeast}${counted(total.restored, 'file')}`,
    total.renamed ? `, ${total.renamed} of them under a free name.` : '.',
    total.moved === 1 ? ' 1 file was moved to another album, and stays there.' : '',
    total.moved > 1 ? ` ${total.moved} files were moved to another album, and stay there.` : '',
    failureText,
    from === null ? '' : ' You can repeat this for the rest.',
  ].join('');
}
