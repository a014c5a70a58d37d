// What is shown in place of the views while nobody is logged in.

import { basicAuthorization, logIn, toApiError } from './api.js';
import { trustSteps } from './certificate.js';
import { el, find } from './dom.js';

/** @param {string} text */
const code = (text) => el('code', {}, text);
export const isUnencrypted = () =>
  location.protocol === 'http:' && !/^(localhost|127\..*|\[::1\])$/.test(location.hostname);
const httpsUrl = () => `https://${location.host}${location.pathname}${location.search}${location.hash}`;

/** @param {string} title @param {...Child} content */
const screen = (title, ...content) =>
  el('section', { class: 'login', 'aria-labelledby': 'title' }, el('h1', { id: 'title', tabindex: '-1' }, title), ...content);

// For a login or a logout that is under way. `problem` may be empty.
/** @param {string} title @param {string} problem */
export const waitingView = (title, problem) => screen(title, el('p', { role: 'alert', class: 'problem' }, problem));

export function httpsPrompt() {
  return screen(
    'Continue with HTTPS',
    el(
      'p',
      {},
      'This connection is not encrypted, so others in your network could read what you log in with.',
    ),
    trustSteps(),
    el('p', {}, el('a', { href: httpsUrl(), class: 'button main' }, 'Open the encrypted page')),
  );
}

// `reason`: why the form is shown; may be empty.
/** @param {string} reason */
export function loginForm(reason) {
  const problem = el('p', { role: 'alert', class: 'problem' });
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
    try {
      await logIn(basicAuthorization(id.value.trim(), secret.value.trim()));
      location.reload();
    } catch (error) {
      const { why, message } = toApiError(error);
      problem.textContent = `Not logged in: ${why === 'login' ? 'the id or the secret is wrong' : message}.`;
      secret.select();
      button.removeAttribute('aria-busy');
    }
  };
  return screen(
    'Log in',
    reason && el('p', { role: 'alert', class: 'notice' }, reason),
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
