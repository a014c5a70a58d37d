// What fingers and the mouse do in the viewer.

const SWIPE_MIN_PX = 60;
// A finger that moves less than this has tapped.
const TAP_MAX_PX = 8;
const ZOOM_FACTOR = 2.5;
// Browsers draw a video's seek bar within this distance of its lower edge.
const VIDEO_CONTROLS_PX = 80;

// Follows one pointer from where it is pressed, also beyond the element. Positions are from the element's left edge.
/** @type {(element: HTMLElement, on: { begin(x: number): void, move(x: number, distance: number): void,
 *   end(tapped: number | null): void }) => void} */
export function onDrag(element, { begin, move, end }) {
  /** @type {{ id: number, x: number, isTap: boolean } | null} */
  let pointer = null;
  /** @param {PointerEvent} event */
  const position = ({ clientX }) => clientX - element.getBoundingClientRect().left;
  element.addEventListener('pointerdown', (event) => {
    if (!event.isPrimary || event.button) return;
    event.preventDefault();
    element.setPointerCapture(event.pointerId);
    pointer = { id: event.pointerId, x: position(event), isTap: true };
    begin(pointer.x);
  });
  element.addEventListener('pointermove', (event) => {
    if (pointer?.id !== event.pointerId) return;
    const x = position(event);
    pointer.isTap &&= Math.abs(x - pointer.x) < TAP_MAX_PX;
    move(x, x - pointer.x);
  });
  /** @param {PointerEvent} event */
  function release({ pointerId, type }) {
    if (pointer?.id !== pointerId) return;
    end(pointer.isTap && type === 'pointerup' ? pointer.x : null);
    pointer = null;
  }
  element.addEventListener('pointerup', release);
  element.addEventListener('pointercancel', release);
}

// `step` gets 1 for a swipe to the left. In an enlarged picture, a finger pans instead, and on a video's bar it seeks.
/** @param {HTMLElement} stage @param {(direction: number) => void} step */
export function onSwipe(stage, step) {
  /** @type {Touch | null} */
  let begin = null;
  stage.addEventListener(
    'touchstart',
    ({ touches, target }) => {
      const isOnBar = target instanceof HTMLVideoElement && touches[0].clientY > target.getBoundingClientRect().bottom - VIDEO_CONTROLS_PX;
      begin = touches.length === 1 && !isOnBar ? touches[0] : null;
    },
    { passive: true },
  );
  // Some browsers have the bar elsewhere.
  stage.addEventListener('seeking', () => (begin = null), { capture: true });
  stage.addEventListener('touchend', ({ changedTouches: [end] }) => {
    if (!begin || stage.scrollWidth > stage.clientWidth || (window.visualViewport?.scale ?? 1) > 1.05) return;
    const x = end.clientX - begin.clientX;
    const y = end.clientY - begin.clientY;
    if (Math.abs(x) > SWIPE_MIN_PX && Math.abs(x) > 2 * Math.abs(y)) step(-Math.sign(x));
  });
}

// Lets the mouse drag an enlarged picture. Browsers do that only for fingers.
/** @param {HTMLElement} stage */
export function panByMouse(stage) {
  /** @type {{ x: number, y: number, left: number, top: number, hasMoved: boolean } | null} */
  let press = null;
  stage.addEventListener('mousedown', (event) => {
    const { left, top } = stage.getBoundingClientRect();
    const isOnScrollBar = event.x >= left + stage.clientWidth || event.y >= top + stage.clientHeight;
    press = null;
    if (event.button || isOnScrollBar || !stage.matches('.zoomed:has(img)')) return;
    // The browser would drag the picture out of the page.
    event.preventDefault();
    press = { x: event.x, y: event.y, left: stage.scrollLeft, top: stage.scrollTop, hasMoved: false };
  });
  stage.addEventListener('pointermove', ({ x, y, buttons, pointerId, pointerType }) => {
    if (!press || buttons !== 1 || pointerType !== 'mouse') return;
    press.hasMoved ||= Math.hypot(x - press.x, y - press.y) >= TAP_MAX_PX;
    if (press.hasMoved) stage.setPointerCapture(pointerId);
    stage.scrollTo(press.left + press.x - x, press.top + press.y - y);
  });
  // The click that ends a drag must not pause the time lapse.
  /** @param {Event} click */
  const endPress = (click) => {
    if (press?.hasMoved) click.stopImmediatePropagation();
    press = null;
  };
  stage.addEventListener('click', endPress, { capture: true });
}

// Enlarges the pictures around a point of the window, by default the middle, or fits them again.
/** @param {HTMLElement} stage @param {{ x: number, y: number }} [point] */
export function toggleZoom(stage, point) {
  const image = stage.querySelector('img');
  if (!stage.classList.toggle('zoomed', !!image && !stage.classList.contains('zoomed')) || !image) return;
  const { left, top, width, height } = stage.getBoundingClientRect();
  const fitted = Math.min(width, (height * image.naturalWidth) / image.naturalHeight || width);
  stage.style.setProperty('--zoomed-width', `${fitted * ZOOM_FACTOR}px`);
  stage.style.setProperty('--zoomed-ratio', String(image.naturalWidth / image.naturalHeight || 4 / 3));
  const x = point ? point.x - left - width / 2 : 0;
  const y = point ? point.y - top - height / 2 : 0;
  stage.scrollLeft = (stage.scrollWidth - width) / 2 + x * (ZOOM_FACTOR - 1);
  stage.scrollTop = (stage.scrollHeight - height) / 2 + y * (ZOOM_FACTOR - 1);
}
