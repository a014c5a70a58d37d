// A link to one file that works without logging in, until it expires.

import { call, toApiError } from './api.js';
import { dismissButton, showDialog } from './dialogs.js';
import { el, rawUrl } from './dom.js';
import { fullDateTime } from './times.js';

const DURATIONS = { '1 hour': 3_600, '1 day': 86_400, '7 days': 604_800 };

/** @param {StoredFile} file */
export function share({ key, revision }) {
  const options = Object.entries(DURATIONS).map(([label, value]) => el('option', { value }, label));
  const duration = el('select', { onchange: create }, options);
  duration.selectedIndex = 1;
  const link = el('input', { readonly: true, onfocus: () => link.select() });
  const status = el('p', { role: 'status' });
  const copy = el('button', { type: 'button', class: 'main', onclick: copyLink }, 'Copy link');

  async function create() {
    const seconds = duration.value;
    link.value = '';
    copy.disabled = true;
    try {
      const { token, until_s } = await call('POST', '/-/share', { key, revision, seconds });
      if (seconds !== duration.value) return;
      link.value = `${location.origin}/-/shared/${token}${rawUrl(key)}`;
      copy.disabled = false;
      status.textContent = `It works until ${fullDateTime(new Date(until_s * 1_000))}.`;
    } catch (error) {
      status.textContent = `No link: ${toApiError(error).message}.`;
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
  const note = 'Anybody who has the link and can reach this address gets this file, without logging in.';
  const caution = 'The file is sent unchanged, so it may contain the location where it was taken.';
  const fields = [el('label', {}, 'Valid for ', duration), el('label', {}, 'Link ', link)];
  showDialog('Share a link', [el('p', {}, note), el('p', {}, caution), fields, status], [copy, dismissButton('Close')]);
}
