//! The program's two allocators: mimalloc for Rust's small blocks, and the C library's for large blocks and for
//! RocksDB.
//!
//! A request allocates many small blocks on one thread and frees them on another. glibc takes a lock for that,
//! and mimalloc does not. But for the chunks of files, mimalloc either keeps tens of megabytes more than glibc,
//! or returns each chunk to the kernel, which is slow.
//!
//! The threads of the blocking pool use glibc too. mimalloc keeps freed blocks for the thread that allocated
//! them, so each of these many threads would hold on to its last page of a listing.

use std::{
    alloc::{GlobalAlloc, Layout, System},
    cell::Cell,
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
static ALLOCATOR: SplitAllocator = SplitAllocator;

thread_local! {
    static IS_IN_BLOCKING_POOL: Cell<bool> = const { Cell::new(false) };
}

/// Chooses the allocator of each block by its size and its thread.
struct SplitAllocator;

/// Lets the allocator recognize the threads of this runtime's blocking pool. Workers start like those, but
/// only workers park.
pub fn mark_blocking_pool(runtime: &mut tokio::runtime::Builder) -> &mut tokio::runtime::Builder {
    runtime
        .on_thread_start(|| IS_IN_BLOCKING_POOL.set(true))
        .on_thread_park(|| IS_IN_BLOCKING_POOL.set(false))
}

fn is_for_mimalloc(size: usize) -> bool {
    size <= SMALL_MAX_BYTES && !IS_IN_BLOCKING_POOL.get()
}

#[allow(unsafe_code)]
fn is_from_mimalloc(block: *const u8) -> bool {
    // SAFETY: this looks the address up in mimalloc's map of pages, and accepts any pointer.
    unsafe { mimalloc::sys::mi_any_heap_contains(block.cast()) }
}

// SAFETY: each block goes back to the allocator that it came from, and both have the same contract as this one.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for SplitAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        unsafe { if is_for_mimalloc(layout.size()) { MiMalloc.alloc(layout) } else { System.alloc(layout) } }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe {
            if is_for_mimalloc(layout.size()) {
                MiMalloc.alloc_zeroed(layout)
            } else {
                System.alloc_zeroed(layout)
            }
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe {
            if is_from_mimalloc(block) {
                MiMalloc.dealloc(block, layout)
            } else {
                System.dealloc(block, layout)
            }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        if !is_from_mimalloc(block) {
            return unsafe { System.realloc(block, layout, new_size) };
        }
        if is_for_mimalloc(new_size) {
            return unsafe { MiMalloc.realloc(block, layout, new_size) };
        }

        // SAFETY: the caller guarantees that the new size makes a valid layout. A new block overlaps no other.
        unsafe {
            let moved = System.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, layout.size().min(new_size));
                MiMalloc.dealloc(block, layout);
            }
            moved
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

            block = block.clone();
            assert_eq!(is_from_mimalloc(block.as_ptr()), size <= SMALL_MAX_BYTES);
        }
    }

    #[test]
    fn the_blocking_pool_uses_the_c_library() {
        let runtime = mark_blocking_pool(&mut tokio::runtime::Builder::new_multi_thread()).build().unwrap();
        let block = runtime.block_on(runtime.spawn_blocking(|| vec![1_u8; 100])).unwrap();
        assert!(!is_from_mimalloc(block.as_ptr()));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn an_idle_process_returns_the_memory_of_a_burst() {
        let burst = vec![vec![1_u8; SMALL_MAX_BYTES]; 2000];
        let addresses: Vec<usize> = burst.iter().map(|block| block.as_ptr().addr()).collect();
        let resident = || addresses.iter().filter(|address| is_resident(**address)).count();
        assert!(resident() > addresses.len() / 2);
        drop(burst);

        tokio::spawn(return_unused_memory());
        let start = std::time::Instant::now();
        // Half is enough, because other tests may reuse some blocks.
        while resident() > addresses.len() / 2 {
            assert!(start.elapsed() < 6 * COLLECT_PERIOD, "{} blocks are still resident", resident());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Returns whether the memory around `address` is in RAM.
    #[cfg(target_os = "linux")]
    #[allow(unsafe_code)]
    fn is_resident(address: usize) -> bool {
        const PAGE_MAX_BYTES: usize = 64 << 10;
        unsafe extern "C" {
            fn mincore(page: usize, length: usize, states: *mut u8) -> std::ffi::c_int;
        }

        let mut state = 0;
        // SAFETY: `mincore` accepts any address, and writes one byte for the one page.
        let result = unsafe { mincore(address.next_multiple_of(PAGE_MAX_BYTES), 1, &mut state) };
        result == 0 && state & 1 == 1
    }
}
