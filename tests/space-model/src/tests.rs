use super::*;

/// Returns an empty model that holds 1,000 bytes before it evicts.
fn empty() -> Model {
    let mut model =
        Model::new(Card { bytes: 1_700, low_mark_bytes: 600, margin_bytes: 100, working_bytes: 200 });
    model.create_bucket("cams", Bucket { deletes_oldest: true, has_trash: true });
    model.create_bucket("album", Bucket { deletes_oldest: false, has_trash: true });
    model
}

/// Stores pictures of 10 bytes, and returns how many were accepted.
fn store(model: &mut Model, folder: &str, count: usize) -> usize {
    (0..count).filter(|number| model.put(&format!("{folder}/{number}"), 10)).count()
}

fn move_all(model: &mut Model, from: &str, to: &str, count: usize) {
    for number in 0..count {
        assert!(model.rename(&format!("{from}/{number}"), &format!("{to}/{number}")));
    }
}

#[test]
fn moves_and_restores_take_no_space_and_keep_the_age() {
    let mut model = empty();
    store(&mut model, "cams/a", 100);
    move_all(&mut model, "cams/a", "cams/b", 50);

    assert!(model.delete("cams/b/0"));
    assert_eq!((model.history_bytes(), model.stored_bytes()), (990, 1_000));

    assert!(model.restore("cams/b/0"));
    assert_eq!((model.history_bytes(), model.stored_bytes()), (1_000, 1_000));

    store(&mut model, "cams/c", 1);
    assert!(!model.contains("cams/b/0") && model.contains("cams/b/1"));
}

#[test]
fn only_brief_versions_go_before_pictures() {
    for (pause, is_picture_kept) in [(3_599, true), (3_600, false)] {
        let mut model = empty();
        store(&mut model, "cams/a", 80);
        for bytes in 60..70 {
            assert!(model.put("album/snapshot", bytes));
            model.pass(Duration::from_secs(pause));
        }
        assert_eq!(model.contains("cams/a/0"), is_picture_kept);
        assert_eq!(model.versions("album/snapshot") == [60, 68], is_picture_kept);
    }
}

#[test]
fn entries_go_with_the_last_live_copy() {
    let mut model = empty();
    store(&mut model, "album/a", 50);
    move_all(&mut model, "album/a", "cams/a", 50);
    store(&mut model, "cams/b", 51);
    assert_eq!(model.history_bytes(), 1_000);
    assert_eq!([model.versions("album/a/0"), model.versions("album/a/1")], [vec![], vec![10]]);
}

#[test]
fn a_copied_original_is_evicted_in_its_turn_and_frees_nothing() {
    let mut model = empty();
    store(&mut model, "cams/a", 100);
    assert!(model.copy("cams/a/0", "album/0"));
    store(&mut model, "cams/b", 1);
    assert_eq!(["cams/a/0", "cams/a/1", "cams/a/2"].map(|key| model.contains(key)), [false, false, true]);
    assert_eq!((model.history_bytes(), model.stored_bytes()), (990, 1_000));
}

#[test]
fn an_album_leaves_the_limit_and_the_working_space() {
    let mut model = empty();
    store(&mut model, "cams/a", 100);
    assert_eq!(store(&mut model, "album/a", 100), 40);
    assert_eq!(store(&mut model, "cams/b", 100), 100);
    assert_eq!(model.history_bytes(), 600);
}

#[test]
fn the_oldest_file_goes_whole() {
    let mut model = empty();
    assert!(model.put("cams/video", 700));
    assert_eq!(store(&mut model, "cams/a", 31), 31);
    assert_eq!(model.history_bytes(), 310);
}

#[test]
fn other_files_take_pictures_and_then_the_trash_but_only_if_that_helps() {
    let mut model = empty();
    store(&mut model, "album/a", 50);
    move_all(&mut model, "album/a", "album/b", 50);
    assert!(model.delete("album/b/0"));
    store(&mut model, "cams/a", 20);

    model.set_other_bytes(511);
    assert!(!model.put("cams/new", 10));
    assert_eq!((model.history_bytes(), model.stored_bytes()), (200, 700));

    model.set_other_bytes(400);
    assert_eq!((model.history_bytes(), model.stored_bytes()), (100, 600));

    model.set_other_bytes(510);
    assert_eq!((model.history_bytes(), model.stored_bytes()), (100, 590));
}
