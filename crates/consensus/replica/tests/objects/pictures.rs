//! The index of pictures. The tests of `store::gallery` check which picture is the newest.
//!
//! The index's records have the prefix `i`: `ik` for indexed keys, `ia` for albums, and `it` for their
//! timelines. `ib` and `im` record how far older keys have been indexed.

use replica::{
    Condition, LEVEL, Metadata, Operation, Value,
    state::{self, PictureList},
};
use storage::MemState;

use super::fixture::{blob, delete, fixture, inline, key, pairs, put, run, store};

/// Returns the keys of the raw records under `prefix`, without the prefix.
fn keys_under(state: &MemState, prefix: &[u8]) -> Vec<Vec<u8>> {
    pairs(state).into_iter().filter_map(|(key, _)| Some(key.strip_prefix(prefix)?.to_vec())).collect()
}

/// Checks that the index refers to no deleted value, and that its totals match its lists.
///
/// Below feature level 8, a complete index must also have every picture. From then on, the commands decide
/// which values are pictures.
pub fn audit(state: &MemState) {
    let indexed = keys_under(state, b"ik");
    let mut bytes = 0;
    let heads = state::heads(state, b"", b"", usize::MAX, usize::MAX).unwrap();
    let mut expected = Vec::new();
    let mut videos = Vec::new();
    let mut in_albums = Vec::new();
    for (key, head) in heads {
        let is_jpeg =
            head.metadata.is_some_and(|metadata| metadata.header("content-type") == Some("image/jpeg"));
        if indexed.contains(&key) {
            bytes += head.meta.size;
            let media = state::media(state, &key).unwrap();
            in_albums.extend(media.map(|media| (key.clone(), head.meta.modified, media)));
            if media.is_some_and(|media| media.is_video) {
                videos.push(key);
            } else {
                expected.push((key, head.meta.modified));
            }
        } else if is_jpeg && head.meta.size > 0 && key.contains(&b'/') && state::level(state).unwrap() < 8 {
            assert!(!state::has_picture_index(state).unwrap(), "{} is missing", key.escape_ascii());
        }
    }
    assert_eq!(expected.len() + videos.len(), indexed.len());

    // The cameras list only pictures, but their totals include videos.
    let cameras = state::camera_totals(state, b"", usize::MAX).unwrap();
    let mut listed = Vec::new();
    for (camera, totals) in &cameras {
        let lists = [PictureList::Undated, PictureList::Arrivals];
        let pictures =
            lists.map(|list| state::pictures(state, camera, list, None, usize::MAX).unwrap()).concat();
        let videos = videos.iter().filter(|key| state::camera_of(key) == camera).count();
        assert_eq!(totals.files, (pictures.len() + videos) as u64);
        listed.extend(pictures.into_iter().map(|listed| (listed.key, listed.picture.revision)));
    }
    listed.sort();
    assert_eq!(listed, expected);
    assert_eq!(cameras.iter().map(|(_, totals)| totals.bytes).sum::<u64>(), bytes);
    assert!(!indexed.is_empty() || keys_under(state, b"i").iter().all(|key| key == b"b" || key == b"m"));

    // The timelines list exactly the files that have an album.
    let mut listed = Vec::new();
    let bounds = [i64::MIN, i64::MAX].map(|ms| (ms, Vec::new()));
    for album in keys_under(state, b"ia") {
        let list =
            |is_utc| state::timeline(state, (&album, is_utc), bounds.each_ref(), false, usize::MAX).unwrap();
        let items = [false, true].map(list).concat();
        assert_eq!(state::album_size(state, &album).unwrap(), items.len() as u64);
        listed.extend(
            items
                .into_iter()
                .map(|item| ([&album[..], &item.sort_key.1].concat(), item.revision, item.media)),
        );
    }
    listed.sort_by(|a, b| a.0.cmp(&b.0));
    assert_eq!(keys_under(state, b"it").len(), listed.len());
    assert_eq!(listed, in_albums);
}

#[test]
fn nothing_is_indexed_below_level_6() {
    let state = fixture();
    for operation in [Operation::Level(5), store("cams/1.jpg", blob(1)), Operation::IndexPictures { keys: 9 }]
    {
        run(&state, operation);
    }
    assert!(keys_under(&state, b"i").is_empty());

    run(&state, Operation::Level(LEVEL));
    assert!(!state::has_picture_index(&state).unwrap());
    run(&state, Operation::IndexPictures { keys: 1 });
    assert!(state::has_picture_index(&state).unwrap());
    assert_eq!(keys_under(&state, b"ik"), [b"cams/1.jpg"]);
}

#[test]
fn only_pictures_and_videos_are_indexed() {
    let state = fixture();
    run(&state, Operation::Level(LEVEL));
    assert!(state::has_picture_index(&state).unwrap(), "a state without keys needs no build");

    let typed = |name, content_type: &str| {
        let metadata =
            Metadata { headers: vec![("content-type".into(), content_type.into())], ..Metadata::default() };
        let (value, condition) = (inline("x"), Condition::Always);
        Operation::Store { key: key(name), value, condition, metadata, in_bucket: false }
    };
    for operation in [
        put("app/config", inline("x")),
        put("app/large", Value::Inline(vec![0; 9_000])),
        put("app/data.bin", blob(1)),
        put("1.jpg", inline("x")),
        put("cams/empty.jpg", inline("")),
        typed("cams/page.jpg", "text/html"),
    ] {
        run(&state, operation);
    }
    assert_eq!(keys_under(&state, b"i"), [b"b", b"m"]);

    for operation in [
        put("cams/a.JPG", inline("x")),
        put("cams/b.mp4", inline("x")),
        put("cams/c", inline("GIF89a")),
        put("cams/d", blob(1)),
        typed("cams/e.cgi", "Image/JPEG; q=1"),
        typed("cams/f.png", "application/octet-stream"),
    ] {
        run(&state, operation);
    }
    let indexed = keys_under(&state, b"ik");
    assert_eq!(indexed.len(), 6);

    for name in indexed {
        run(&state, delete(str::from_utf8(&name).unwrap()));
    }
    assert_eq!(keys_under(&state, b"i"), [b"b", b"m"]);
}
