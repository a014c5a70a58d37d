// Calls of the node. A call that only reads is repeated until the node answers, so the page goes on by itself
// after an outage.

import { buildUrl } from './dom.js';

export const TIMEOUT_MS = 15_000;
const PAUSES_MS = [500, 1_000, 2_000, 4_000];
// The node has said that the browser is not logged in, or must not be.
/** @type {(Why | undefined)[]} */
const LOGGED_OUT = ['login', 'ended', 'https'];
// The node has done nothing, and may do it later.
/** @type {(Why | undefined)[]} */
const RETRYABLE = ['silent', 'away', 'busy'];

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

/** @type {<P extends keyof Responses>(method: 'GET' | 'POST', path: P, query?: Query,
 *   options?: { headers?: HeadersInit, timeout?: number, priority?: RequestPriority }) => Promise<Responses[P]>} */
export async function call(method, path, query, { headers = {}, timeout = TIMEOUT_MS, priority } = {}) {
  const picturesBefore = pictureCount;
  const stop = new AbortController();
  const timer = setTimeout(() => stop.abort(), timeout);
  let response = null;
  let body;
  try {
    response = await fetch(buildUrl(path, query), { method, headers, priority, signal: stop.signal });
    body = await response.json();
  } catch {
    response = null;
    body = { why: 'silent', line: 'there is no connection' };
  } finally {
    clearTimeout(timer);
  }
  if (response?.ok) {
    emit('answered');
    return body;
  }
  const refused = new ApiError(body);
  // If pictures have arrived while the call ran out of time, the link is slow and not dead.
  const isLinkBusy = stop.signal.aborted && pictureCount > picturesBefore;
  if (!isLinkBusy) emit('refused', refused);
  throw refused;
}

// Why an image has not come, which it does not report by itself. Nothing if it would come now.
/** @type {(source: string, method?: 'GET' | 'HEAD') => Promise<Failure>} */
export async function diagnoseUrl(source, method = 'GET') {
  const response = await fetch(source, { method, signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => null);
  if (!response) return { why: 'silent' };
  return response.ok ? {} : response.json().catch(() => ({ why: response.status < 500 ? 'gone' : 'away' }));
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

// Resolves once the node answers, or when the browser must log in.
/** @type {<P extends keyof Responses>(path: P, query: Query) => Promise<Responses[P]>} */
export async function readWithRetry(path, query) {
  for (let tries = 0; ; tries++) {
    try {
      return await call('GET', path, query);
    } catch (error) {
      const refused = toApiError(error);
      if (LOGGED_OUT.includes(refused.why)) await untilLoggedIn();
      else if (!RETRYABLE.includes(refused.why)) throw refused;
      else await pause(PAUSES_MS[Math.min(tries, PAUSES_MS.length - 1)]);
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
const untilLoggedIn = () =>
  new Promise((resolve) => {
    events.addEventListener('login', resolve, { once: true });
  });

// `authorization`: that of a password or of a link.
/** @param {string} authorization */
export async function logIn(authorization) {
  await call('POST', '/-/login', {}, { headers: { authorization } });
  emit('login');
}

// A password may have any characters.
/** @param {string} id @param {string} secret */
export function basicAuthorization(id, secret) {
  const bytes = new TextEncoder().encode(`${id}:${secret}`);
  return `Basic ${btoa(String.fromCharCode(...bytes))}`;
}
