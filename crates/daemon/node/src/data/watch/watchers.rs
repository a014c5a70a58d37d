//! Waiting watchers, indexed by prefix for lookup by key. No I/O.

use std::{
    collections::BTreeMap,
    ops::Bound::{Included, Unbounded},
};

use bytes::Bytes;

/// The waiting watchers, grouped by the prefix that they watch.
pub struct WatchersByPrefix<T>(BTreeMap<Bytes, Vec<T>>);

impl<T> Default for WatchersByPrefix<T> {
    fn default() -> WatchersByPrefix<T> {
        WatchersByPrefix(BTreeMap::new())
    }
}

impl<T> WatchersByPrefix<T> {
    pub fn add(&mut self, prefix: Bytes, watcher: T) {
        self.0.entry(prefix).or_default().push(watcher);
    }

    pub fn remove(&mut self, prefix: &Bytes, matches: impl Fn(&T) -> bool) {
        if let Some(group) = self.0.get_mut(prefix) {
            group.retain(|watcher| !matches(watcher));
            if group.is_empty() {
                self.0.remove(prefix);
            }
        }
    }

    /// Removes all watchers whose prefix matches `key`, and passes them to `each`. The cost does not depend
    /// on the number of watchers of other keys.
    pub fn take(&mut self, key: &[u8], mut each: impl FnMut(T)) {
        let mut length = key.len();
        // Take the greatest prefix that is not greater than the key. If the key starts with it, it is the longest
        // match. Otherwise no match is longer than the part that the two have in common.
        while let Some((prefix, _)) =
            self.0.range::<[u8], _>((Unbounded, Included(&key[..length]))).next_back()
        {
            let common = prefix.iter().zip(key).take_while(|(a, b)| a == b).count();
            if common < prefix.len() {
                length = common;
                continue;
            }

            let prefix = prefix.clone();
            self.0.remove(&prefix).into_iter().flatten().for_each(&mut each);
            if common == 0 {
                return;
            }
            length = common - 1;
        }
    }

    pub fn all(&self) -> impl Iterator<Item = &T> {
        self.0.values().flatten()
    }

    pub fn take_all(&mut self, each: impl FnMut(T)) {
        std::mem::take(&mut self.0).into_values().flatten().for_each(each);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PREFIXES: [&str; 12] =
        ["", "a", "ab", "abc", "abd", "abcde", "abcdz", "ac", "b", "aa", "abcd\u{0}", "abce"];

    #[test]
    fn each_key_finds_exactly_the_prefixes_that_it_has() {
        for key in ["abcd", "abc", "a", "", "zz", "abcdef", "abcdz1", "abb", "abcd\u{0}"] {
            let mut waiting = WatchersByPrefix::default();
            for prefix in PREFIXES {
                waiting.add(Bytes::from(prefix), prefix);
                waiting.add(Bytes::from(prefix), prefix);
            }

            let mut found = Vec::new();
            waiting.take(key.as_bytes(), |prefix| found.push(prefix));
            found.sort_unstable();
            let mut expected: Vec<&str> =
                PREFIXES.into_iter().chain(PREFIXES).filter(|prefix| key.starts_with(prefix)).collect();
            expected.sort_unstable();
            assert_eq!(found, expected, "{key:?}");

            let mut rest = 0;
            waiting.take_all(|_| rest += 1);
            assert_eq!(found.len() + rest, 2 * PREFIXES.len());
        }
    }
}
