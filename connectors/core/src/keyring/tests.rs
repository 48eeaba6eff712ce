//! Tests who can decrypt a sealed secret, and for which address.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

use thalweg_graph::{options::CLUSTER_SECRET, table::TablePath};

use super::*;

const OLD: &str = "the old key, long enough";
const NEW: &str = "the new key, long enough";

fn of_secret(secret: &str) -> Keyring {
    Keyring::of(&Options::from_iter([(CLUSTER_SECRET.name, secret)]))
}

fn of_file(path: &Path, text: &str, mode: u32) -> Keyring {
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    Keyring::of(&Options::from_iter([(CATALOG_KEY_FILE.name, path.to_str().unwrap())]))
}

fn table(keyring: &Keyring, more: &[(&str, &str)]) -> Result<TableDescriptor> {
    let given = [("url", "jdbc:postgresql://db/shop"), ("table-name", "t"), ("password", "hunter2")];
    let mut options = Options::from_iter(given.iter().chain(more).copied()).0;
    keyring.seal(&mut options)?;
    Ok(TableDescriptor {
        path: TablePath { catalog: "c".to_owned(), database: "d".to_owned(), table: "t".to_owned() },
        columns: Vec::new(),
        metadata: Vec::new(),
        partition_keys: Vec::new(),
        primary_key: Vec::new(),
        options,
    })
}

fn password(keyring: &Keyring, table: &TableDescriptor) -> String {
    keyring.revealed(table).map_or_else(|error| error.to_string(), |table| table.options["password"].clone())
}

#[test]
fn a_secret_needs_its_key() {
    let sealed = table(&of_secret(OLD), &[("fields.token.length", "3")]).unwrap();
    assert!(is_sealed(&sealed.options["password"]) && sealed.options["fields.token.length"] == "3");
    assert_eq!(password(&of_secret(OLD), &sealed), "hunter2");
    assert!(password(&of_secret(NEW), &sealed).contains("encrypted with another key"));
    assert!(password(&Keyring::default(), &sealed).contains("no key to decrypt"));
    assert!(table(&Keyring::default(), &[]).unwrap_err().to_string().contains("no key to encrypt"));
}

#[test]
fn the_first_key_of_a_file_encrypts_and_all_decrypt() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("keys");
    let both = of_file(&path, &format!("{NEW}\n\n{OLD}\n"), 0o600);
    assert_eq!(password(&both, &table(&of_secret(OLD), &[]).unwrap()), "hunter2");
    assert_eq!(password(&of_secret(NEW), &table(&both, &[]).unwrap()), "hunter2");
    for (text, mode, expected) in
        [("short", 0o600, "at least 16"), ("", 0o600, "at least 16"), (NEW, 0o644, "chmod")]
    {
        let error = table(&of_file(&path, text, mode), &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_secret_opens_only_for_its_address() {
    let keyring = of_secret(OLD);
    let sealed = table(&keyring, &[]).unwrap();
    let with = |name: &str, value: &str| {
        let mut changed = sealed.clone();
        changed.options.insert(name.to_owned(), value.to_owned());
        changed
    };
    assert_eq!(password(&keyring, &with("scan.fetch-size", "5")), "hunter2");
    assert_eq!(password(&keyring, &with("statistics.null-count.url", "5")), "hunter2");
    for name in ["url", "table-name", "username", "properties.bootstrap.servers", "properties.sasl.mechanism"]
    {
        let mut changed = with(name, "other");
        assert!(password(&keyring, &changed).contains("given for another address"), "{name}");
        assert!(keyring.seal(&mut changed.options).is_err(), "{name}");
    }

    // Neither another digest nor another option's name gets past the cipher.
    let mut moved = with("url", "other");
    let original = Sealed::parse("password", &sealed.options["password"]).unwrap();
    let readdressed = Sealed { address: address::of(&moved.options), ..original };
    moved.options.insert("password".to_owned(), readdressed.text());
    assert!(keyring.revealed(&moved).is_err());
    assert!(keyring.revealed(&with("print-identifier", &sealed.options["password"])).is_err());
}

#[test]
fn what_cannot_be_sealed_is_refused_without_being_shown() {
    for (name, value, expected) in [
        ("url", "jdbc:postgresql://db/shop?user=u&password=hunter2", "use the option `password`"),
        ("password", MASK, "only stands for a secret"),
        ("password", "$thalweg-sealed$hunter2", "damaged"),
    ] {
        let error = table(&of_secret(OLD), &[(name, value)]).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}
