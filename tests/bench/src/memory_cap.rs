//! A memory cgroup, in which the kernel kills a program that needs more than its limit. Needs root.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// A version of cgroups: where it is mounted, and its files for the limit and for swapping.
struct Hierarchy {
    root: &'static str,
    limit: &'static str,
    swap: &'static str,
}

const V1: Hierarchy =
    Hierarchy { root: "/sys/fs/cgroup/memory", limit: "memory.limit_in_bytes", swap: "memory.swappiness" };
const V2: Hierarchy = Hierarchy { root: "/sys/fs/cgroup", limit: "memory.max", swap: "memory.swap.max" };

/// A memory cgroup, which is removed on drop. It must outlive the programs in it.
pub struct MemoryCap(PathBuf);

impl MemoryCap {
    /// Creates a cgroup with a limit of `bytes`, and without swap.
    pub fn new(name: &str, bytes: u64) -> io::Result<MemoryCap> {
        let hierarchy = if Path::new(V1.root).is_dir() { V1 } else { V2 };
        let cap =
            MemoryCap(Path::new(hierarchy.root).join(format!("rusty-kv-{name}-{}", std::process::id())));
        fs::create_dir(&cap.0)?;

        fs::write(cap.0.join(hierarchy.limit), bytes.to_string())?;
        let swap = cap.0.join(hierarchy.swap);
        if swap.exists() {
            fs::write(swap, "0")?;
        }
        Ok(cap)
    }

    /// Returns a shell script that runs its arguments under the cap.
    pub fn script(&self) -> String {
        format!("echo $$ > {}/cgroup.procs && exec \"$@\"", self.0.display())
    }
}

impl Drop for MemoryCap {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}
