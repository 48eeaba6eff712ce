//! Takes the pages of the executable that are no longer used out of the resident size.
//!
//! Starting and planning touch much code once. It would count against the memory limit, ours and YARN's, for
//! as long as a stream runs. The pages stay in the page cache, from which the kernel maps them again on use.

use std::{
    fs::File,
    io::{BufRead as _, BufReader},
    ops::Range,
    sync::Once,
    time::Duration,
};

/// By then, a script's jobs usually run, and short commands have ended.
const FIRST_DELAY: Duration = Duration::from_secs(10);
/// Each time costs page faults for the code that is in use.
const INTERVAL: Duration = Duration::from_secs(300);

/// Spawns the task that unmaps the pages. Only the first call counts. Has no effect outside Linux.
pub fn unmap_periodically() {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        tokio::spawn(async {
            tokio::time::sleep(FIRST_DELAY).await;
            while unmap().is_some() {
                tokio::time::sleep(INTERVAL).await;
            }
        });
    });
}

fn unmap() -> Option<()> {
    let executable = std::env::current_exe().ok()?;
    let smaps = BufReader::new(File::open("/proc/self/smaps").ok()?).lines().map_while(Result::ok);
    for range in unmodified_mappings(smaps, executable.to_str()?) {
        // SAFETY: the range is read-only and has no private page, so the file has the same bytes.
        unsafe { libc::madvise(range.start as *mut libc::c_void, range.len(), libc::MADV_DONTNEED) };
    }
    Some(())
}

/// Returns the file's read-only mappings up to its code, except those with a changed page, as by a debugger.
fn unmodified_mappings(smaps: impl Iterator<Item = String>, path: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut candidate = None;
    let mut is_code = false;
    for line in smaps {
        let mut words = line.split_whitespace();
        match (words.next(), words.next()) {
            (Some(range), Some(access @ ("r--p" | "r-xp"))) if line.ends_with(path) => {
                candidate = parse_range(range);
                is_code = access == "r-xp";
            }
            (Some("Anonymous:" | "Swap:"), Some(size)) if size != "0" => candidate = None,
            (Some("VmFlags:"), _) => {
                ranges.extend(candidate.take());
                // Relocated data and the heaps follow. The kernel would visit all their pages to describe them.
                if is_code {
                    return ranges;
                }
            }
            _ => {}
        }
    }
    Vec::new()
}

fn parse_range(text: &str) -> Option<Range<usize>> {
    let (start, end) = text.split_once('-')?;
    Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modified_pages_and_other_files_stay_mapped() {
        let mappings = [
            ("0-1 r-xp /other", 0, 0),
            ("1-2 r--p /exe", 4, 0),
            ("2-3 r--p /exe", 0, 4),
            ("3-a r-xp /exe", 0, 0),
            ("a-b r--p /exe", 0, 0),
        ];
        let smaps = mappings.map(|(header, private, swapped)| {
            format!("{header}\nAnonymous: {private} kB\nSwap: {swapped} kB\nVmFlags: rd\n")
        });
        assert_eq!(unmodified_mappings(smaps.concat().lines().map(String::from), "/exe"), [3..10]);
    }

    #[test]
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    fn pages_leave_the_resident_size_and_keep_their_bytes() {
        use std::os::unix::fs::FileExt as _;

        // Some linkers put constants after the code.
        #[unsafe(link_section = ".text.constant")]
        static CONSTANT: [u8; 8 << 20] = [7; 8 << 20];
        let middle = &CONSTANT[4 << 20];
        let is_resident = || {
            let mut entry = [0; 8];
            let page = std::ptr::from_ref(middle).addr() as u64 / 4096;
            File::open("/proc/self/pagemap").unwrap().read_exact_at(&mut entry, page * 8).unwrap();
            u64::from_ne_bytes(entry) >> 63 == 1
        };
        for _ in 0..2 {
            assert!(*std::hint::black_box(middle) == 7 && is_resident());
            unmap().unwrap();
            assert!(!is_resident());
        }
    }
}
