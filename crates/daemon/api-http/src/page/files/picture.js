// One file large: a sharp picture, a video, a text, or the reason why the browser cannot show it.

import { checkUnchanged, diagnoseUrl, nextSuccess, toApiError } from './api.js';
import { baseName, buildUrl, el, rawUrl } from './dom.js';
import { formatOf, icon, isDamaged, isOutage, scaledUrl, thumbnailUrl, windowSide } from './items.js';
import { loadText, textPreview } from './text.js';

// `placeholder`: the URL of a smaller copy that the browser has already.
/** @type {(file: StoredFile, alt: string, caption: HTMLElement, options: { placeholder?: string, isZoomed: boolean }) =>
 *   HTMLElement} */
export function largePreview(file, alt, caption, { placeholder, isZoomed }) {
  if (file.kind === 'video') return video(file, alt);
  if (file.kind !== 'picture') return textPreview(file, downloadFallback(file, 'other', 'There is no preview of this file.'));
  const image = el('img', { alt });
  const showOriginal = async () => {
    if (originalButton.ariaDisabled) return;
    originalButton.ariaDisabled = 'true';
    originalButton.textContent = 'Loading…';
    const refused = await checkUnchanged(file).then(() => null, toApiError);
    if (refused?.why === 'gone') originalButton.textContent = 'Deleted since';
    else if (refused?.why === 'changed') originalButton.textContent = 'Replaced since';
    // For the same URL, the browser would reuse the picture that this one has replaced.
    else image.src = buildUrl(rawUrl(file.key), { revision: file.revision });
  };
  // Without an extension, the node has gone by the first bytes, and a text can begin like a GIF.
  const showTextOrOriginal = async () => {
    const text = formatOf(file) ? null : await loadText(file.key).catch(() => null);
    if (!text) return showOriginal();
    originalButton.remove();
    image.replaceWith(text);
  };
  const originalButton = el('button', { type: 'button', class: 'original', onclick: showOriginal }, 'Show original');
  caption.append(originalButton);
  // A smaller copy would not be animated.
  if (formatOf(file) === 'GIF') showOriginal();
  else image.src = scaledUrl(file, isZoomed ? Infinity : windowSide());
  // The small picture is there at once.
  image.style.backgroundImage = `url("${placeholder || thumbnailUrl(file)}")`;
  image.addEventListener('load', () => {
    image.style.backgroundImage = '';
    if (originalButton.ariaDisabled) originalButton.textContent = 'Original';
  });
  image.addEventListener('error', async () => {
    const { src } = image;
    if (!src || !image.parentNode) return;
    if (!originalButton.ariaDisabled) {
      const failure = await diagnoseUrl(src);
      if (failure.why === 'gone' || failure.why === 'changed') {
        originalButton.remove();
        return image.replaceWith(el('p', { class: 'other' }, icon('broken'), 'This picture was deleted or replaced.'));
      }
      if (!isOutage(failure)) return showTextOrOriginal();
      await nextSuccess();
      if (image.src === src) image.src = src;
    } else if (await outlastsOutage(src)) {
      image.src = src;
    } else {
      const isBroken = isDamaged(await diagnoseUrl(thumbnailUrl(file)));
      const reason = isBroken ? 'This picture is damaged.' : `This browser cannot show this ${formatOf(file)} picture.`;
      image.replaceWith(downloadFallback(file, isBroken ? 'broken' : 'picture', reason));
      originalButton.remove();
    }
  });
  return image;
}

/** @param {StoredFile} file @param {string} alt */
function video(file, alt) {
  const player = el('video', { src: rawUrl(file.key), controls: true, playsinline: true, preload: 'metadata', 'aria-label': alt });
  const giveUp = () => player.replaceWith(downloadFallback(file, 'video', `This browser cannot play this ${formatOf(file)} video.`));
  player.addEventListener('error', async () => {
    if (!player.parentNode) return;
    const { currentTime, error } = player;
    if (error?.code === MediaError.MEDIA_ERR_NETWORK) await nextSuccess();
    else if (!(await outlastsOutage(player.src))) return giveUp();
    player.load();
    player.currentTime = currentTime;
  });
  // A browser that knows only the codec of the sound reports no error.
  player.addEventListener('loadeddata', () => player.videoWidth || giveUp());
  return player;
}

// Resolves to false if the node serves this URL, and otherwise to true once it is worth another try.
/** @param {string} source */
async function outlastsOutage(source) {
  const { why } = await diagnoseUrl(source, 'HEAD');
  if (why) await nextSuccess();
  return Boolean(why);
}

// Stands in for a file that the browser cannot show.
/** @param {StoredFile} file @param {string} which @param {string} text */
const downloadFallback = ({ key }, which, text) =>
  el(
    'p',
    { class: 'other' },
    icon(which),
    text,
    el('span', {}, el('a', { href: rawUrl(key), download: baseName(key) }, 'Download'), ' it to open it in another app.'),
  );
