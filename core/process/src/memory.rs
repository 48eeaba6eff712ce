//! Finds the memory limit of this process, and tunes glibc's allocator.

use std::{fs, path::Path};

#[cfg(all(target_os = "linux", target_env = "gnu"))]
use crate::large_buffers::MAPPED_BYTES_MIN;

/// More arenas would fragment memory, and there are few compute threads to contend for them.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const ARENAS_MAX: libc::c_int = 2;

/// Free bytes at the top of a heap that glibc may keep instead of returning them to the kernel.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
const KEPT_BYTES_MAX: libc::c_int = 256 << 20;

/// Returns the lower of physical memory and the cgroup limit, or `None` if neither is known.
pub fn available_bytes() -> Option<u64> {
    let machine = machine_bytes();
    let group = fs::read_to_string("/proc/self/cgroup")
        .ok()
        .and_then(|text| group_limit(&text, Path::new("/sys/fs/cgroup")));
    machine.into_iter().chain(group).min()
}

fn machine_bytes() -> Option<u64> {
    // SAFETY: `sysconf` only reads its argument and has no other effect.
    let (pages, page_bytes) =
        unsafe { (libc::sysconf(libc::_SC_PHYS_PAGES), libc::sysconf(libc::_SC_PAGESIZE)) };
    u64::try_from(pages).ok()?.checked_mul(u64::try_from(page_bytes).ok()?)
}

/// Tunes glibc to reuse large, short-lived buffers such as decoded columns, instead of mapping and zeroing
/// each one.
///
/// Without this, TPC-H spends a tenth of its CPU time on page faults. Does nothing with other C libraries.
pub fn keep_freed_buffers() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    for (parameter, value) in [
        (libc::M_ARENA_MAX, ARENAS_MAX),
        (libc::M_MMAP_THRESHOLD, MAPPED_BYTES_MIN as libc::c_int),
        (libc::M_TRIM_THRESHOLD, KEPT_BYTES_MAX),
    ] {
        // SAFETY: `mallopt` takes two integers, may be called at any time, and rejects unknown parameters.
        unsafe { libc::mallopt(parameter, value) };
    }
}

/// Returns the lowest memory limit of this process's cgroup and its ancestors.
///
/// `membership` is the content of `/proc/self/cgroup`: `0::/path` in cgroup v2, one line per controller in
/// v1.
fn group_limit(membership: &str, root: &Path) -> Option<u64> {
    let mut limits = Vec::new();
    for line in membership.lines() {
        let mut parts = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(group)) = (parts.next(), parts.next()) else { continue };
        let (base, file) = match controllers {
            "" => (root.to_owned(), "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => {
                (root.join("memory"), "memory.limit_in_bytes")
            }
            _ => continue,
        };
        let group = base.join(group.trim_start_matches('/'));
        let folders = group.ancestors().take_while(|folder| folder.starts_with(&base));
        // An unlimited group reads `max` in v2 and a huge number in v1.
        limits.extend(
            folders
                .filter_map(|folder| fs::read_to_string(folder.join(file)).ok()?.trim().parse::<u64>().ok()),
        );
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tightest_group_counts() {
        let root = tempfile::tempdir().unwrap();
        let group = root.path().join("a/b");
        fs::create_dir_all(&group).unwrap();
        fs::write(group.join("memory.max"), "max\n").unwrap();
        fs::write(root.path().join("a/memory.max"), "1000\n").unwrap();
        assert_eq!(group_limit("0::/a/b\n", root.path()), Some(1000));
        assert_eq!(group_limit("0::/\n", root.path()), None);
        assert_eq!(group_limit("4:cpu:/x\n", root.path()), None);
    }

    #[test]
    fn this_machine_has_memory() {
        assert!(available_bytes().is_some_and(|bytes| bytes > 64 << 20));
    }
}
