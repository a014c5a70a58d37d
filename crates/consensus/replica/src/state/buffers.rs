//! Reuses the buffers of one batch's writes for the next. Allocating and freeing them is slow, because a batch has
//! more of them than the allocator's per-thread cache holds.

use storage::Write;

/// The most buffers that are kept: enough for 500 small writes with sessions.
const BUFFERS_MAX: usize = 2_048;
/// Buffers of a larger capacity are freed.
const BUFFER_MAX_BYTES: usize = 2 << 10;

#[derive(Default)]
pub(super) struct BufferPool(Vec<Vec<u8>>);

impl BufferPool {
    /// Returns an empty buffer, of any capacity.
    pub fn take(&mut self) -> Vec<u8> {
        self.0.pop().unwrap_or_default()
    }

    /// Builds a database key in a buffer from the pool: the prefix `kind`, followed by `rest`.
    pub fn concat(&mut self, kind: u8, rest: &[u8]) -> Vec<u8> {
        let mut buffer = self.take();
        buffer.reserve_exact(1 + rest.len());
        buffer.push(kind);
        buffer.extend_from_slice(rest);
        buffer
    }

    /// Puts the buffers of these writes into the pool. `take` returns them in the order of the writes, so
    /// that a similar batch finds the sizes that it needs.
    pub fn recycle(&mut self, writes: impl DoubleEndedIterator<Item = Write>) {
        for write in writes.rev() {
            let Write::Put(key, value) = write else { continue };
            for mut buffer in [value, key] {
                if self.0.len() < BUFFERS_MAX && buffer.capacity() <= BUFFER_MAX_BYTES {
                    buffer.clear();
                    self.0.push(buffer);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_a_bounded_number_of_small_buffers() {
        let mut buffers = BufferPool::default();
        buffers.recycle(
            [Write::Put(vec![1; 10], vec![2; 20]), Write::Put(vec![3; 30], vec![4; BUFFER_MAX_BYTES + 1])]
                .into_iter(),
        );
        let taken = [(); 4].map(|()| buffers.take());
        assert_eq!(taken.each_ref().map(Vec::capacity), [10, 20, 30, 0]);
        assert!(taken.iter().all(Vec::is_empty));

        buffers.recycle((0..BUFFERS_MAX).map(|_| Write::Put(vec![1], vec![2])));
        assert_eq!(buffers.0.len(), BUFFERS_MAX);
    }
}
