// Remembers the place in the present view, so that a reload leads back to it.

const STORAGE_KEY = 'place';

/** @param {View | null} view */
export function savePlace(view) {
  try {
    sessionStorage.setItem(STORAGE_KEY, JSON.stringify({ address: view?.address, place: view?.place?.() }));
  } catch {
    // A browser that stores nothing begins at the top.
  }
}

// The place that was saved for this URL, unless the page was opened anew.
/** @returns {Place | undefined} */
export function savedPlace() {
  const [navigation] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType('navigation'));
  if (navigation?.type === 'navigate') return undefined;
  try {
    const saved = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? '{}');
    return saved.address === location.search ? saved.place : undefined;
  } catch {
    return undefined;
  }
}
