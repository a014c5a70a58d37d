// Begins and ends the browser's login.
//
// One load of the page serves one login. When that ends, no further call is made, every module drops what it shows, and
// the next login loads the page again. So nothing that one access key has opened can be shown to another.

import { endCalls, events, isLoggedOut, isTransient, logIn, pause, request, toApiError, untilVisible } from './api.js';
import { closeDialogs, dismissButton, showDialog } from './dialogs.js';
import { counted, el, find, sentence } from './dom.js';
import { httpsPrompt, isUnencrypted, loginForm, waitingView } from './login.js';
import { showReport } from './reports.js';
import { unfinishedUploads } from './upload-queue.js';

const PASS_PREFIX = '#pass=';
const RETRY_MS = 2_000;
// Its presence in the browser's storage means that a logout has not reached the board yet.
const LOGOUT_KEY = 'logout';
const DEAD_LINK = 'This login link no longer works: it has expired, or it was revoked';

const content = find(HTMLElement, '#content');
const logOutButton = find(HTMLElement, '#leave');
let hasEnded = false;
// Why the link in the URL has not logged in; empty if it has, or if there was none.
let linkProblem = '';

export const hasLoginLink = () => location.hash.startsWith(PASS_PREFIX);

// Finishes an interrupted logout, and uses the link in the URL. Resolves to whether views may be shown. That the
// browser has no login shows only when a call is refused.
export async function beginSession() {
  if (isLogoutPending()) {
    await logOut();
    if (hasLoginLink()) location.reload();
    return false;
  }

  if (hasLoginLink()) await logInByLink();
  return !hasEnded;
}

// The link stays in the URL until the board has accepted or refused it.
async function logInByLink() {
  // What others could read is sent only where that is allowed.
  const isRefused = async () => (await request('GET', '/-/state').then(() => null, toApiError))?.why === 'https';
  for (;;) {
    if (isUnencrypted() && (await isRefused())) return end(httpsPrompt());
    const refused = await logIn(`Bearer ${location.hash.slice(PASS_PREFIX.length)}`).then(() => null, toApiError);
    if (refused?.why === 'https') return end(httpsPrompt());
    if (!refused || !isTransient(refused)) {
      if (refused) reportLinkProblem(isLoggedOut(refused) ? DEAD_LINK : refused.message);
      break;
    }

    showScreen(waitingView('Logging in', `Not logged in yet: ${refused.message}. This page goes on by itself.`));
    await pause(RETRY_MS);
    await untilVisible();
  }
  document.body.classList.remove('logged-out');
  history.replaceState(history.state, '', location.pathname + location.search);
}

// A dead link leaves an existing login as it is. Without one, the form shows the problem.
/** @param {string} line */
function reportLinkProblem(line) {
  linkProblem = sentence(line);
  const report = () => {
    showReport().update([linkProblem, ' You are still logged in as before.']);
    linkProblem = '';
  };
  events.addEventListener('answered', report, { once: true });
}

// Hides everything at once, and repeats the logout until the board answers, also after a reload.
async function logOut() {
  setLogoutPending(true);
  end(waitingView('Logging out', ''));
  history.replaceState(null, '', `/${location.hash}`);

  for (;;) {
    try {
      const { is_everywhere: isEverywhere } = await request('POST', '/-/logout');
      setLogoutPending(false);
      const advice = 'You are logged out at this board only. If you have opened the page of another one, log out there too.';
      return showScreen(loginForm(isEverywhere ? '' : advice));
    } catch (error) {
      const advice = 'The pictures are hidden, and this page finishes logging out as soon as the board answers.';
      showScreen(waitingView('Logging out', `Logging out has failed: ${toApiError(error).message}. ${advice}`));
      await pause(RETRY_MS);
      await untilVisible();
    }
  }
}

// Ends the login on this page, and shows `screen` in place of the views.
/** @param {HTMLElement} screen */
function end(screen) {
  hasEnded = true;
  closeDialogs();
  endCalls();
  document.title = 'rusty-kv';
  showScreen(screen);
}

/** @param {HTMLElement} screen */
function showScreen(screen) {
  // Screen readers would read an equal one again.
  if (content.firstChild?.isEqualNode(screen)) return;
  document.body.classList.add('logged-out');
  content.replaceChildren(screen);
  (screen.querySelector('input') ?? screen.querySelector('a') ?? screen.querySelector('h1'))?.focus();
}

// A browser that stores nothing refuses the login cookie too, so it has no logout to remember.
function isLogoutPending() {
  try {
    return localStorage.getItem(LOGOUT_KEY) !== null;
  } catch {
    return false;
  }
}

/** @param {boolean} isPending */
function setLogoutPending(isPending) {
  try {
    if (isPending) localStorage.setItem(LOGOUT_KEY, '');
    else localStorage.removeItem(LOGOUT_KEY);
  } catch {
    // See `isLogoutPending`.
  }
}

logOutButton.addEventListener('click', async () => {
  const count = unfinishedUploads();
  if (count) {
    const body = [el('p', {}, `That stops the upload of ${counted(count, 'file')}.`)];
    const buttons = [el('button', { value: 'yes', class: 'danger' }, 'Log out'), dismissButton('Cancel', true)];
    if (!(await showDialog(logOutButton, 'Log out?', body, buttons))) return;
  }
  await logOut();
});

events.addEventListener('refused', ({ detail }) => {
  if (hasEnded || !isLoggedOut(detail)) return;
  if (detail.why === 'https') return end(httpsPrompt());
  const count = unfinishedUploads();
  const reason = linkProblem || (detail.why === 'ended' ? sentence(detail.message) : '');
  end(loginForm(count ? `${reason} The upload of ${counted(count, 'file')} was stopped.` : reason));
});

// Tabs share the cookie, so another one can log out, or log in with another access key.
addEventListener('storage', ({ key, newValue }) => {
  if (key === LOGOUT_KEY && newValue !== null && !hasEnded) logOut();
});
events.addEventListener('other-login', () => {
  end(waitingView('Logging in', ''));
  location.reload();
});
