//! Recognizes options that hold passwords and other secrets.

/// Returns whether an option's value must not be shown, or stored where others can read it.
pub fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let words = ["password", "secret", "token", "apikey", "api-key", "credential", "jaas"];
    // The masters' address may include a ZooKeeper login.
    name == "mesos.master" || words.iter().any(|word| name.contains(word))
}
