// Messages about what was done. Each has its own buttons, and stays in sight when its view or its selection is left.

import { events } from './api.js';
import { el, find, setContent } from './dom.js';

const panel = find(HTMLElement, '#undo');
const panelSuccessor = find(HTMLElement, '#actions');

// Shows the messages in the bar of a selection while one is open, and otherwise by themselves.
export function placeReports() {
  const bar = document.querySelector('.selection:not([hidden])');
  if (panel.parentNode === (bar ?? document.body)) return;
  if (bar) bar.prepend(panel);
  else panelSuccessor.before(panel);
}

// Removes the messages of finished changes: all of them, or only those that offer no *Undo*.
export function clearReports({ keepsUndo = false } = {}) {
  for (const report of [...panel.children]) {
    const offersUndo = report.querySelector('.main:not([hidden])') !== null;
    if (!report.hasAttribute('aria-busy') && !(keepsUndo && offersUndo)) report.remove();
  }
}

// Adds a message in place of those of finished changes.
export function showReport() {
  const status = el('div', { role: 'status' });
  const undoButton = el('button', { type: 'button', class: 'main', hidden: true }, 'Undo');
  const closeButton = el('button', { type: 'button', onclick: () => root.remove() }, 'Close');
  const root = el('div', { class: 'report' }, status, undoButton, closeButton);
  clearReports();
  panel.append(root);
  return {
    /** @param {Child} text @param {{ isRunning?: boolean, undo?: () => void }} options */
    update(text, { isRunning = false, undo } = {}) {
      setContent(status, text);
      root.ariaBusy = isRunning ? 'true' : null;
      closeButton.hidden = isRunning;
      undoButton.hidden = !undo;
      undoButton.onclick = undo ?? null;
    },
  };
}

events.addEventListener('ended', () => panel.replaceChildren());
