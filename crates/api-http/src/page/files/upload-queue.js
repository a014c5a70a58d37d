// Sends files, a few at a time, and shows their progress above whatever view is open. The node replaces nothing and
// stores no file twice, so any upload can be repeated. Uploads wait for the end of an outage, however long it is.

import { ApiError, call, emit, pause, toApiError } from './api.js';
import { announce, baseName, bdi, buildUrl, el, find, folderUrl, formatSize, sentence } from './dom.js';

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
const bar = find(HTMLProgressElement, 'progress', panel);
const link = find(HTMLAnchorElement, 'a', panel);
const [retry, cancel, close] = panel.querySelectorAll('button');
/** @type {UploadJob[]} */
let jobs = [];

/** @param {...UploadJob['state']} states */
const jobsIn = (...states) => jobs.filter((job) => states.includes(job.state));
const isBusy = () => jobsIn('waiting', 'sending').length > 0;

/** @param {File[]} files @param {string} album */
export function enqueue(files, album) {
  // Failed files stay until they are retried or dismissed.
  if (!isBusy()) jobs = jobsIn('failed');
  for (const file of files) {
    const status = el('span', {}, bdi('Waiting'));
    const row = el('li', { 'data-state': 'waiting' }, bdi(file.name), status);
    jobs.push({ file, key: album + file.name, row, status, state: 'waiting', sent: 0 });
  }
  list.replaceChildren(...jobs.map((job) => job.row));
  link.href = folderUrl(album);
  link.replaceChildren(bdi(album.slice(0, -1)));
  panel.hidden = false;
  panel.scrollIntoView({ block: 'nearest' });
  startWaitingJobs();
}

/** @param {UploadJob} job @param {UploadJob['state']} state @param {string} text */
function setState(job, state, text, sent = 0) {
  Object.assign(job, { state, sent });
  job.row.dataset.state = state;
  job.status.replaceChildren(bdi(text));
}

function startWaitingJobs() {
  for (const job of jobsIn('waiting').slice(0, PARALLEL_MAX - jobsIn('sending').length)) uploadWithRetry(job);
  renderProgress();
  if (isBusy()) return;
  announce(summary.textContent);
  if (jobsIn('stored').length) emit('uploaded');
}

/** @param {UploadJob} job */
async function uploadWithRetry(job) {
  const stop = (job.stop = new AbortController());
  const cancelled = new Promise((resolve) => {
    stop.signal.addEventListener('abort', resolve);
  });
  setState(job, 'sending', '0 %');
  for (let tries = 0; job.state === 'sending'; ) {
    let wasReady = false;
    try {
      await Promise.race([call('POST', '/-/prepare-upload', { key: job.key, size: job.file.size }), cancelled]);
      wasReady = true;
      const { key, is_new: isNew } = await send(job, stop);
      const text = key === job.key ? 'Stored' : `Stored as ${baseName(key)}`;
      setState(job, 'stored', isNew ? text : 'It was there already', job.file.size);
    } catch (error) {
      const { why, message } = toApiError(error);
      const isTransient = OUTAGE.includes(why) || why === 'unknown';
      if (wasReady || why === 'unknown') tries++;
      if (stop.signal.aborted) setState(job, 'failed', 'Cancelled.');
      else if (!isTransient || tries === TRIES_MAX) setState(job, 'failed', sentence(message));
      else {
        setState(job, 'sending', 'Waiting for the board');
        renderProgress();
        await Promise.race([pause(RETRY_MS), cancelled]);
      }
    }
  }
  startWaitingJobs();
}

// `fetch` reports no progress.
/** @type {(job: UploadJob, stop: AbortController) => Promise<Responses['/-/upload']>} */
function send(job, stop) {
  const { file, key } = job;
  return new Promise((resolve, reject) => {
    stop.signal.throwIfAborted();
    const request = new XMLHttpRequest();
    let timer = 0;
    const restartStallTimer = () => {
      clearTimeout(timer);
      timer = setTimeout(() => request.abort(), STALL_MS);
    };
    stop.signal.onabort = () => request.abort();
    request.upload.onprogress = ({ loaded }) => {
      restartStallTimer();
      setState(job, 'sending', `${Math.floor((100 * loaded) / (file.size || 1))} %`, loaded);
      renderProgress();
    };
    request.onloadend = () => {
      clearTimeout(timer);
      const line = 'the connection was lost, or the file cannot be read';
      if (request.status === 200 && request.response) resolve(request.response);
      else if (request.status === 413) reject(new ApiError({ line: 'a proxy refuses files of this size' }));
      else reject(new ApiError(request.response ?? { why: 'silent', line }));
    };
    request.open('POST', buildUrl('/-/upload', { key, mtime_ms: file.lastModified }));
    request.responseType = 'json';
    request.send(file);
    restartStallTimer();
  });
}

function renderProgress() {
  const stored = jobsIn('stored').length;
  const failed = jobsIn('failed').length;
  const busy = isBusy();
  const expected = jobsIn('waiting', 'sending', 'stored');
  bar.max = expected.reduce((sum, job) => sum + job.file.size, 0) || 1;
  bar.value = expected.reduce((sum, job) => sum + job.sent, 0);
  const done = `${stored} of ${jobs.length} ${jobs.length === 1 ? 'file' : 'files'} stored`;
  summary.textContent = failed && !busy ? `${done}, ${failed} failed` : done;
  left.textContent = `${formatSize(bar.max - bar.value)} to go`;
  bar.hidden = left.hidden = cancel.hidden = !busy;
  close.hidden = busy;
  retry.hidden = busy || !failed;
}

retry.addEventListener('click', () => {
  for (const job of jobsIn('failed')) setState(job, 'waiting', 'Waiting');
  startWaitingJobs();
});
cancel.addEventListener('click', () => {
  for (const job of jobsIn('waiting')) setState(job, 'failed', 'Cancelled.');
  for (const job of jobsIn('sending')) job.stop?.abort();
  renderProgress();
});
close.addEventListener('click', () => {
  jobs = [];
  list.replaceChildren();
  panel.hidden = true;
});
addEventListener('beforeunload', (event) => {
  if (isBusy()) event.preventDefault();
});
