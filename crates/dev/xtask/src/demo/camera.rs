//! The pictures of the demo's simulated camera: a landscape in which a day passes in a few minutes.

use std::f64::consts::TAU;

const WIDTH: u32 = 640;
const HEIGHT: u32 = 360;
/// The height of the sky, in pixels.
const HORIZON: f64 = 250.0;
const SUN_RADIUS: f64 = 24.0;
const PICTURES_PER_DAY: u32 = 60;

/// Renders the camera's picture with this sequence number, and returns it as a PNG file.
pub fn picture(number: u32) -> Vec<u8> {
    // The first picture shows the morning.
    let angle = TAU * f64::from((number + 6) % PICTURES_PER_DAY) / f64::from(PICTURES_PER_DAY);
    let sun = (f64::from(WIDTH) * (0.5 - 0.42 * angle.cos()), HORIZON - 200.0 * angle.sin());
    let light = 0.3 + 0.7 * angle.sin().max(0.0).sqrt();

    // A pixel belongs to the hills, the sun or the sky. Only the sun is not dimmed.
    let pixel = |x: f64, y: f64| {
        let colour = if y > HORIZON + 18.0 * (x / 70.0).sin() {
            [50.0, 130.0 - (y - HORIZON) / 3.0, 55.0]
        } else if (x - sun.0).hypot(y - sun.1) < SUN_RADIUS {
            return [255, 220, 120];
        } else {
            [110.0 + 90.0 * y / HORIZON, 150.0 + 50.0 * y / HORIZON, 230.0]
        };
        colour.map(|part| (part * light) as u8)
    };
    let pixels: Vec<u8> =
        (0..WIDTH * HEIGHT).flat_map(|at| pixel(f64::from(at % WIDTH), f64::from(at / WIDTH))).collect();

    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, WIDTH, HEIGHT);
    encoder.set_color(png::ColorType::Rgb);
    encoder.set_compression(png::Compression::Fast);
    let result = encoder.write_header().and_then(|mut writer| writer.write_image_data(&pixels));
    result.expect("the pixels match the header");
    file
}
