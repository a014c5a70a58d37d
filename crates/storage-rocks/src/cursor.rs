//! Iterates over a range of keys in either direction, and past damaged values.

use rocksdb::{DBRawIterator, ReadOptions};
use storage::{Error, Pair};

use crate::{
    damaged_values::{View, is_of_value},
    engine_error,
};

#[derive(Clone, Copy)]
pub(crate) enum Direction {
    Forward,
    Reverse,
}

/// The pairs of a view with keys in `start..end`. Keys have their prefix here.
pub(crate) struct Cursor<'a> {
    view: &'a View<'a>,
    direction: Direction,
    /// The range shrinks to the keys that have not been returned yet.
    start: Vec<u8>,
    end: Vec<u8>,
    /// Positioned at the pair returned last. `None` at first, and after it has failed.
    iterator: Option<DBRawIterator<'a>>,
}

impl<'a> Cursor<'a> {
    pub fn new(view: &'a View<'a>, direction: Direction, start: Vec<u8>, end: Vec<u8>) -> Cursor<'a> {
        Cursor { view, direction, start, end, iterator: None }
    }

    fn seek(&self) -> DBRawIterator<'a> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(self.start.clone());
        options.set_iterate_upper_bound(self.end.clone());
        let mut iterator = self.view.snapshot.raw_iterator_opt(options);
        match self.direction {
            Direction::Forward => iterator.seek(&self.start),
            Direction::Reverse => iterator.seek_to_last(),
        }
        iterator
    }

    fn advance(&mut self) -> Result<Option<Pair>, Error> {
        let iterator = match self.iterator.take() {
            Some(mut iterator) => {
                match self.direction {
                    Direction::Forward => iterator.next(),
                    Direction::Reverse => iterator.prev(),
                }
                iterator
            }
            None => self.seek(),
        };
        if let Some((key, value)) = iterator.item() {
            let pair = (key.to_vec(), value.to_vec());
            self.iterator = Some(iterator);
            return Ok(Some(pair));
        }
        // This is the end of the range or unreadable data; only the status says which.
        match iterator.status().map_err(engine_error("cannot read", self.view.path)) {
            Err(error) if is_of_value(&error) => self.read_damaged()?.map(Some).ok_or(error),
            status => status.map(|()| None),
        }
    }

    /// The pair at which the iterator has failed, with its value from the fallback.
    fn read_damaged(&self) -> Result<Option<Pair>, Error> {
        let key = match self.direction {
            Direction::Forward => self.view.first_key(&self.start)?,
            Direction::Reverse => self.view.last_key(&self.end)?.filter(|key| *key >= self.start),
        };
        let Some(key) = key else { return Ok(None) };
        Ok(self.view.get(&key)?.map(|value| (key, value)))
    }
}

impl Iterator for Cursor<'_> {
    type Item = Result<Pair, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.start >= self.end {
            return None;
        }
        let pair = self.advance().transpose()?;
        if let Ok((key, _)) = &pair {
            match self.direction {
                Direction::Forward => {
                    self.start.clone_from(key);
                    self.start.push(0);
                }
                Direction::Reverse => self.end.clone_from(key),
            }
        }
        Some(pair)
    }
}
