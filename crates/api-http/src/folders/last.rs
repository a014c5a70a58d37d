//! The last key before another one.

use replica::state::{self, Head};
use storage::StateStore;

/// The byte after the highest digit.
const BEHIND_DIGITS: usize = b'9' as usize + 1;

/// The last key before `end` that begins with `prefix`.
///
/// The store reads forward only. So the highest byte is found for one place of the key after the other. In
/// most places all names have the same byte, which takes one read, or digits, which take about five.
pub fn last_before(
    store: &dyn StateStore,
    prefix: &[u8],
    end: &[u8],
) -> Result<Option<(Vec<u8>, Head)>, replica::Error> {
    let next = |from: &[u8]| -> Result<_, replica::Error> {
        Ok(state::heads(store, prefix, from, 1, usize::MAX)?.pop().filter(|(key, _)| &key[..] < end))
    };
    let Some(mut last) = next(prefix)? else { return Ok(None) };
    for at in prefix.len().. {
        if at == last.0.len() {
            match next(&[&last.0[..], &[0]].concat())? {
                Some(longer) => last = longer,
                None => break,
            }
        }
        // No key has this byte here, or a higher one.
        let mut high = usize::from(u8::MAX) + 1;
        let mut guess = usize::from(last.0[at]) + 1;
        while guess < high {
            match next(&[&last.0[..at], &[guess as u8]].concat())? {
                Some(found) => last = found,
                None => high = guess,
            }
            let low = usize::from(last.0[at]) + 1;
            guess = match last.0[at] {
                b'0'..=b'8' if high > BEHIND_DIGITS => BEHIND_DIGITS,
                _ => low + high.saturating_sub(low) / 2,
            };
        }
    }
    Ok(Some(last))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folders::samples;

    #[test]
    fn the_last_key_is_found_among_keys_of_any_form() {
        let keys: Vec<Vec<u8>> = (0..400_u32)
            .map(|number| {
                let hash = blake3::hash(&number.to_be_bytes());
                [b"a/", &hash.as_bytes()[..number as usize % 20]].concat()
            })
            .collect();
        let store = samples::named(keys.iter().cloned());
        for end in &keys {
            let expected = keys.iter().filter(|key| *key < end).max();
            let found = last_before(&store, b"a/", end).unwrap().map(|(key, _)| key);
            assert_eq!(found.as_ref(), expected, "{end:?}");
        }
    }
}
