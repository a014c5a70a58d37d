// Restores several entries of the trash: those that are selected, or a folder.

import { call, toApiError } from './api.js';
import { dismissButton, showDialog } from './dialogs.js';
import { counted, el, parentFolder } from './dom.js';

// One call restores up to 64 files.
const FOLDER_CALL_TIMEOUT_MS = 60_000;

// The bar below the checkboxes in `list`. `restorers` has the function that restores each checkbox's entry.
/** @param {HTMLElement} list @param {WeakMap<Element, Restorer>} restorers */
export function selectionBar(list, restorers) {
  const boxes = () => [...list.querySelectorAll('input')];
  const checked = () => boxes().filter((box) => box.checked);
  const status = el('p', { role: 'status' });

  function count() {
    bar.hidden = !checked().length;
    status.textContent = `${counted(checked().length, 'file')} selected`;
  }
  /** @param {boolean} isChecked */
  function checkAll(isChecked) {
    for (const box of boxes()) box.checked = isChecked;
    count();
  }
  // The newest comes first, and so gets its name back. It stops at a failure that is not about one file.
  async function restore() {
    if (bar.hasAttribute('aria-busy')) return;
    bar.setAttribute('aria-busy', 'true');
    const chosen = checked();
    let done = 0;
    let reason = '';
    for (const box of chosen) {
      if (!box.checked) continue;
      status.textContent = `Restored ${done} of ${counted(chosen.length, 'file')}…`;
      const refused = await restorers.get(box)?.();
      if (refused) reason = `: ${refused.message}`;
      else done++;
      if (refused && refused.why !== 'changed') break;
    }
    status.textContent = `Restored ${done < chosen.length ? `${done} of ` : ''}${counted(chosen.length, 'file')}${reason}.`;
    bar.removeAttribute('aria-busy');
  }

  const bar = el(
    'div',
    { class: 'selection', role: 'group', 'aria-label': 'Selected files', hidden: true },
    status,
    el(
      'div',
      {},
      el('button', { type: 'button', class: 'main', onclick: restore }, 'Restore'),
      el('button', { type: 'button', onclick: () => checkAll(true) }, 'All shown'),
      el('button', { type: 'button', onclick: () => checkAll(false) }, 'Done'),
    ),
  );
  list.addEventListener('change', count);
  return bar;
}

// Offers this folder and those above it. Resolves to whether a restore was started, once its dialog is closed.
// `warning` is shown with the result, and may be empty.
/** @param {string} folder @param {string} warning */
export async function restoreFolder(folder, warning) {
  const choice = el('select');
  for (let above = folder; above.length > 1; above = parentFolder(above)) choice.append(el('option', { value: above }, above));
  const note = 'Each file in it and in its folders gets back what it lost last, also if the list does not show it yet. Nothing is replaced.';
  const buttons = [el('button', { value: 'yes', class: 'main' }, 'Restore'), dismissButton('Cancel')];
  if (!(await showDialog('Restore a folder', [el('label', {}, 'Folder ', choice), el('p', {}, note)], buttons))) return false;

  const status = el('p', { role: 'status' }, 'Restoring…');
  const close = dismissButton('Stop');
  const closed = showDialog('Restore a folder', [status, el('p', { class: 'warning' }, warning)], [close]);
  status.textContent = await restoreAll(choice.value, status);
  close.textContent = 'Close';
  await closed;
  return true;
}

// Goes on while `status` is shown, and returns what to say.
/** @param {string} folder @param {HTMLElement} status */
async function restoreAll(folder, status) {
  let restored = 0;
  let renamed = 0;
  let failed = 0;
  let failureText = '';
  /** @type {Next | undefined} */
  let from;
  try {
    while (from !== null && status.isConnected) {
      const step = await call('POST', '/-/restore-folder', { in: folder, from }, { timeout: FOLDER_CALL_TIMEOUT_MS });
      restored += step.restored;
      renamed += step.renamed;
      failed += step.failures.length;
      if (step.failures.length) failureText = ` ${counted(failed, 'file')} not restored: ${step.failures[0]}.`;
      from = step.next;
      status.textContent = `Restored ${counted(restored, 'file')}…`;
    }
  } catch (error) {
    failureText += ` Stopped: ${toApiError(error).message}. You can repeat this for the rest.`;
  }
  return `Restored ${counted(restored, 'file')}${renamed ? `, ${renamed} of them under a free name` : ''}.${failureText}`;
}
