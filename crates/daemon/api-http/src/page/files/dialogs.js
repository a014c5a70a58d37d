// Dialogs. Each exists only while it is open, and ends with the view in which it was asked for.

import { el } from './dom.js';

// Resolves to whether one of `buttons` with the value "yes" was pressed. `owner` is the element on whose behalf the dialog
// asks: if that has left the page while a call was awaited, no dialog opens. `mayAgree` can keep the dialog open.
/** @type {(owner: Element, title: string, body: Child[], buttons: HTMLElement[],
 *   options?: { id?: string, mayAgree?: () => Promise<boolean> }) => Promise<boolean>} */
export async function showDialog(owner, title, body, buttons, { id, mayAgree } = {}) {
  if (!owner.isConnected) return false;
  closeDialogs();

  const form = el('form', { method: 'dialog' }, el('h2', {}, title), ...body, buttons);
  const dialog = el('dialog', { id, 'aria-label': title }, form);
  form.onsubmit = async (event) => {
    if (!mayAgree || event.submitter?.getAttribute('value') === 'no') return;
    event.preventDefault();
    if (await mayAgree()) dialog.close('yes');
  };
  document.body.append(dialog);
  dialog.showModal();

  await new Promise((resolve) => {
    dialog.onclose = resolve;
  });
  dialog.remove();
  return dialog.returnValue === 'yes';
}

// Answers every open question with no.
export function closeDialogs() {
  for (const dialog of document.querySelectorAll('dialog')) {
    dialog.close('no');
    // The event that would remove it comes only with the next frame, and a hidden tab has none.
    dialog.remove();
  }
}

/** @param {string} label */
export const dismissButton = (label, autofocus = false) =>
  el('button', { value: 'no', formnovalidate: true, autofocus }, label);

// Asks whether to delete. `what` names the file, if it is only one.
/** @type {(owner: Element, title: string, what: Child, consequence: string) => Promise<boolean>} */
export function confirmDelete(owner, title, what, consequence) {
  const buttons = [el('button', { value: 'yes', class: 'danger' }, 'Delete'), dismissButton('Cancel', true)];
  return showDialog(owner, title, [what && el('p', {}, what), el('p', {}, consequence)], buttons);
}
