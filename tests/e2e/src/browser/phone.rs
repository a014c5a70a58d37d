//! Emulates a phone's touch input and time zone.

use std::panic::Location;

use serde_json::{Value, json};

use super::{Browser, ELEMENT};

/// A script that returns the point at a fraction of an element's width, and at half its height. Nothing is
/// scrolled into view, so a finger reaches only the elements on the screen.
const POINT: &str = "
    const [element, fraction] = arguments;
    const { left, top, width, height } = element.getBoundingClientRect();
    return { x: left + width * fraction, y: top + height / 2 };
";

impl Browser {
    /// Like [`Browser::click`], with touch events and without scrolling.
    pub async fn tap(&self, selector: &str, name: &str) {
        let point = self.point(selector, name, 0.5).await;
        self.touch("touchStart", &[point]).await;
        self.lift().await;
    }

    /// Moves a finger through these fractions of an element's width, and leaves it down.
    pub async fn drag(&self, selector: &str, fractions: &[f64]) {
        for (index, fraction) in fractions.iter().enumerate() {
            let point = self.point(selector, "", *fraction).await;
            self.touch(if index == 0 { "touchStart" } else { "touchMove" }, &[point]).await;
        }
    }

    /// Moves a finger from one point of the window to another, and lifts it.
    pub async fn swipe(&self, from: [f64; 2], to: [f64; 2]) {
        for (event, [x, y]) in [("touchStart", from), ("touchMove", to)] {
            self.touch(event, &[json!({ "x": x, "y": y })]).await;
        }
        self.lift().await;
    }

    /// Lifts the finger off the screen.
    pub async fn lift(&self) {
        self.touch("touchEnd", &[]).await;
    }

    /// Overrides the page's time zone with one such as `Europe/Berlin`.
    pub async fn set_time_zone(&self, zone: &str) {
        let call = json!({ "cmd": "Emulation.setTimezoneOverride", "params": { "timezoneId": zone } });
        self.driver.ask("POST", "goog/cdp/execute", call).await;
    }

    /// Waits for an element, and returns the coordinates at `fraction` of its width.
    async fn point(&self, selector: &str, name: &str, fraction: f64) -> Value {
        let element = self.find(Location::caller(), selector, name).await;
        self.run(POINT, &[json!({ ELEMENT: element }), json!(fraction)]).await
    }

    async fn touch(&self, event: &str, points: &[Value]) {
        let params = json!({ "type": event, "touchPoints": points });
        let call = json!({ "cmd": "Input.dispatchTouchEvent", "params": params });
        self.driver.ask("POST", "goog/cdp/execute", call).await;
    }
}
