//! The program's two allocators: mimalloc for Rust's small blocks, and the C library's for large blocks and for
//! RocksDB.
//!
//! A request allocates many small blocks on one thread and frees them on another. glibc takes a lock for that,
//! and mimalloc does not. But for the chunks of files, mimalloc either keeps tens of megabytes more than glibc,
//! or returns each chunk to the kernel, which is slow.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    ffi::c_long,
    time::Duration,
};

use mimalloc::MiMalloc;

/// Larger blocks come from the C library.
const SMALL_MAX_BYTES: usize = 64 << 10;
/// How long mimalloc keeps unused memory under load. Without a delay, requests are slower; with its default of a
/// second, the peak is higher.
const PURGE_DELAY_MS: c_long = 10;
/// How long an idle node keeps that memory at most.
const COLLECT_PERIOD: Duration = Duration::from_secs(10);

#[global_allocator]
static ALLOCATOR: BySize = BySize;

/// Chooses the allocator of each block by its size.
struct BySize;

fn is_small(size: usize) -> bool {
    size <= SMALL_MAX_BYTES
}

// SAFETY: the caller passes each block with the size that it was allocated with, so the block always reaches the
// allocator that it came from. Both allocators have the same contract as this one.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for BySize {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe { if is_small(layout.size()) { MiMalloc.alloc(layout) } else { System.alloc(layout) } }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if is_small(layout.size()) { MiMalloc.alloc_zeroed(layout) } else { System.alloc_zeroed(layout) }
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe {
            if is_small(layout.size()) {
                MiMalloc.dealloc(block, layout)
            } else {
                System.dealloc(block, layout)
            }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        match (is_small(layout.size()), is_small(new_size)) {
            (true, true) => unsafe { MiMalloc.realloc(block, layout, new_size) },
            (false, false) => unsafe { System.realloc(block, layout, new_size) },
            // SAFETY: the caller guarantees that the new size makes a valid layout. A new block overlaps no other.
            _ => unsafe {
                let moved = self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
                if !moved.is_null() {
                    moved.copy_from_nonoverlapping(block, layout.size().min(new_size));
                    self.dealloc(block, layout);
                }
                moved
            },
        }
    }
}

/// Makes mimalloc return unused memory to the kernel, for as long as the node runs. By itself it does so only
/// during later allocations, so an idle node would keep the memory of its last burst.
pub async fn return_unused_memory() {
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, PURGE_DELAY_MS);
    loop {
        tokio::time::sleep(COLLECT_PERIOD).await;
        mimalloc::collect(true);
    }
}

/// The most arenas that malloc may use.
///
/// By default, glibc gives threads up to eight arenas per core, and memory that is freed in one serves no
/// other. The caches are filled by whichever blocking thread reads, so over time each arena would grow to the
/// size of a cache.
#[cfg(target_env = "gnu")]
const ARENAS_MAX: std::ffi::c_int = 2;

/// Limits the number of malloc's arenas. Must be called before the first thread is started.
#[cfg(target_env = "gnu")]
#[allow(unsafe_code)]
pub fn limit_arenas() {
    use std::ffi::c_int;

    /// From `malloc.h`.
    const M_ARENA_MAX: c_int = -8;
    // SAFETY: `mallopt` accepts any two numbers, and locks the state that it changes.
    unsafe extern "C" {
        safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
    }
    mallopt(M_ARENA_MAX, ARENAS_MAX);
}

/// Does nothing, because other C libraries have no arenas for threads.
#[cfg(not(target_env = "gnu"))]
pub fn limit_arenas() {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_block_keeps_its_bytes_when_it_changes_its_allocator() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut bytes = vec![0; 2 * SMALL_MAX_BYTES];
        random.fill(&mut bytes);

        let mut block = Vec::new();
        for _ in 0..200 {
            let size = random.choice([1, SMALL_MAX_BYTES, SMALL_MAX_BYTES + 1, bytes.len()]).unwrap();
            block.truncate(size);
            block.shrink_to_fit();
            block.reserve_exact(size - block.len());
            block.extend_from_slice(&bytes[block.len()..size]);
            assert!(block == bytes[..size]);
        }
    }
}
