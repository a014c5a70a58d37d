//! Draws a QR code for a terminal. Each character shows two *modules*, the squares of the code. Pure.

use qrcode::{
    EcLevel, QrCode,
    render::{Renderer, unicode::Dense1x2},
};

/// The margin around the code: half of the standard's quiet zone, so that a usual link fits into 24 lines.
const MARGIN_MODULES: u32 = 2;
/// Selects black on white from the palette of 256 colours, because themes redefine the first 16.
const BLACK_ON_WHITE: &str = "\x1b[38;5;16;48;5;231m";
const RESET: &str = "\x1b[0m";

/// Draws `text` as a QR code; `None` if the text is too long for one, or the code is wider than `columns`.
/// Without `colours`, it is drawn for a dark background.
pub fn draw(text: &str, columns: usize, colours: bool) -> Option<String> {
    // A screen has no stains, so the least error correction will do, and makes the smallest code.
    let code = QrCode::with_error_correction_level(text, EcLevel::L).ok()?;
    if code.width() + 2 * MARGIN_MODULES as usize > columns {
        return None;
    }

    let modules = code.to_colors();
    let mut renderer = Renderer::<Dense1x2>::new(&modules, code.width(), MARGIN_MODULES);
    if !colours {
        return Some(renderer.dark_color(Dense1x2::Light).light_color(Dense1x2::Dark).build() + "\n");
    }
    Some(renderer.build().lines().map(|line| format!("{BLACK_ON_WHITE}{line}{RESET}\n")).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(host: &str) -> String {
        format!("https://{host}:50080/#pass=RKABCDEFGHIJKLMNOPQR.1806000000.1798000000.{}", "a1".repeat(32))
    }

    #[test]
    fn links_fit_80_columns() {
        for host in
            ["192.168.1.5", "[fd00:1111:2222:3333:4444:5555:6666:7777]", &format!("{}.local", "n".repeat(63))]
        {
            let code = draw(&link(host), 80, false).unwrap();
            assert!(code.lines().all(|line| line.chars().count() <= 80), "{host}");
        }
        assert!(draw(&link("192.168.1.5"), 80, true).unwrap().lines().count() < 24);
        assert_eq!(draw(&link("192.168.1.5"), 40, true), None);
    }

    #[test]
    fn margin_is_light() {
        let first = |colours| draw("text", 80, colours).unwrap().lines().next().unwrap().to_owned();
        assert_eq!(first(true), format!("{BLACK_ON_WHITE}{}{RESET}", " ".repeat(25)));
        assert_eq!(first(false), "\u{2588}".repeat(25));
    }
}
