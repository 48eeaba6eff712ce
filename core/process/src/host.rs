//! The name of this machine.

use std::ffi::CStr;

/// Returns the host name, which the scheduler matches against HDFS block locations.
pub fn name() -> String {
    // POSIX allows 255 bytes. The last byte stays zero.
    let mut buffer = [0_u8; 257];
    // SAFETY: the call writes no more bytes than it is told to, and the buffer is longer.
    let is_known = unsafe { libc::gethostname(buffer.as_mut_ptr().cast(), buffer.len() - 1) } == 0;
    let name = CStr::from_bytes_until_nul(&buffer).unwrap_or_default().to_string_lossy();
    if is_known && !name.trim().is_empty() { name.trim() } else { "localhost" }.to_owned()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #[test]
    fn the_name_is_the_kernels() {
        assert_eq!(super::name(), std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap().trim());
    }
}
