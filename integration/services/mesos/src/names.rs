//! The rules for ids and role names (`common/validation.cpp`, `common/roles.cpp`).

use anyhow::{Result, ensure};

const ID_BYTES_MAX: usize = 255;

pub fn check_id(id: &str) -> Result<()> {
    ensure!(!id.is_empty(), "ID must not be empty");
    ensure!(id.len() <= ID_BYTES_MAX, "ID must not be greater than {ID_BYTES_MAX} characters");
    ensure!(id != "." && id != "..", "'{id}' is disallowed");
    let is_invalid = |c: char| c.is_ascii_control() || c == '/' || c == '\\';
    ensure!(!id.contains(is_invalid), "'{id}' contains invalid characters");
    Ok(())
}

pub fn check_role(role: &str) -> Result<()> {
    if role == "*" {
        return Ok(());
    }
    ensure!(!role.starts_with('/'), "Role '{role}' cannot start with a slash");
    ensure!(!role.ends_with('/'), "Role '{role}' cannot end with a slash");
    ensure!(!role.contains("//"), "Role '{role}' cannot contain two adjacent slashes");
    ensure!(!role.is_empty(), "Role names cannot be the empty string");
    for part in role.split('/') {
        ensure!(!matches!(part, "." | ".." | "*"), "Role '{role}' cannot include '{part}' as a component");
        ensure!(!part.starts_with('-'), "Role component '{part}' is invalid because it starts with a dash");
        ensure!(
            !part.contains(|c| matches!(c, '\t'..='\r' | ' ' | '\x7f')),
            "Role component '{part}' is invalid because it contains backspace or whitespace"
        );
    }
    Ok(())
}

/// Tells whether `role` is `ancestor` or lies below it.
pub fn is_within(role: &str, ancestor: &str) -> bool {
    role.strip_prefix(ancestor).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
