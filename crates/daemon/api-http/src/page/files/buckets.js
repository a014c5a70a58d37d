// The buckets in the cluster view. Only those with rules have a stored size; the others are counted here, in parts.

import { call } from './api.js';
import { bdi, buildUrl, el, folderUrl, formatSize } from './dom.js';
import { formatDuration } from './times.js';

// Each counts up to 5,000 keys.
const CALLS_MAX = 40;

// `changed` is called whenever there is more to show. Counting ends when `isShown` returns false.
/** @param {() => boolean} isShown @param {() => void} changed */
export function bucketList(isShown, changed) {
  /** @type {Bucket[] | null} */
  let buckets = null;
  /** @type {Trash[]} */
  let trashes = [];
  let isLoading = false;
  /** @type {Map<string, BucketSize & { calls: number }>} */
  const counts = new Map();

  /** @param {string} bucket */
  async function count(bucket) {
    /** @type {BucketSize & { calls: number }} */
    const sum = { files: 0, bytes: 0, calls: 0 };
    while (sum.next !== null && sum.calls++ < CALLS_MAX) {
      if (!isShown()) return;
      const part = await call('GET', '/-/bucket-size', { bucket, from: sum.next });
      Object.assign(sum, { files: sum.files + part.files, bytes: sum.bytes + part.bytes, next: part.next });
    }
    counts.set(bucket, sum);
    changed();
  }

  async function load(isReturn = false) {
    if (isLoading) return;
    isLoading = true;
    try {
      [buckets, trashes] = await Promise.all([call('GET', '/-/buckets'), call('GET', '/-/trashes')]);
      changed();
      for (const bucket of buckets) {
        // A large bucket is counted once per visit.
        if (!bucket.size && (isReturn || (counts.get(bucket.name)?.calls ?? 0) <= 1)) await count(bucket.name);
      }
    } catch {
      // The verdict says why, and the next refresh tries again.
    }
    isLoading = false;
  }

  /** @param {boolean} lacksQuorum */
  function content(lacksQuorum) {
    if (!buckets && lacksQuorum) return el('p', { class: 'note' }, 'Unknown without a quorum.');
    if (!buckets) return el('p', { class: 'waiting' }, 'Reading');
    const names = new Set(buckets.map((bucket) => bucket.name));
    const orphans = trashes.filter((trash) => (trash.files || trash.bytes) && !names.has(trash.name));
    if (!buckets.length && !orphans.length) {
      return el('p', {}, 'None yet. Create one with ', el('code', {}, 'rusty-kv bucket create NAME'), '.');
    }
    const head = ['Bucket', 'Size', 'Rules'].map((title) => el('th', { scope: 'col' }, title));
    const trashOf = new Map(trashes.map((trash) => [trash.name, trash]));
    const rows = buckets.map((bucket) => bucketRow(bucket, bucket.size ?? counts.get(bucket.name), trashOf.get(bucket.name)));
    return el('table', {}, el('thead', {}, el('tr', {}, head)), el('tbody', {}, rows, orphans.map(orphanRow)));
  }
  return { load, content };
}

/** @param {Bucket} bucket @param {BucketSize} [counted] @param {Trash} [trash] */
function bucketRow(bucket, counted, trash) {
  const { files = 0, bytes = 0, next } = counted ?? {};
  const amount = counted && [
    `${next ? 'over ' : ''}${formatSize(bytes)}`,
    el('small', {}, `${files.toLocaleString('en-GB')}${next ? '+' : ''} file${files === 1 ? '' : 's'}`),
  ];
  return el(
    'tr',
    { 'data-bucket': bucket.name },
    el('th', { scope: 'row' }, el('a', { href: folderUrl(`${bucket.name}/`) }, bdi(bucket.name))),
    el('td', {}, amount ?? el('span', { class: 'waiting' }, 'Counting'), trash && trashSize(trash)),
    el('td', {}, describeRules(bucket, trash?.keep_s)),
  );
}

/** @param {Trash} trash */
const orphanRow = (trash) =>
  el(
    'tr',
    { 'data-bucket': trash.name },
    el('th', { scope: 'row' }, bdi(trash.name)),
    el('td', {}, trashSize(trash)),
    el('td', { class: 'note' }, 'The bucket is deleted.'),
  );

/** @param {Trash} trash */
const trashSize = (trash) =>
  el('small', {}, el('a', { href: buildUrl('/', { trash: trash.name }) }, `Trash: ${formatSize(trash.bytes)}`));

/** @param {Bucket} bucket */
function describeRules({ keep_s: keep, max_bytes: max, deletes_oldest: deletesOldest }, trashSeconds = 0) {
  const all = [
    keep !== null && `Keeps files for ${formatDuration(keep, { isExact: true })}.`,
    max !== null && `At most ${formatSize(max)}.`,
    deletesOldest ? 'Deletes the oldest when full.' : max !== null && 'Refuses new files when full.',
    trashSeconds && `Trash for ${formatDuration(trashSeconds, { isExact: true })}.`,
  ];
  return all.filter(Boolean).join(' ') || el('span', { class: 'note' }, 'None');
}
