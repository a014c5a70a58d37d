//! Keeps the memory that the allocator holds back independent of the number of threads and cores.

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
