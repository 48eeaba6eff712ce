//! Checks the names, defaults and values of the engine's options in prose and tables.
//!
//! Options of tables are checked by the test `option_tables` of the crate `thalweg`.

use anyhow::{Result, ensure};
use thalweg_graph::options::{self, KNOWN, KnownOption};

use super::page::{Row, code_in};

/// Checks `key`, `key.*`, `key: value`, `-D key=value` or `SET 'key' = 'value'`. Any other text passes.
pub fn check(text: &str) -> Result<()> {
    let setting = text.trim_start_matches("SET ").trim_start_matches("-D").replace(['\'', ';'], "");
    let (name, value) = setting.split_once(['=', ':']).unwrap_or((&setting, ""));
    let (name, value) = (name.trim(), value.trim());
    if !looks_like_an_option(name) || options::is_object_store(name) {
        return Ok(());
    }
    let is_named = |known: &KnownOption| match name.strip_suffix('*') {
        Some(start) => known.name.starts_with(start),
        None => known.name == name,
    };
    ensure!(KNOWN.iter().any(is_named), "there is no such option");
    if !value.is_empty() {
        options::check(name, value)?;
    }
    Ok(())
}

/// Checks the default and the choices in a row about an option. Returns each text with what is wrong with it.
pub fn check_row(row: &Row) -> Vec<(String, anyhow::Error)> {
    let named =
        |names: Vec<String>| KNOWN.iter().find(|known| names.first().is_some_and(|n| n == known.name));
    let mut problems = Vec::new();
    let mut texts = code_in(&row.cells[0]);
    let option = named(row.subjects());
    if let Some(known) = option {
        texts = row.cells[1..].iter().flat_map(|cell| code_in(cell)).collect();
        let default = row.cell("Default").unwrap_or_default().replace('`', "");
        problems.extend(check_default(known, &default).err().map(|error| (default, error)));
    }
    // A table with an option as its heading has a row for each value.
    if let Some(known) = option.or(named(code_in(&row.header[0]))).filter(|known| is_choice(known)) {
        for text in texts.into_iter().filter(|text| is_word(text)) {
            problems.extend(options::check(known.name, &text).err().map(|error| (text, error.into())));
        }
    }
    problems
}

/// A default that is not a value of the option, such as "none" for a path, is a description and passes.
fn check_default(known: &KnownOption, shown: &str) -> Result<()> {
    let plain = |text: &str| text.replace(' ', "").to_lowercase();
    let is_value =
        !shown.is_empty() && !known.default.is_empty() && options::check(known.name, shown).is_ok();
    ensure!(!is_value || plain(shown) == plain(known.default), "the default is `{}`", known.default);
    Ok(())
}

fn looks_like_an_option(name: &str) -> bool {
    let Some((family, _)) = name.split_once('.') else { return false };
    let is_file = [".sh", ".log", ".rs", ".md", ".pids"].iter().any(|extension| name.ends_with(extension));
    !is_file
        && name.chars().all(|c| c.is_ascii_alphanumeric() || ".-*".contains(c))
        && KNOWN.iter().any(|known| known.name.split('.').next() == Some(family))
}

fn is_choice(known: &KnownOption) -> bool {
    is_word(known.default) && !["true", "false"].contains(&known.default)
}

fn is_word(text: &str) -> bool {
    text.starts_with(char::is_alphabetic) && text.chars().all(|c| c.is_ascii_alphabetic() || "-_".contains(c))
}
