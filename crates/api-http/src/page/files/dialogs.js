// Dialogs that exist only while they are open.

import { el } from './dom.js';

// Resolves to whether one of `buttons` with the value "yes" was pressed.
/** @type {(title: string, body: Child[], buttons: HTMLElement[]) => Promise<boolean>} */
export function showDialog(title, body, buttons) {
  const form = el('form', { method: 'dialog' }, el('h2', {}, title), ...body, buttons);
  const dialog = el('dialog', { 'aria-label': title }, form);
  document.body.append(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.onclose = () => {
      dialog.remove();
      resolve(dialog.returnValue === 'yes');
    };
  });
}

/** @param {string} label */
export const dismissButton = (label, autofocus = false) =>
  el('button', { value: 'no', formnovalidate: true, autofocus }, label);
