// Sends files, a few at a time, and shows their progress above whatever view is open. The node replaces nothing and
// stores no file twice, so any upload can be repeated. Uploads wait for the end of an outage, however long it is.
//
// A file whose last byte was sent may be stored although no reply came. It counts as `unknown` until a repetition tells.

import { ApiError, call, emit, events, isTransient, pause, toApiError } from './api.js';
import { announce, baseName, bdi, buildUrl, counted, el, find, folderUrl, formatSize, sentence, setContent } from './dom.js';

// Browsers open six connections to a host, and the page needs some.
const PARALLEL_MAX = 3;
// Attempts that fail although the node was ready, as those for an unreadable file do. An outage uses none.
const TRIES_MAX = 5;
const RETRY_MS = 2_000;
// Without progress. The node may need half a minute to find a new leader.
const STALL_MS = 60_000;
// After *Cancel*, a file that is on its way gets this long to arrive. Stopping it at once would often leave that unknown.
const CANCEL_GRACE_MS = 2_000;
/** @type {UploadJob['state'][]} */
const UNSTORED = ['failed', 'unknown', 'cancelled'];

const panel = find(HTMLElement, '#uploads');
const [summary, left, albumLinks, list] = ['h2', '.left', '.albums', 'ul'].map((selector) => find(HTMLElement, selector, panel));
const bar = find(HTMLProgressElement, 'progress', panel);
const [retry, cancel, close] = panel.querySelectorAll('button');
/** @type {UploadJob[]} */
let jobs = [];

/** @param {...UploadJob['state']} states */
const jobsIn = (...states) => jobs.filter((job) => states.includes(job.state));
export const unfinishedUploads = () => jobsIn('waiting', 'sending').length;
const isBusy = () => unfinishedUploads() > 0;
const identity = (/** @type {UploadJob} */ { key, file }) => `${file.size} ${file.lastModified} ${key}`;

/** @param {File[]} files @param {string} album */
export function enqueue(files, album) {
  /** @type {UploadJob[]} */
  const added = files.map((file) => {
    const status = el('span', {}, bdi('Waiting'));
    const row = el('li', { 'data-state': 'waiting' }, bdi(file.name), status);
    return { file, album, key: album + file.name, row, status, state: 'waiting', sent: 0, isInDoubt: false };
  });

  // Failed files stay until they are retried, dismissed or picked again.
  const picked = new Set(added.map(identity));
  const earlier = isBusy() ? jobs : jobsIn('failed', 'unknown');
  jobs = [...earlier.filter((job) => !UNSTORED.includes(job.state) || !picked.has(identity(job))), ...added];

  list.replaceChildren(...jobs.map((job) => job.row));
  const albums = [...new Set(jobs.map((job) => job.album))];
  const links = albums.map((folder, at) => [at > 0 && ', ', el('a', { href: folderUrl(folder) }, bdi(folder.slice(0, -1)))]);
  setContent(albumLinks, albums.length > 1 ? 'Albums ' : 'Album ', links);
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

// Ends a job that is not known to be stored.
/** @param {UploadJob} job @param {'failed' | 'cancelled'} state @param {string} text */
function giveUp(job, state, text) {
  if (job.isInDoubt) setState(job, 'unknown', `${text} It may have been stored; Retry finds out.`);
  else setState(job, state, text);
}

function startWaitingJobs() {
  for (const job of jobsIn('waiting').slice(0, PARALLEL_MAX - jobsIn('sending').length)) uploadWithRetry(job);
  renderProgress();
  if (isBusy()) return;
  announce(summary.textContent);
  if (jobsIn('stored', 'unknown').length) emit('changed');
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
      setState(job, 'stored', isNew || job.isInDoubt ? text : 'It was there already', job.file.size);
    } catch (error) {
      const refused = toApiError(error);
      if (wasReady || refused.why === 'unknown') tries++;
      if (stop.signal.aborted) giveUp(job, 'cancelled', 'Cancelled.');
      else if (!isTransient(refused) || tries === TRIES_MAX) giveUp(job, 'failed', sentence(refused.message));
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
    job.request = request;
    stop.signal.onabort = () => setTimeout(() => request.abort(), CANCEL_GRACE_MS);
    request.upload.onprogress = ({ loaded }) => {
      restartStallTimer();
      setState(job, 'sending', `${Math.floor((100 * loaded) / (file.size || 1))} %`, loaded);
      renderProgress();
    };
    request.onloadend = () => {
      clearTimeout(timer);
      // A browser may report its progress late, so only a request that was seen to be incomplete is surely not stored.
      const mayHaveArrived = job.sent === file.size || (stop.signal.aborted && job.sent === 0);
      job.isInDoubt ||= request.response ? request.response.why === 'unknown' : mayHaveArrived && request.status !== 413;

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
  const busy = isBusy();
  const expected = jobsIn('waiting', 'sending', 'stored');
  bar.max = expected.reduce((sum, job) => sum + job.file.size, 0) || 1;
  bar.value = expected.reduce((sum, job) => sum + job.sent, 0);
  const others = UNSTORED.filter((state) => !busy && jobsIn(state).length).map((state) => `, ${jobsIn(state).length} ${state}`);
  summary.textContent = `${stored} of ${counted(jobs.length, 'file')} stored${others.join('')}`;
  left.textContent = `${formatSize(bar.max - bar.value)} to go`;
  bar.hidden = left.hidden = cancel.hidden = !busy;
  close.hidden = busy;
  retry.hidden = !others.length;
}

retry.addEventListener('click', () => {
  for (const job of jobsIn(...UNSTORED)) setState(job, 'waiting', 'Waiting');
  startWaitingJobs();
});
cancel.addEventListener('click', () => {
  for (const job of jobsIn('waiting')) giveUp(job, 'cancelled', 'Cancelled.');
  for (const job of jobsIn('sending')) job.stop?.abort();
  renderProgress();
});
function clear() {
  for (const job of jobsIn('sending')) job.request?.abort();
  jobs = [];
  list.replaceChildren();
  albumLinks.replaceChildren();
  announce('');
  panel.hidden = true;
}
close.addEventListener('click', clear);
events.addEventListener('ended', clear);
addEventListener('beforeunload', (event) => {
  if (isBusy()) event.preventDefault();
});
