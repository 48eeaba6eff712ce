//! Declares, validates and reads the `WITH` options of tables.

use std::{collections::BTreeMap, ops::Deref};

use thalweg_graph::{
    options::{MemorySize, Value},
    secret::masked_value,
    table::nearest,
};

use thalweg_plan::{guarantees::ON_DATA_LOSS, stream::watermark};

use crate::error::{Error, Result};

/// The declaration of a connector or format option.
#[derive(Debug, Clone, Copy)]
pub struct OptionSpec {
    pub name: &'static str,
    pub value_type: ValueType,
    /// What the option does, in one line of Markdown. It may end in `. Required` or in `. Default: VALUE`.
    /// The manual's tables of options are generated from it.
    pub doc: &'static str,
}

/// The value type of an option.
#[derive(Debug, Clone, Copy)]
pub enum ValueType {
    Text,
    Bool,
    /// An integer that is zero or positive.
    Number,
    /// A size such as `128MB`.
    Size,
    /// A duration such as `1 min`.
    Duration,
    /// One ASCII character, or an escape such as `\t`.
    Character,
    /// One of the listed words, ignoring case.
    OneOf(&'static [&'static str]),
    /// A Flink option that is not supported. Holds the reason shown to the user.
    Refused(&'static str),
}

/// The `doc` of an option that is accepted only so that Flink's tables work unchanged.
pub const NO_EFFECT: &str = "Accepted for compatibility; has no effect";

/// Declares an option. It keeps the constant option lists short.
pub const fn option(name: &'static str, value_type: ValueType, doc: &'static str) -> OptionSpec {
    OptionSpec { name, value_type, doc }
}

/// Declares a Flink option that is not supported, with the reason that the user is shown.
pub const fn refused(name: &'static str, reason: &'static str) -> OptionSpec {
    option(name, ValueType::Refused(reason), reason)
}

/// The options that a table may have, by their full names.
#[derive(Debug, Default)]
pub struct DeclaredOptions(pub BTreeMap<String, OptionSpec>);

impl DeclaredOptions {
    /// Declares the options of several lists.
    pub fn of(lists: &[&[OptionSpec]]) -> Self {
        let mut declared = Self::default();
        lists.iter().for_each(|options| declared.add("", options));
        declared
    }

    /// Declares options under a prefix such as `value.`.
    pub fn add(&mut self, prefix: &str, options: &[OptionSpec]) {
        self.0.extend(options.iter().map(|option| (format!("{prefix}{}", option.name), *option)));
    }

    /// Lists the values of a declared option that its own parser validates, such as `format`.
    pub fn list_values(&mut self, name: &str, values: &'static [&'static str]) {
        if let Some(option) = self.0.get_mut(name) {
            option.value_type = ValueType::OneOf(values);
        }
    }
}

/// Options that every connector accepts.
pub const COMMON_OPTIONS: &[OptionSpec] = &[
    option(watermark::IDLE_TIMEOUT, ValueType::Duration, "Stops waiting for a split that has no rows"),
    option(watermark::MAX_AHEAD, ValueType::Duration, "Ignores timestamps too far in the future"),
    option(watermark::ALIGNMENT_GROUP, ValueType::Text, "Names a group of aligned sources within the job"),
    option(watermark::ALIGNMENT_MAX_DRIFT, ValueType::Duration, "How far a source may lead its group"),
    option(watermark::ALIGNMENT_UPDATE_INTERVAL, ValueType::Duration, "How often the group is compared"),
    option("scan.watermark.emit.strategy", ValueType::OneOf(&["on-periodic", "on-event"]), NO_EFFECT),
    option(ON_DATA_LOSS, ValueType::OneOf(&["fail", "warn"]), "What a job does if it loses or repeats rows"),
];

/// Validates each option's name and value against `declared`. `connector` is used in errors.
pub fn check(connector: &str, options: &BTreeMap<String, String>, declared: &[OptionSpec]) -> Result<()> {
    for (name, value) in options.iter().filter(|(name, _)| *name != thalweg_plan::table_as::OPTION) {
        let Some(option) = declared.iter().chain(COMMON_OPTIONS).find(|option| option.name == name.as_str())
        else {
            return Err(Error::InvalidOption(unknown(connector, name, declared)));
        };
        option.value_type.check(name, value)?;
    }
    Ok(())
}

/// Names that other tools use, each with ours.
const SYNONYMS: [(&str, &str); 6] = [
    ("user", "username"),
    ("table", "table-name"),
    ("table-path", "path"),
    ("dbtable", "table-name"),
    ("sink.semantic", "sink.delivery-guarantee"),
    ("avro.compression", "avro.codec"),
];

fn unknown(connector: &str, name: &str, declared: &[OptionSpec]) -> String {
    if ["s3.", "gs.", "fs."].iter().any(|prefix| name.starts_with(prefix)) {
        return format!(
            "connector `{connector}` has no option `{name}`; set it for the process, in `config.yaml`"
        );
    }
    let names = || declared.iter().map(|option| option.name);
    let synonym = names().find(|own| SYNONYMS.contains(&(name, *own)));
    match synonym.or_else(|| nearest(name, names())) {
        Some(near) => format!("connector `{connector}` has no option `{name}`; did you mean `{near}`?"),
        None => {
            format!(
                "connector `{connector}` has no option `{name}`; it has {}",
                Vec::from_iter(names()).join(", ")
            )
        }
    }
}

impl ValueType {
    fn check(self, name: &str, value: &str) -> Result<()> {
        let fits = match self {
            ValueType::Text => true,
            ValueType::Bool => bool::parse(value).is_some(),
            ValueType::Number => u64::parse(value).is_some(),
            ValueType::Size => MemorySize::parse(value).is_some(),
            ValueType::Duration => std::time::Duration::parse(value).is_some(),
            ValueType::Character => character(value).is_some(),
            ValueType::OneOf(words) => words.iter().any(|word| word.eq_ignore_ascii_case(value)),
            ValueType::Refused(reason) => {
                let value = masked_value(name, value);
                return Err(Error::Unsupported(format!(
                    "option `{name}` = `{value}` is not supported: {reason}"
                )));
            }
        };
        if fits {
            return Ok(());
        }
        Err(Error::InvalidOption(format!(
            "option `{name}` cannot be `{value}`: expected {}",
            self.expected()
        )))
    }

    fn expected(self) -> String {
        match self {
            ValueType::Text => String::EXPECTED.to_owned(),
            ValueType::Bool => bool::EXPECTED.to_owned(),
            ValueType::Number => u64::EXPECTED.to_owned(),
            ValueType::Size => MemorySize::EXPECTED.to_owned(),
            ValueType::Duration => std::time::Duration::EXPECTED.to_owned(),
            ValueType::Character => "one character, or an escape such as `\\t`".to_owned(),
            ValueType::OneOf(words) => format!("one of `{}`", words.join("`, `")),
            ValueType::Refused(reason) => reason.to_owned(),
        }
    }
}

/// Parses one ASCII character, written literally or as `\t`, `\n`, `\r`, `\\` or `\u0001`.
pub fn character(text: &str) -> Option<u8> {
    let escaped = match text.strip_prefix('\\') {
        None | Some("") => None,
        Some("t") => Some('\t'),
        Some("n") => Some('\n'),
        Some("r") => Some('\r'),
        Some("\\") => Some('\\'),
        Some(rest) => {
            let code = rest.strip_prefix('u').filter(|code| code.len() == 4)?;
            Some(char::from_u32(u32::from_str_radix(code, 16).ok()?)?)
        }
    };
    let mut characters = text.chars();
    let character = match (escaped, characters.next(), characters.next()) {
        (Some(escaped), ..) => escaped,
        (None, Some(only), None) => only,
        _ => return None,
    };
    u8::try_from(u32::from(character)).ok().filter(u8::is_ascii)
}

/// Typed access to validated table options. A value that does not parse is treated as unset.
#[derive(Debug, Clone, Copy)]
pub struct TableOptions<'a>(pub &'a BTreeMap<String, String>);

impl TableOptions<'_> {
    /// Returns an option's raw value.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Parses an option's value as `T`.
    pub fn value<T: Value>(&self, name: &str) -> Option<T> {
        self.text(name).and_then(T::parse)
    }

    /// Returns whether a boolean option is `true`. It defaults to `false`.
    pub fn is_set(&self, name: &str) -> bool {
        self.value(name).unwrap_or(false)
    }

    /// Parses a single-character option, which may be an escape.
    pub fn character(&self, name: &str) -> Option<u8> {
        self.text(name).and_then(character)
    }

    /// Returns an option's raw value, or fails if it is missing or blank.
    pub fn required(&self, connector: &str, name: &str) -> Result<&str> {
        self.text(name)
            .filter(|text| !text.trim().is_empty())
            .ok_or_else(|| Error::InvalidOption(format!("connector `{connector}` needs the option `{name}`")))
    }
}

impl Deref for TableOptions<'_> {
    type Target = BTreeMap<String, String>;

    fn deref(&self) -> &Self::Target {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_one(name: &str, value: &str) -> String {
        let declared = [
            option("path", ValueType::Text, "A file, directory or glob pattern"),
            option("sink.size", ValueType::Size, "A size"),
            refused("old", "gone"),
        ];
        let options = BTreeMap::from([(name.to_owned(), value.to_owned())]);
        check("filesystem", &options, &declared)
            .map_or_else(|error| error.to_string(), |()| "fine".to_owned())
    }

    #[test]
    fn options_are_checked_by_name_and_value() {
        assert_eq!(check_one("path", "/a"), "fine");
        assert!(check_one("pth", "/a").contains("did you mean `path`"));
        assert!(check_one("sink.size", "big").contains("expected a size"));
        assert!(check_one("old", "x").contains("gone"));
    }

    #[test]
    fn characters_may_be_escaped() {
        assert_eq!(character(";"), Some(b';'));
        assert_eq!(character("\\t"), Some(b'\t'));
        assert_eq!(character("\\u0001"), Some(1));
        assert_eq!(character("\\"), Some(b'\\'));
        assert_eq!(character("ab"), None);
        assert_eq!(character(""), None);
    }
}
