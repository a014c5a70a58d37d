// Logging in, by an access key or by a link.

import { basicAuthorization, call, logIn, toApiError } from './api.js';
import { trustSteps } from './certificate.js';
import { el, find, sentence } from './dom.js';

const PASS_PREFIX = '#pass=';
/** @param {string} text */
const code = (text) => el('code', {}, text);
const isUnencrypted = () =>
  location.protocol === 'http:' && !/^(localhost|127\..*|\[::1\])$/.test(location.hostname);
const httpsUrl = () => `https://${location.host}${location.pathname}${location.search}${location.hash}`;

// Logs in if the URL has a pass. It stays in the URL until it was used.
export async function logInByLink() {
  if (!location.hash.startsWith(PASS_PREFIX)) return;
  // What others could read is sent only where that is allowed.
  const refused = isUnencrypted() ? await call('GET', '/-/state').then(() => null, toApiError) : null;
  if (refused?.why === 'https') return;
  await logIn(`Bearer ${location.hash.slice(PASS_PREFIX.length)}`).catch(() => {});
  removePassFromUrl();
}

const removePassFromUrl = () => history.replaceState(history.state, '', location.pathname + location.search);

// What is shown instead of pictures. It goes away by itself once somebody is logged in.
/** @param {import('./api.js').ApiError} refused */
export function loginView({ why, message }) {
  return why === 'https' ? httpsPrompt() : form(why === 'ended' ? sentence(message) : '');
}

function httpsPrompt() {
  return el(
    'section',
    { class: 'login', 'aria-labelledby': 'title' },
    el('h1', { id: 'title', tabindex: '-1' }, 'Continue with HTTPS'),
    el(
      'p',
      {},
      'This connection is not encrypted, so others in your network could read what you log in with.',
    ),
    trustSteps(),
    el('p', {}, el('a', { href: httpsUrl(), class: 'button main' }, 'Open the encrypted page')),
  );
}

/** @param {string} line */
function form(line) {
  const problem = el('p', { role: 'alert', class: 'problem' }, line);
  /** @param {string} label @param {Attributes} attributes */
  const field = (label, attributes) =>
    el(
      'label',
      {},
      label,
      el('input', { required: true, autocapitalize: 'off', spellcheck: 'false', ...attributes }),
    );
  const button = el('button', { class: 'main' }, 'Log in');
  /** @param {Event} event */
  const send = async (event) => {
    event.preventDefault();
    const [id, secret] = ['id', 'secret'].map((name) => find(HTMLInputElement, `.login [name=${name}]`));
    problem.textContent = '';
    button.setAttribute('aria-busy', 'true');
    await logIn(basicAuthorization(id.value.trim(), secret.value.trim())).catch((error) => {
      const { why, message } = toApiError(error);
      const reason = why === 'login' ? 'the id or the secret is wrong' : message;
      problem.textContent = `Not logged in: ${reason}.`;
      secret.select();
    });
    button.removeAttribute('aria-busy');
  };
  return el(
    'section',
    { class: 'login', 'aria-labelledby': 'title' },
    el('h1', { id: 'title', tabindex: '-1' }, 'Log in'),
    el('p', {}, 'On a board, ', code('sudo rusty-kv page'), ' prints a link that logs you in.'),
    isUnencrypted() && trustSteps(),
    el('h2', {}, 'Or use an access key'),
    isUnencrypted() &&
      el(
        'p',
        {},
        'This connection is not encrypted. Use only an access key that was made for it with ',
        code('--allow-http'),
        ', or ',
        el('a', { href: httpsUrl() }, 'continue with HTTPS'),
        '.',
      ),
    el(
      'form',
      { onsubmit: send },
      field('Id of the access key', { name: 'id', autocomplete: 'username' }),
      field('Secret', { name: 'secret', type: 'password', autocomplete: 'current-password' }),
      button,
      problem,
    ),
  );
}
