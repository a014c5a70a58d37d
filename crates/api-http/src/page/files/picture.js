// One file large: a sharp picture, a video, or the reason why the browser cannot show it.

import { answered, checkUnchanged, refusal, whyNot } from './calls.js';
import { address, el, lastPart, raw } from './dom.js';
import { formatOf, icon, isDamaged, isOutage, scaledUrl, thumbnailUrl, windowSide } from './items.js';

// `placeholder`: the URL of a smaller copy that the browser has already.
/** @type {(file: StoredFile, alt: string, caption: HTMLElement, options: { placeholder?: string, isZoomed: boolean }) =>
 *   HTMLElement} */
export function large(file, alt, caption, { placeholder, isZoomed }) {
  if (file.kind === 'video') return video(file, alt);
  if (file.kind !== 'picture') return instead(file, 'other', 'There is no preview of this file.');
  const image = el('img', { alt });
  const showOriginal = async () => {
    if (offer.ariaDisabled) return;
    offer.ariaDisabled = 'true';
    offer.textContent = 'Loading…';
    const refused = await checkUnchanged(file).then(() => null, refusal);
    if (refused?.why === 'gone' || refused?.why === 'changed') offer.textContent = refused.why === 'gone' ? 'Deleted since' : 'Replaced since';
    // For the same URL, the browser would reuse the picture that this one has replaced.
    else image.src = address(raw(file.key), { revision: file.revision });
  };
  const offer = el('button', { type: 'button', class: 'original', onclick: showOriginal }, 'Show original');
  caption.append(offer);
  // A smaller copy would not be animated.
  if (formatOf(file) === 'GIF') showOriginal();
  else image.src = scaledUrl(file, isZoomed ? Infinity : windowSide());
  // The small picture is there at once.
  image.style.backgroundImage = `url("${placeholder || thumbnailUrl(file)}")`;
  image.addEventListener('load', () => {
    image.style.backgroundImage = '';
    if (offer.ariaDisabled) offer.textContent = 'Original';
  });
  image.addEventListener('error', async () => {
    const { src } = image;
    if (!src || !image.parentNode) return;
    if (!offer.ariaDisabled) {
      const failure = await whyNot(src);
      if (failure.why === 'gone' || failure.why === 'changed') {
        offer.remove();
        return image.replaceWith(el('p', { class: 'other' }, icon('broken'), 'This picture was deleted or replaced.'));
      }
      if (!isOutage(failure)) return showOriginal();
      await answered();
      if (image.src === src) image.src = src;
    } else if (await outlastsOutage(src)) {
      image.src = src;
    } else {
      const isBroken = isDamaged(await whyNot(thumbnailUrl(file)));
      const reason = isBroken ? 'This picture is damaged.' : `This browser cannot show this ${formatOf(file)} picture.`;
      image.replaceWith(instead(file, isBroken ? 'broken' : 'picture', reason));
      offer.remove();
    }
  });
  return image;
}

/** @param {StoredFile} file @param {string} alt */
function video(file, alt) {
  const player = el('video', { src: raw(file.key), controls: true, playsinline: true, preload: 'metadata', 'aria-label': alt });
  const giveUp = () => player.replaceWith(instead(file, 'video', `This browser cannot play this ${formatOf(file)} video.`));
  player.addEventListener('error', async () => {
    if (!player.parentNode) return;
    const { currentTime, error } = player;
    if (error?.code === MediaError.MEDIA_ERR_NETWORK) await answered();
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
  const { why } = await whyNot(source, 'HEAD');
  if (why) await answered();
  return Boolean(why);
}

// Stands in for a file that the browser cannot show.
/** @param {StoredFile} file @param {string} which @param {string} text */
const instead = ({ key }, which, text) =>
  el(
    'p',
    { class: 'other' },
    icon(which),
    text,
    el('span', {}, el('a', { href: raw(key), download: lastPart(key) }, 'Download'), ' it to open it in another app.'),
  );
