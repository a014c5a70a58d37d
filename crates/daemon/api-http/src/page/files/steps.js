// What can be done to one file, as steps for changes.js. Each is safe to repeat, and resolves to the file's new key.

import { ApiError, call, emit, toApiError } from './api.js';

/** @param {FileVersion} file @returns {Step} */
export const keepStep = ({ key, revision }) => ({
  id: `keep ${revision} ${key}`,
  key,
  send: async () => (await call('POST', '/-/keep', { key, revision })).key,
  onOutcome: dropIfGone(key),
});

/** @param {FileVersion} file @param {boolean} hasTrash @returns {Step} */
export function deleteStep({ key, revision }, hasTrash) {
  /** @param {boolean} isInDoubt */
  async function send(isInDoubt) {
    try {
      await call('POST', hasTrash ? '/-/move-to-trash' : '/-/delete', { key, revision });
    } catch (error) {
      // Otherwise the attempt whose reply was lost has deleted it.
      if (!isInDoubt || toApiError(error).why !== 'gone') throw error;
    }
    emit('removed', key);
    return key;
  }
  const inverse = () => (hasTrash ? restoreStep(key, { key, revision }) : undefined);
  return { id: `delete ${hasTrash} ${revision} ${key}`, key, send, inverse, onOutcome: dropIfGone(key) };
}

// `entry` names an entry of the trash: by its bucket and id, or by the key and the revision that it had.
/** @param {string} key @param {Query} entry @returns {Step} */
export const restoreStep = (key, entry) => ({
  id: `restore ${JSON.stringify(entry)}`,
  key,
  send: async () => (await call('POST', '/-/restore', entry)).key,
});

// Moves a file into the folder `album`. The node first names the target and the file's hash, by which it recognizes a
// repeated move, and by which *Undo* finds the file even if no reply has come.
/** @param {FileVersion} file @param {string} album @returns {Step} */
export function moveStep({ key, revision }, album) {
  /** @type {Responses['/-/prepare-move'] | undefined} */
  let target;
  async function send() {
    target ??= await call('POST', '/-/prepare-move', { key, revision, to: album }).catch(asNotExecuted);
    target.key = await move(key, target.key, target.hash);
    return target.key;
  }

  /** @returns {Step | undefined} */
  function inverse() {
    if (!target || target.key === key) return undefined;
    // The album had these bytes before, and keeps them.
    if (!target.is_new) return restoreStep(key, { key, revision });
    const { key: moved, hash } = target;
    return { id: `back ${revision} ${key}`, key, send: () => move(moved, key, hash) };
  }
  return { id: `move ${revision} ${key} ${album}`, key, send, inverse, onOutcome: dropIfGone(key) };
}

/** @param {string} key @param {string} to @param {string} hash */
async function move(key, to, hash) {
  const moved = await call('POST', '/-/move', { key, to, hash });
  if (moved.key !== key) emit('removed', key);
  return moved.key;
}

// A call that only prepares a change leaves no doubt about the file if its reply is lost.
/** @param {unknown} caught @returns {never} */
function asNotExecuted(caught) {
  const { why, message } = toApiError(caught);
  throw new ApiError({ why: why === 'silent' || why === 'unknown' ? 'away' : why, line: message });
}

// Takes a file out of the lists if somebody else has deleted or moved it.
/** @type {(key: string) => Step['onOutcome']} */
const dropIfGone = (key) => (outcome) => {
  if (outcome.state === 'refused' && outcome.error.why === 'gone') emit('removed', key);
};
