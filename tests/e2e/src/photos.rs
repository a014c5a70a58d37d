//! Generated JPEGs that are as large, and as costly to decode, as a camera's; and requests for their thumbnails.

use serde_json::Value;

use crate::{
    Noise,
    web::{Endpoint, Request},
};

/// Generates a JPEG of gradients, with detail at every scale and sensor noise. The file has about two bits
/// for each pixel.
pub fn photo(width: usize, height: usize) -> Vec<u8> {
    const CELL_PIXELS: [usize; 4] = [1, 3, 11, 47];
    const NOISE_BYTES: usize = 1 << 20;

    let noise = Noise::new(1, NOISE_BYTES as u64).into_bytes();
    let pixel = |index: usize| {
        let (x, y) = (index % width, index / width);
        let detail =
            CELL_PIXELS.map(|cell| noise[(y / cell * 5_003 + x / cell + cell * 99_991) % NOISE_BYTES] / 8);
        [x * 120 / width, y * 120 / height, 60].map(|base| base as u8 + detail.iter().sum::<u8>())
    };

    thumbnails::encode(width, &Vec::from_iter((0..width * height).map(pixel)))
}

/// Returns a distinct file with the same pixels, by inserting a JPEG comment that contains `number`.
pub fn numbered(jpeg: &[u8], number: usize) -> Vec<u8> {
    [&jpeg[..2], &[0xFF, 0xFE, 0, 10], &(number as u64).to_le_bytes(), &jpeg[2..]].concat()
}

/// Looks up the key's current revision, and returns the request that the web page sends for its thumbnail.
pub async fn thumbnail_request(endpoint: &Endpoint, key: &str, side: u32) -> Request {
    let call = |path| endpoint.request("GET", path).query("key", key).with_password(&endpoint.key);
    let response = call("-/file").send().await.expect("the node responds").expect("200");
    let details: Value = serde_json::from_slice(&response.body).expect("the page gets JSON");
    call("-/thumbnail")
        .query("revision", &details["file"]["revision"].to_string())
        .query("size", &side.to_string())
}
