//! Recognizes options that hold passwords and other secrets.

/// Returns whether an option's value must not be shown, or stored where others can read it.
pub fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let words = ["password", "secret", "token", "apikey", "api-key", "credential", "jaas"];
    // The masters' address may include a ZooKeeper login.
    name == "mesos.master" || words.iter().any(|word| name.contains(word))
}

/// What is shown in place of a secret.
pub const MASK: &str = "******";

/// The start of an option's value that a lasting catalog has encrypted ("sealed").
pub const SEALED: &str = "$thalweg-sealed$";

/// Returns whether a table option's value is encrypted.
pub fn is_sealed(value: &str) -> bool {
    value.starts_with(SEALED)
}

/// Like [`is_secret`], for the options of a table. Some of those contain the name of a column.
pub fn is_table_secret(name: &str) -> bool {
    is_secret(name) && !name.starts_with("fields.") && !name.starts_with("statistics.")
}

/// Returns whether a table option holds a secret that is not encrypted.
pub fn is_plain_secret(name: &str, value: &str) -> bool {
    if is_table_secret(name) { !is_sealed(value) } else { has_password(name, value) }
}

/// Returns whether a table option is a URL with a `password` parameter.
pub fn has_password(name: &str, value: &str) -> bool {
    let parameters = value.split_once('?').filter(|_| name == "url").map_or("", |(_, query)| query);
    parameters.split('&').any(|parameter| parameter.starts_with("password="))
}
