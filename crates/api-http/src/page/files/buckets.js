// The buckets in the cluster view. Only those with rules have a stored size; the others are counted here, in parts.

import { call } from './calls.js';
import { el, name, size, toFolder } from './dom.js';
import { span } from './times.js';

// Each counts up to 5,000 keys.
const CALLS_MAX = 40;

// `changed` is called whenever there is more to show. Counting ends when `isShown` returns false.
/** @param {() => boolean} isShown @param {() => void} changed */
export function bucketList(isShown, changed) {
  /** @type {Bucket[] | null} */
  let buckets = null;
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

  async function load() {
    if (isLoading) return;
    isLoading = true;
    try {
      buckets = await call('GET', '/-/buckets');
      changed();
      for (const bucket of buckets) {
        // A large bucket is counted once per visit.
        if (!bucket.size && (counts.get(bucket.name)?.calls ?? 0) <= 1) await count(bucket.name);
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
    if (!buckets.length) {
      return el('p', {}, 'None yet. Create one with ', el('code', {}, 'rusty-kv bucket create NAME'), '.');
    }
    const head = ['Bucket', 'Size', 'Rules'].map((title) => el('th', { scope: 'col' }, title));
    const rows = buckets.map((bucket) => row(bucket, bucket.size ?? counts.get(bucket.name)));
    return el('table', {}, el('thead', {}, el('tr', {}, head)), el('tbody', {}, rows));
  }
  return { load, content };
}

/** @param {Bucket} bucket @param {BucketSize} [counted] */
function row(bucket, counted) {
  const { files = 0, bytes = 0, next } = counted ?? {};
  const amount = counted && [
    `${next ? 'over ' : ''}${size(bytes)}`,
    el('small', {}, `${files.toLocaleString('en-GB')}${next ? '+' : ''} file${files === 1 ? '' : 's'}`),
  ];
  return el(
    'tr',
    { 'data-bucket': bucket.name },
    el('th', { scope: 'row' }, el('a', { href: toFolder(`${bucket.name}/`) }, name(bucket.name))),
    el('td', {}, amount ?? el('span', { class: 'waiting' }, 'Counting')),
    el('td', {}, rules(bucket)),
  );
}

/** @param {Bucket} bucket */
function rules({ keep_s: keep, max_bytes: max, deletes_oldest: deletesOldest }) {
  const all = [
    keep !== null && `Keeps files for ${span(keep, { isExact: true })}.`,
    max !== null && `At most ${size(max)}.`,
    deletesOldest ? 'Deletes the oldest when full.' : max !== null && 'Refuses new files when full.',
  ];
  return all.filter(Boolean).join(' ') || el('span', { class: 'note' }, 'None');
}
