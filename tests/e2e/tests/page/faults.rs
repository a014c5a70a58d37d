//! Faults between the page and its node, which a script in the page injects into single requests.
//!
//! | fault | effect |
//! |---|---|
//! | `pass` | none |
//! | `lose-request` | the request fails, and does not reach the node |
//! | `lose-reply` | the node executes the request, and the page sees it fail |
//! | `refuse` | the page is told that the disk is full |
//! | `hold` | the request waits for [`release`]; an upload is executed, and its reply waits for ever |

use e2e::browser::Browser;
use serde_json::json;

/// Wraps `fetch` and `XMLHttpRequest`. `faults` maps a path to the faults of its next requests.
const INSTALL: &str = "
    if (!window.faults) {
        Object.assign(window, { faults: {}, held: [] });
        const nextFault = (url) => {
            const plan = faults[new URL(url, location).pathname] ?? [];
            return plan.length > 1 ? plan.shift() : plan[0];
        };

        const realFetch = fetch;
        window.fetch = async (url, options) => {
            const fault = nextFault(url);
            if (fault === 'hold') await new Promise((resolve) => held.push(resolve));
            if (fault === 'lose-request') throw new TypeError(fault);
            if (fault === 'refuse') return Response.json({ why: 'full', line: 'the disk is full' }, { status: 507 });
            const response = await realFetch(url, options);
            if (fault === 'lose-reply') throw new TypeError(fault);
            return response;
        };

        const realOpen = XMLHttpRequest.prototype.open;
        XMLHttpRequest.prototype.open = function (method, url) {
            const fault = nextFault(url);
            if (fault === 'lose-reply' || fault === 'hold') {
                Object.defineProperties(this, { status: { value: 0 }, response: { value: null } });
            }
            if (fault === 'hold') {
                this.abort = this.onloadend;
                this.onloadend = () => held.push(() => {});
            }
            realOpen.call(this, method, url);
        };
    }
";

fn script(path: &str, faults: &[&str]) -> String {
    format!("{INSTALL} faults[{}] = {};", json!(path), json!(faults))
}

/// Gives the next requests for `path` these faults, until the page is loaded again. The last one repeats.
pub async fn inject(browser: &Browser, path: &str, faults: &[&str]) {
    browser.run(&script(path, faults), &[]).await;
}

/// Like [`inject`], for every page that is loaded from now on.
pub async fn inject_on_each_load(browser: &Browser, path: &str, faults: &[&str]) {
    browser.run_on_each_load(&script(path, faults)).await;
}

/// Waits until a request is being held.
pub async fn is_held(browser: &Browser) {
    browser.wait_until("a request is held", "return held.length > 0", &[]).await;
}

/// Ends all faults, and lets the held requests go on.
pub async fn release(browser: &Browser) {
    browser.run("faults = {}; for (const go of held.splice(0)) go();", &[]).await;
}
