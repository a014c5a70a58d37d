// A link to one file that works without logging in, until it expires.

import { call, toApiError } from './api.js';
import { dismissButton, showDialog } from './dialogs.js';
import { el, rawUrl } from './dom.js';
import { fullDateTime } from './times.js';

const DURATIONS = { '1 hour': 3_600, '1 day': 86_400, '7 days': 604_800 };
// The board makes the smaller copy of a picture first, and waits up to 20 s for it.
const CALL_TIMEOUT_MS = 30_000;

/** @param {Element} owner @param {StoredFile} file */
export function share(owner, { key, revision, kind }) {
  const options = Object.entries(DURATIONS).map(([label, value]) => el('option', { value }, label));
  const duration = el('select', { onchange: create }, options);
  duration.selectedIndex = 1;
  const original = el('input', { type: 'checkbox', onchange: create });
  const link = el('input', { readonly: true, onfocus: () => link.select() });
  const status = el('p', { role: 'status' });
  const copy = el('button', { type: 'button', class: 'main', onclick: copyLink }, 'Copy link');

  // Counts the choices, so that the answer to an earlier one is not shown.
  let choices = 0;
  async function create() {
    const choice = ++choices;
    link.value = '';
    copy.disabled = true;
    if (kind !== 'picture' && !original.checked) {
      status.textContent = 'This file can only be shared as the original. Tick the box to get a link.';
      return;
    }

    status.textContent = 'Making the link…';
    try {
      const params = { key, revision, seconds: duration.value, original: String(original.checked) };
      const { token, until_s } = await call('POST', '/-/share', params, { timeout: CALL_TIMEOUT_MS });
      if (choice !== choices) return;
      link.value = `${location.origin}/-/shared/${token}${rawUrl(key)}`;
      copy.disabled = false;
      status.textContent = `It works until ${fullDateTime(new Date(until_s * 1_000))}.`;
    } catch (error) {
      if (choice === choices) status.textContent = `No link: ${toApiError(error).message}.`;
    }
  }

  async function copyLink() {
    link.select();
    // Over http, browsers have only the older interface.
    const isCopied = navigator.clipboard
      ? await navigator.clipboard.writeText(link.value).then(() => true, () => false)
      : document.execCommand('copy');
    status.textContent = isCopied ? 'Copied.' : 'Copy the link from the field.';
  }

  create();
  const gets = kind === 'picture' ? 'a smaller copy of this picture, which does not tell where it was taken' : 'this file';
  const note = `Anybody who has the link and can reach this address gets ${gets}, without logging in.`;
  const fields = [
    el('label', {}, 'Valid for ', duration),
    el('label', {}, original, ' Share the original. It may contain the location where it was taken.'),
    el('label', {}, 'Link ', link),
  ];
  showDialog(owner, 'Share a link', [el('p', {}, note), fields, status], [copy, dismissButton('Close')]);
}
