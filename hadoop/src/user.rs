//! The user as whom this process acts on a cluster without Kerberos.

use std::{env, ffi::CStr, mem::MaybeUninit, ptr};

/// Returns `HADOOP_USER_NAME` if it is set, and otherwise the operating system's user.
pub fn name() -> String {
    env::var("HADOOP_USER_NAME").ok().filter(|name| !name.is_empty()).unwrap_or_else(system_name)
}

/// Returns the operating system's user. In a container image, the user id often has no account.
pub(crate) fn system_name() -> String {
    // SAFETY: `geteuid` has no preconditions.
    let uid = unsafe { libc::geteuid() };
    account_name(uid).or_else(|| env::var("USER").ok()).unwrap_or_else(|| uid.to_string())
}

fn account_name(uid: libc::uid_t) -> Option<String> {
    let mut account = MaybeUninit::uninit();
    let mut strings = vec![0; 16 << 10];
    let mut found = ptr::null_mut();
    // SAFETY: the pointers are valid for the given sizes. Afterwards `found` is null or points to `account`,
    // whose name is a C string within `strings`.
    let name = unsafe {
        libc::getpwuid_r(uid, account.as_mut_ptr(), strings.as_mut_ptr(), strings.len(), &mut found);
        CStr::from_ptr(found.as_ref()?.pw_name)
    };
    Some(name.to_string_lossy().into_owned())
}
