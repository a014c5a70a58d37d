// Calls of the node. A call that only reads is repeated until the node answers, so the page goes on by itself
// after an outage. Once the login has ended, no call is made or settles, so nothing that awaits one goes on.

import { buildUrl } from './dom.js';

const TIMEOUT_MS = 15_000;
// Browsers round their clocks, so a timer can seem to fire early.
const TIMER_SLACK_MS = 100;
const PAUSES_MS = [500, 1_000, 2_000, 4_000];

export class ApiError extends Error {
  /** @param {Failure} failure */
  constructor({ why, line }) {
    super(line);
    this.why = why;
  }
}

// What was caught, as an `ApiError`. Other errors have no `why`.
/** @param {unknown} error */
export const toApiError = (error) =>
  error instanceof ApiError ? error : new ApiError({ line: error instanceof Error ? error.message : String(error) });

// The node has said that the browser is not logged in, or must not be.
export const isLoggedOut = (/** @type {Failure} */ { why }) => why === 'login' || why === 'ended' || why === 'https';
// The same request may succeed later.
export const isTransient = (/** @type {Failure} */ { why }) => ['silent', 'unknown', 'away', 'busy'].includes(why ?? '');

// A call emits `answered` if it succeeds, and `refused` if the node refuses it or cannot be reached.
export const events = /** @type {PageEvents} */ (new EventTarget());
/** @type {<T extends keyof EventDetails>(type: T, detail?: EventDetails[T]) => boolean} */
export const emit = (type, detail) => events.dispatchEvent(new CustomEvent(type, { detail }));

// The number of pictures that have come from the node. Those from the browser's cache have no `transferSize`.
let pictureCount = 0;
new PerformanceObserver((list) => {
  for (const entry of /** @type {PerformanceResourceTiming[]} */ (list.getEntries())) {
    if (entry.initiatorType === 'img' && entry.transferSize > 0 && entry.encodedBodySize > 0) {
      pictureCount++;
      emit('picture');
    }
  }
}).observe({ type: 'resource' });

// Each stops a request that is on its way.
/** @type {Set<AbortController>} */
const openRequests = new Set();
let hasLoginEnded = false;
/** @type {Promise<never>} */
const NEVER = new Promise(() => {});

// Stops all requests for good, and emits `ended`.
export function endCalls() {
  hasLoginEnded = true;
  for (const stop of openRequests) stop.abort();
  emit('ended');
}

// Fetches a URL, and lets `read` consume the response. Both must end within the timeout.
/** @type {<T>(url: string, options: RequestInit & { timeout?: number }, read: (response: Response) => Promise<T>) => Promise<T>} */
async function exchange(url, { timeout = TIMEOUT_MS, ...options }, read) {
  const stop = new AbortController();
  const timer = setTimeout(() => stop.abort(), timeout);
  openRequests.add(stop);
  try {
    return await read(await fetch(url, { ...options, signal: stop.signal }));
  } finally {
    clearTimeout(timer);
    openRequests.delete(stop);
  }
}

// Runs a request that belongs to the login.
/** @type {<T>(send: () => Promise<T>) => Promise<T>} */
const whileLoggedIn = (send) => (hasLoginEnded ? NEVER : send().finally(() => hasLoginEnded && NEVER));

// Like `exchange`, for a file of the login.
/** @type {typeof exchange} */
export const fetchFile = (url, options, read) => whileLoggedIn(() => exchange(url, options, read));

// A call without events, which also works before and after the login.
/** @type {Call} */
export async function request(method, path, query, options = {}) {
  const silence = { isOk: false, body: { why: 'silent', line: 'there is no connection' } };
  const read = async (/** @type {Response} */ response) => ({ isOk: response.ok, body: await response.json() });
  const { isOk, body } = await exchange(buildUrl(path, query), { method, ...options }, read).catch(() => silence);
  if (!isOk) throw new ApiError(body);
  return body;
}

/** @type {Call} */
export async function call(method, path, query, { isOptional = false, ...options } = {}) {
  const picturesBefore = pictureCount;
  const deadline = performance.now() + (options.timeout ?? TIMEOUT_MS);
  try {
    const body = await whileLoggedIn(() => request(method, path, query, options));
    emit('answered');
    return body;
  } catch (error) {
    const refused = toApiError(error);
    // If pictures have arrived while the call ran out of time, the link is slow and not dead.
    const isLinkBusy = performance.now() >= deadline - TIMER_SLACK_MS && pictureCount > picturesBefore;
    if (refused.why !== 'silent' || !(isOptional || isLinkBusy)) emit('refused', refused);
    if (hasLoginEnded) return NEVER;
    throw refused;
  }
}

// Why an image has not come, which it does not report by itself. Nothing if it would come now.
/** @type {(source: string, method?: 'GET' | 'HEAD') => Promise<Failure>} */
export function diagnoseUrl(source, method = 'GET') {
  /** @type {(response: Response) => Promise<Failure>} */
  const read = async (response) =>
    response.ok ? {} : response.json().catch(() => ({ why: response.status < 500 ? 'gone' : 'away' }));
  return fetchFile(source, { method }, read).catch(() => ({ why: 'silent' }));
}

// Fails if the file's key has other contents now, or none.
/** @param {StoredFile} shown */
export async function checkUnchanged({ key, revision }) {
  const { file } = await call('GET', '/-/file', { key });
  if (file.revision !== revision) throw new ApiError({ why: 'changed', line: 'this file was replaced meanwhile' });
}

// Resolves when any call next succeeds.
export const nextSuccess = () =>
  new Promise((resolve) => {
    events.addEventListener('answered', resolve, { once: true });
  });

// Resolves once the node answers.
/** @type {<P extends keyof Responses>(path: P, query: Query) => Promise<Responses[P]>} */
export async function readWithRetry(path, query) {
  for (let tries = 0; ; tries++) {
    try {
      return await call('GET', path, query);
    } catch (error) {
      const refused = toApiError(error);
      // A read that fails with `unknown` has met a fault that is unlikely to pass.
      if (!isTransient(refused) || refused.why === 'unknown') throw refused;
      await pause(PAUSES_MS[Math.min(tries, PAUSES_MS.length - 1)]);
      await untilVisible();
    }
  }
}

/** @param {number} ms */
export const pause = (ms) =>
  new Promise((resolve) => {
    setTimeout(resolve, ms);
  });
// A hidden tab does not poll.
export async function untilVisible() {
  while (document.visibilityState !== 'visible') {
    await new Promise((resolve) => {
      document.addEventListener('visibilitychange', resolve, { once: true });
    });
  }
}

// `authorization`: that of a password or of a link.
/** @param {string} authorization */
export const logIn = (authorization) => request('POST', '/-/login', {}, { headers: { authorization } });

// A password may have any characters.
/** @param {string} id @param {string} secret */
export function basicAuthorization(id, secret) {
  const bytes = new TextEncoder().encode(`${id}:${secret}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}
