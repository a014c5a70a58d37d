//! Checks that every response fits the type that `page.d.ts` declares for it. `tsc` checks the page's scripts
//! against those types, so a field cannot change on one side only.

mod rust;
mod shape;
mod typescript;

use self::{rust::RustTypes, shape::Shape, typescript::Declarations};

const DECLARATIONS: &str = include_str!("../files/page.d.ts");

/// The Rust type that each call serializes.
const RESPONSES: &[(&str, &str)] = &[
    ("/-/state", "StateResponse"),
    ("/-/buckets", "Vec<ShownBucket>"),
    ("/-/bucket-size", "BucketSize"),
    ("/-/cameras", "StartPage"),
    ("/-/days", "DayPage"),
    ("/-/day", "EntryPage"),
    ("/-/hours", "Vec<Option<GalleryFile>>"),
    ("/-/folder", "EntryPage"),
    ("/-/file", "FileResponse"),
    ("/-/trashes", "Vec<ShownTrash>"),
    ("/-/trash", "TrashPage"),
    ("/-/move-to-trash", "()"),
    ("/-/restore", "NewKey"),
    ("/-/restore-folder", "FolderStep"),
    ("/-/download-size", "DownloadSize"),
    ("/-/share", "NewLink"),
    ("/-/album", "ListedAlbum"),
    ("/-/prepare-move", "MoveTarget"),
    ("/-/move", "NewKey"),
    ("/-/kept", "KeptCopy"),
    ("/-/keep", "NewKey"),
    ("/-/upload", "UploadResponse"),
    ("/-/prepare-upload", "()"),
    ("/-/delete", "()"),
    ("/-/logout", "LogoutResponse"),
];

/// Checks the error type and all responses against TypeScript `declarations`, and reports the first mismatch.
fn compare(declarations: &str) -> Result<(), String> {
    let rust = RustTypes::read(&["src/page", "src/listener", "../store/src/gallery"]);
    let declared = Declarations::new(declarations);
    rust.shape("PageError").fits(&declared.shape("Failure"))?;
    let sent = RESPONSES.iter().map(|(path, name)| (path.to_string(), rust.shape(name)));
    Shape::Object(sent.collect()).fits(&declared.shape("Responses"))
}

#[test]
fn responses_fit_their_declarations() {
    assert_eq!(compare(DECLARATIONS), Ok(()));
}

#[test]
fn wrong_declarations_are_found() {
    for (right, wrong, named) in [
        ("may_keep: boolean", "can_keep?: boolean", "can_keep"),
        ("until_s: number", "until_s: string", "until_s"),
        ("left_s: number | null", "left_s: number", "left_s"),
        ("details?: Details", "details: Details", "details"),
        ("failures: string[]", "failures: string", "failures"),
        (" | 'video'", "", "video"),
        (" | 'busy'", "", "busy"),
        (" | { folder: string }", "", "entries"),
        ("'/-/delete'", "'/-/erase'", "/-/erase"),
    ] {
        let error = compare(&DECLARATIONS.replace(right, wrong)).expect_err(right);
        assert!(error.contains(named), "{right}: {error}");
    }
}
