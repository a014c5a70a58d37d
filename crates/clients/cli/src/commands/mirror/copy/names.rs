//! The names that a file can have at the remote. Pure.
//!
//! The names are numbered. Name 0, the *plain* name, is the file's key below the mirror's prefix. The later
//! names contain the file's hash, so a remote file with such a name is this file, or an incomplete copy.
//!
//! A remote may reject these names. The file then gets a *fallback name*, which is numbered from 1 as well.

use std::fmt::Write as _;

use proto::v1::WrittenFile;

use crate::commands::mirror::remote::{is_below_file, is_length_rejected};

/// The highest number of a name. Many are needed where renames are forbidden, because each interrupted
/// transfer can then leave an incomplete file under one of the names.
pub const NAMES_MAX: u32 = 100;
/// The length at which a path component is cut. File systems allow 255 bytes, and the hash needs some of
/// them.
const COMPONENT_MAX_BYTES: usize = 220;
/// The longest path component of a fallback name. `crypt` turns a longer one into more than 255 bytes.
const FALLBACK_COMPONENT_MAX_BYTES: usize = 143;
const EXTENSION_MAX_BYTES: usize = 10;
/// How much of the hash a name contains: enough that two versions of a key do not collide.
const HASH_BYTES: usize = 8;

/// Returns whether this is an empty value with which an S3 client marks a folder. Those are not sent.
pub fn is_folder(file: &WrittenFile) -> bool {
    file.size == 0 && file.key.ends_with(b"/")
}

/// Reduces a name to a form that is equal for all names that a remote may confuse, because it ignores case or
/// the encoding of accents. Leaves out all letters beyond ASCII, so that no Unicode tables are needed.
pub fn skeleton(name: &str) -> String {
    let mut skeleton = String::new();
    let mut letters = name.chars().peekable();
    while let Some(letter) = letters.next() {
        let has_accent = letters.peek().is_some_and(|next| ('\u{300}'..='\u{36f}').contains(next));
        if letter.is_ascii() && !has_accent {
            skeleton.push(letter.to_ascii_lowercase());
        }
    }
    skeleton
}

/// Returns the file's name with this number. Only name 0 can be `None`: if the key is not a safe path.
pub fn name_of_file(prefix: &[u8], file: &WrittenFile, number: u32) -> Option<String> {
    name_of(file.key.strip_prefix(prefix).unwrap_or(&file.key), &file.hash, number)
}

/// Returns the file's fallback name with this number: a long name is shortened, and any other one leaves its
/// folders, as in `a%2Fb-HASH.jpg`. `None` for number 0, and for a short name without a folder.
pub fn fallback_name(prefix: &[u8], file: &WrittenFile, number: u32) -> Option<String> {
    if number == 0 {
        return None;
    }
    let name = name_of_file(prefix, file, number)?;
    if has_long_name(prefix, file) {
        return Some(name.split('/').map(shortened).collect::<Vec<_>>().join("/"));
    }
    name.contains('/').then(|| shortened(&name.replace('/', "%2F")))
}

/// Returns whether `why`, a failure of one of the file's names, is a rejection that its fallback names avoid.
pub fn needs_fallback(prefix: &[u8], file: &WrittenFile, why: &str) -> bool {
    if has_long_name(prefix, file) {
        return is_length_rejected(why);
    }
    is_below_file(why) && fallback_name(prefix, file, 1).is_some()
}

/// Returns whether any of the file's names has a component that a remote may reject for its length.
fn has_long_name(prefix: &[u8], file: &WrittenFile) -> bool {
    let longest_name = name_of_file(prefix, file, NAMES_MAX).unwrap_or_default();
    longest_name.split('/').any(|component| component.len() > FALLBACK_COMPONENT_MAX_BYTES)
}

/// Cuts a long path component. It keeps its extension, and gets its own hash, so that it stays unique.
fn shortened(component: &str) -> String {
    if component.len() <= FALLBACK_COMPONENT_MAX_BYTES {
        return component.into();
    }
    let (stem, extension) = split_extension(component);
    let hash = hex::encode(&blake3::hash(component.as_bytes()).as_bytes()[..HASH_BYTES]);
    let end = format!("-{hash}{extension}");
    format!("{}{end}", &stem[..stem.floor_char_boundary(FALLBACK_COMPONENT_MAX_BYTES - end.len())])
}

/// Splits a path before the dot of its extension. The second part is empty if it has none.
fn split_extension(path: &str) -> (&str, &str) {
    let file_name_start = path.rfind('/').map_or(0, |slash| slash + 1);
    let dot = path.rfind('.').filter(|dot| *dot > file_name_start && path.len() - dot <= EXTENSION_MAX_BYTES);
    path.split_at(dot.unwrap_or(path.len()))
}

/// Builds the name with this number from a key without the prefix: `a.jpg`, `a-HASH.jpg`, `a-HASH-2.jpg`, and
/// so on. Name 0 is `None` if the key would have to be escaped or shortened.
fn name_of(key: &[u8], hash: &[u8], number: u32) -> Option<String> {
    let path = key.split(|byte| *byte == b'/').map(safe_component).collect::<Vec<_>>().join("/");
    if number == 0 {
        return Some(path).filter(|path| path.as_bytes() == key);
    }

    let (stem, extension) = split_extension(&path);
    let counter = if number > 1 { format!("-{number}") } else { String::new() };
    Some(format!("{stem}-{}{counter}{extension}", hex::encode(&hash[..HASH_BYTES.min(hash.len())])))
}

/// Turns the bytes between two slashes of a key into a valid file name, by escaping and shortening them.
fn safe_component(component: &[u8]) -> String {
    let mut text = String::new();
    for chunk in component.utf8_chunks() {
        for character in chunk.valid().chars() {
            // rclone uses these for characters that a remote forbids, and would report such a file under
            // another name.
            let is_rewritten =
                matches!(character, '\u{2400}'..='\u{2421}' | '\u{201b}' | '\u{ff0e}' | '\u{ff0f}');
            if character.is_control() || is_rewritten {
                escape(character.to_string().as_bytes(), &mut text)
            } else {
                text.push(character)
            }
        }
        escape(chunk.invalid(), &mut text);
    }

    text.truncate(text.floor_char_boundary(COMPONENT_MAX_BYTES));
    if matches!(&text[..], "" | "." | "..") { format!("%{text}") } else { text }
}

/// Appends the bytes to `text`, percent-encoded.
fn escape(bytes: &[u8], text: &mut String) {
    bytes.iter().for_each(|byte| write!(text, "%{byte:02X}").expect("a string takes everything"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_share_a_skeleton() {
        assert_eq!(skeleton("Caf\u{e9}/A.jpg"), skeleton("CAFE\u{301}/a.JPG"));
        assert_ne!(skeleton("Caf\u{e9}/1.jpg"), skeleton("Caf\u{e9}/2.jpg"));
    }

    #[test]
    fn later_names_keep_the_folder_and_the_extension() {
        let names = |key: &str| [0, 1, 2].map(|number| name_of(key.as_bytes(), &[0xab; 32], number).unwrap());
        assert_eq!(
            names("a.b/ü 1.jpg"),
            ["a.b/ü 1.jpg", "a.b/ü 1-abababababababab.jpg", "a.b/ü 1-abababababababab-2.jpg"]
        );
        assert_eq!(names("a.b/.c")[1], "a.b/.c-abababababababab");
    }

    fn file(key: &str, hash: u8) -> WrittenFile {
        WrittenFile { key: key.as_bytes().to_vec().into(), hash: vec![hash; 32].into(), ..Default::default() }
    }

    #[test]
    fn fallback_names_are_short_and_distinct() {
        let mut names = std::collections::HashSet::new();
        for letters in 72..100 {
            let long = "ü".repeat(letters);
            for key in [format!("a/{long}.jpg"), format!("a/x{long}.jpg"), format!("{long}/a.jpg")] {
                for (hash, number) in [(1, 1), (1, NAMES_MAX), (2, 1)] {
                    let name = fallback_name(b"", &file(&key, hash), number).unwrap();
                    let (folder, base) = name.split_once('/').unwrap();
                    assert!(folder.len().max(base.len()) <= FALLBACK_COMPONENT_MAX_BYTES, "{name}");
                    assert!(name.ends_with(".jpg") && names.insert(name), "{key}");
                }
            }
        }
    }

    #[test]
    fn only_a_rejection_that_the_fallback_avoids_leads_to_it() {
        let long = "x".repeat(FALLBACK_COMPONENT_MAX_BYTES + 1);
        let reasons = ["file name too long", "not a directory", "i/o timeout"];
        let needs = |key: &str| reasons.map(|why| needs_fallback(b"", &file(key, 1), why));
        assert_eq!(needs(&long), [true, false, false]);
        assert_eq!(needs("a/b.jpg"), [false, true, false]);
        assert_eq!(needs("b.jpg"), [false; 3]);
        assert_eq!(fallback_name(b"", &file("a/b.jpg", 0xab), 1).unwrap(), "a%2Fb-abababababababab.jpg");
    }

    #[test]
    fn every_key_has_a_name_inside_the_remote() {
        for key in [
            &b"../a"[..],
            b"/a",
            b"a//b",
            b"a/",
            b"",
            b"a/./b",
            b"a\nb",
            b"\xff.jpg",
            "a／b".as_bytes(),
            &[b'x'; 300],
        ] {
            assert_eq!(name_of(key, &[1; 32], 0), None);
            let name = name_of(key, &[1; 32], 9).unwrap();
            assert!(
                name.split('/').all(|part| !matches!(part, "" | "." | "..") && part.len() < 256),
                "{name}"
            );
            assert!(name.bytes().all(|byte| byte.is_ascii_graphic()), "{name}");
        }
    }
}
