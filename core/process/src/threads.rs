//! Counts the threads of this process. Only a process with one thread may change its environment.

use std::io;

/// Returns the number of threads.
#[cfg(not(target_os = "macos"))]
pub fn count() -> io::Result<usize> {
    Ok(std::fs::read_dir("/proc/self/task")?.count())
}

/// Returns the number of threads.
#[cfg(target_os = "macos")]
pub fn count() -> io::Result<usize> {
    let mut info = std::mem::MaybeUninit::<libc::proc_taskinfo>::uninit();
    let (pid, bytes) = (std::process::id().cast_signed(), size_of::<libc::proc_taskinfo>() as libc::c_int);
    // SAFETY: the call writes no more bytes than it is told to.
    if unsafe { libc::proc_pidinfo(pid, libc::PROC_PIDTASKINFO, 0, info.as_mut_ptr().cast(), bytes) } != bytes
    {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the call has filled the whole struct.
    Ok(unsafe { info.assume_init() }.pti_threadnum as usize)
}
