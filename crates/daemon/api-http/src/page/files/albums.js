// Finds the cameras and the albums.

import { readWithRetry } from './api.js';
import { baseName } from './dom.js';

// What `loadAlbums` last found in all buckets.
/** @type {AlbumIndex} */
export let lastAlbumIndex = { cameras: [], albums: [], deleting: [], isIndexing: false };

// Finds the folders with pictures. `within`: only those in this folder, which are all albums.
/** @type {(within?: string) => Promise<AlbumIndex>} */
export async function loadAlbums(within) {
  /** @type {Map<string, Tile>} */
  const folders = new Map();
  /** @type {Partial<Responses['/-/cameras']>} */
  let found = {};
  let isIndexing = false;
  while (found.next !== null) {
    found = await readWithRetry('/-/cameras', { in: within, from: found.next });
    isIndexing ||= Boolean(found.is_indexing);
    for (const { folder, newest, wrong_clock } of found.cameras ?? [])
      folders.set(folder, { folder, newest, wrong_clock, title: folder.slice(within?.length).slice(0, -1) || folder });
  }
  const all = [...folders.values()];
  if (within) return { cameras: [], albums: all, deleting: [], isIndexing };
  const { registered, deleting } = /** @type {Responses['/-/cameras']} */ (found);
  // Cameras that were set up with an access key alone are known by their bucket.
  const cameras = registered.length
    ? registered.map(({ name: camera, folder }) => ({ ...folders.get(folder), folder, title: camera, camera }))
    : all.filter(({ folder }) => folder.startsWith('cams/')).map((tile) => ({ ...tile, title: baseName(tile.folder) }));
  const albums = all.filter(({ folder }) => !cameras.some((camera) => camera.folder === folder));
  lastAlbumIndex = { cameras, albums, deleting, isIndexing };
  return lastAlbumIndex;
}
