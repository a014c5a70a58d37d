// Sends files, a few at a time, and shows their progress above whatever view is open. The node replaces nothing and
// stores no file twice, so any upload can be repeated. Uploads wait for the end of an outage, however long it is.

import { call, emit, pause, refusal, Refused } from './calls.js';
import { address, announce, el, find, lastPart, name, sentence, size, toFolder } from './dom.js';

// Browsers open six connections to a host, and the page needs some.
const PARALLEL_MAX = 3;
// Attempts that fail although the node was ready, as those for an unreadable file do. An outage uses none.
const TRIES_MAX = 5;
const RETRY_MS = 2_000;
/** @type {(Why | undefined)[]} */
const OUTAGE = ['silent', 'away', 'busy'];
// Without progress. The node may need half a minute to find a new leader.
const STALL_MS = 60_000;

const panel = find(HTMLElement, '#uploads');
const [summary, left, list] = ['h2', '.left', 'ul'].map((selector) => find(HTMLElement, selector, panel));
const [bar, link] = [find(HTMLProgressElement, 'progress', panel), find(HTMLAnchorElement, 'a', panel)];
const [retry, cancel, close] = panel.querySelectorAll('button');
/** @type {UploadJob[]} */
let jobs = [];

/** @param {...UploadJob['state']} states */
const having = (...states) => jobs.filter((job) => states.includes(job.state));
const isBusy = () => having('waiting', 'sending').length > 0;

/** @param {File[]} files @param {string} album */
export function enqueue(files, album) {
  // Failed files stay until they are retried or dismissed.
  if (!isBusy()) jobs = having('failed');
  for (const file of files) {
    const status = el('span', {}, name('Waiting'));
    const row = el('li', { 'data-state': 'waiting' }, name(file.name), status);
    jobs.push({ file, key: album + file.name, row, status, state: 'waiting', sent: 0 });
  }
  list.replaceChildren(...jobs.map((job) => job.row));
  link.href = toFolder(album);
  link.replaceChildren(name(album.slice(0, -1)));
  panel.hidden = false;
  panel.scrollIntoView({ block: 'nearest' });
  next();
}

/** @param {UploadJob} job @param {UploadJob['state']} state @param {string} text */
function set(job, state, text, sent = 0) {
  Object.assign(job, { state, sent });
  job.row.dataset.state = state;
  job.status.replaceChildren(name(text));
}

function next() {
  for (const job of having('waiting').slice(0, PARALLEL_MAX - having('sending').length)) run(job);
  show();
  if (isBusy()) return;
  announce(summary.textContent);
  if (having('stored').length) emit('uploaded');
}

/** @param {UploadJob} job */
async function run(job) {
  const stop = (job.stop = new AbortController());
  const cancelled = new Promise((resolve) => {
    stop.signal.addEventListener('abort', resolve);
  });
  set(job, 'sending', '0 %');
  for (let tries = 0; job.state === 'sending'; ) {
    let wasReady = false;
    try {
      await Promise.race([call('POST', '/-/prepare-upload', { key: job.key, size: job.file.size }), cancelled]);
      wasReady = true;
      const { key, is_new: isNew } = await send(job, stop);
      const text = key === job.key ? 'Stored' : `Stored as ${lastPart(key)}`;
      set(job, 'stored', isNew ? text : 'It was there already', job.file.size);
    } catch (error) {
      const { why, message } = refusal(error);
      const isTransient = OUTAGE.includes(why) || why === 'unknown';
      if (wasReady || why === 'unknown') tries++;
      if (stop.signal.aborted) set(job, 'failed', 'Cancelled.');
      else if (!isTransient || tries === TRIES_MAX) set(job, 'failed', sentence(message));
      else {
        set(job, 'sending', 'Waiting for the board');
        show();
        await Promise.race([pause(RETRY_MS), cancelled]);
      }
    }
  }
  next();
}

// `fetch` reports no progress.
/** @type {(job: UploadJob, stop: AbortController) => Promise<Responses['/-/upload']>} */
function send(job, stop) {
  const { file, key } = job;
  return new Promise((resolve, reject) => {
    stop.signal.throwIfAborted();
    const request = new XMLHttpRequest();
    let timer = 0;
    const watch = () => {
      clearTimeout(timer);
      timer = setTimeout(() => request.abort(), STALL_MS);
    };
    stop.signal.onabort = () => request.abort();
    request.upload.onprogress = ({ loaded }) => {
      watch();
      set(job, 'sending', `${Math.floor((100 * loaded) / (file.size || 1))} %`, loaded);
      show();
    };
    request.onloadend = () => {
      clearTimeout(timer);
      const line = 'the connection was lost, or the file cannot be read';
      if (request.status === 200 && request.response) resolve(request.response);
      else if (request.status === 413) reject(new Refused({ line: 'a proxy refuses files of this size' }));
      else reject(new Refused(request.response ?? { why: 'silent', line }));
    };
    request.open('POST', address('/-/upload', { key, mtime_ms: file.lastModified }));
    request.responseType = 'json';
    request.send(file);
    watch();
  });
}

function show() {
  const [stored, failed, busy] = [having('stored').length, having('failed').length, isBusy()];
  const expected = having('waiting', 'sending', 'stored');
  bar.max = expected.reduce((sum, job) => sum + job.file.size, 0) || 1;
  bar.value = expected.reduce((sum, job) => sum + job.sent, 0);
  const done = `${stored} of ${jobs.length} ${jobs.length === 1 ? 'file' : 'files'} stored`;
  summary.textContent = failed && !busy ? `${done}, ${failed} failed` : done;
  left.textContent = `${size(bar.max - bar.value)} to go`;
  bar.hidden = left.hidden = cancel.hidden = !busy;
  close.hidden = busy;
  retry.hidden = busy || !failed;
}

retry.addEventListener('click', () => {
  for (const job of having('failed')) set(job, 'waiting', 'Waiting');
  next();
});
cancel.addEventListener('click', () => {
  for (const job of having('waiting')) set(job, 'failed', 'Cancelled.');
  for (const job of having('sending')) job.stop?.abort();
  show();
});
close.addEventListener('click', () => {
  jobs = [];
  list.replaceChildren();
  panel.hidden = true;
});
addEventListener('beforeunload', (event) => {
  if (isBusy()) event.preventDefault();
});
