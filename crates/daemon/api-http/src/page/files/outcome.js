// Sends a request that changes something, and finds out what became of it.
//
// There are four outcomes: it is `done`; the node has `refused` it; it was `not-executed`, and may work later; or it is
// `unknown`, because no reply came. All such requests are safe to repeat, and a repetition usually settles the last case.

import { isTransient, pause, toApiError } from './api.js';

// For how long after its first failure a request is repeated. An election fits into this.
const REPEAT_FOR_MS = 10_000;
const PAUSE_MS = 1_000;

// Calls `send` until its outcome is known, or time is up. `send` is told whether an earlier attempt may have taken effect.
/** @type {<T>(send: (isInDoubt: boolean) => Promise<T>, isInDoubt?: boolean) => Promise<Outcome<T>>} */
export async function settle(send, isInDoubt = false) {
  let deadline = Infinity;
  for (;;) {
    try {
      return { state: 'done', result: await send(isInDoubt) };
    } catch (caught) {
      const error = toApiError(caught);
      isInDoubt ||= error.why === 'silent' || error.why === 'unknown';
      deadline = Math.min(deadline, performance.now() + REPEAT_FOR_MS);
      if (!isTransient(error)) return { state: isInDoubt ? 'unknown' : 'refused', error };
      if (performance.now() >= deadline) return { state: isInDoubt ? 'unknown' : 'not-executed', error };
      await pause(PAUSE_MS);
    }
  }
}

// The sentence for a request that is not known to be done. `participle`: such as "restored".
/** @param {Unsuccessful} outcome @param {string} participle */
export const failureText = ({ state, error }, participle) =>
  state === 'unknown' ? `It is unknown whether it was ${participle}: ${error.message}.` : `Not ${participle}: ${error.message}.`;
