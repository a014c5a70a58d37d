// How a device comes to trust the cluster's CA. This is shown over plain HTTP, where anybody could forge it, so it
// has no fingerprint: the user compares the one in the device's own dialog with the one from the command line.

import { el } from './dom.js';

/** @param {string} where @returns {Child[]} */
const fingerprintStep = (where) => [
  `${where} Compare its SHA-256 fingerprint with the one that `,
  el('code', {}, 'sudo rusty-kv page'),
  ' prints on a board. If they differ, remove it: somebody else has sent it.',
];

/** @returns {(string | Child[])[]} */
function steps() {
  const agent = navigator.userAgent;
  // An iPad calls itself a Macintosh.
  if (/iPhone|iPad/.test(agent) || (/Macintosh/.test(agent) && navigator.maxTouchPoints > 1)) {
    return [
      'Allow the download of the profile. Only Safari offers that.',
      fingerprintStep('In Settings, tap Profile Downloaded, More Details, and the certificate.'),
      'Go back, and tap Install.',
      'Switch it on under Settings, General, About, Certificate Trust Settings.',
    ];
  }
  if (/Android/.test(agent)) {
    return [
      'In Settings, search for "CA certificate", and install rusty-kv-ca.crt from Downloads.',
      fingerprintStep('In Settings, search for "Trusted credentials", and tap it under User.'),
    ];
  }
  return [
    fingerprintStep('Open rusty-kv-ca.crt in the certificate viewer of this device.'),
    'Import it as a trusted authority for websites, in the settings of the system or the browser.',
  ];
}

export const trustSteps = () =>
  el(
    'section',
    { 'aria-labelledby': 'trust' },
    el('h2', { id: 'trust' }, 'First time on this device?'),
    el('p', {}, 'The browser warns that HTTPS is not private until you install the certificate of your cluster.'),
    el(
      'ol',
      {},
      // Chrome holds back every download over plain HTTP.
      el('li', {}, el('a', { href: '/-/ca.crt' }, 'Download the certificate'), '. If the browser warns, choose Keep.'),
      ...steps().map((step) => el('li', {}, ...[step].flat())),
      el('li', {}, 'Scan the QR code that the command has printed, or open its link.'),
    ),
  );
