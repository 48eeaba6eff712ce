//! The parameters of a script. `@day` in SQL stands for the value of the session option `parameter.day`, so
//! parameters are stored and passed on wherever options are.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize, de::Error as _};
use serde_json::Value;

use crate::Options;

/// The start of the name of an option that is a parameter.
pub const PREFIX: &str = "parameter.";

const NAME_BYTES_MAX: usize = 64;

/// Values by the names of their parameters, without `@` or [`PREFIX`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct Parameters(pub BTreeMap<String, String>);

impl Parameters {
    /// Returns the parameters among a session's options.
    pub fn of(options: &Options) -> Self {
        let values = options.0.iter().filter_map(|(name, value)| Some((name.strip_prefix(PREFIX)?, value)));
        Self(values.map(|(name, value)| (name.to_owned(), value.clone())).collect())
    }

    /// Returns the session options that give these values.
    pub fn to_options(&self) -> Options {
        self.0.iter().map(|(name, value)| (format!("{PREFIX}{name}"), value)).collect()
    }

    /// Returns whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Takes a number or a boolean as its text.
impl<'de> Deserialize<'de> for Parameters {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = |(name, value): (String, Value)| {
            check_name(&name)?;
            match value {
                Value::String(text) => Ok((name, text)),
                Value::Bool(value) => Ok((name, value.to_string())),
                // Other numbers have been rounded to a double by now.
                Value::Number(number) if !number.is_f64() => Ok((name, number.to_string())),
                _ => Err(format!("parameter `{name}` must be a string, a whole number or a boolean")),
            }
        };
        let values = BTreeMap::<String, Value>::deserialize(deserializer)?;
        values.into_iter().map(text).collect::<Result<_, String>>().map(Self).map_err(D::Error::custom)
    }
}

/// Returns whether a character can be part of a parameter's name.
pub fn is_name_part(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// Fails if SQL could not refer to a parameter of this name.
pub fn check_name(name: &str) -> Result<(), String> {
    let has_start = name.starts_with(|first: char| !first.is_ascii_digit());
    if has_start && name.len() <= NAME_BYTES_MAX && name.chars().all(is_name_part) {
        return Ok(());
    }
    Err(format!(
        "a parameter cannot be called `{name:.NAME_BYTES_MAX$}`: a name has 1 to {NAME_BYTES_MAX} letters, digits \
         and `_`, and does not begin with a digit"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_values_become_text_or_are_refused() {
        let parse = serde_json::from_str::<Parameters>;
        let parameters = parse(r#"{"a": " x", "b": -7, "c": true}"#).unwrap();
        let options =
            Options::from_iter([("parameter.a", " x"), ("parameter.b", "-7"), ("parameter.c", "true")]);
        assert_eq!((parameters.to_options(), Parameters::of(&options)), (options, parameters));
        for wrong in [r#"{"a": null}"#, r#"{"a": 0.1}"#, r#"{"a": []}"#, r#"{"@a": ""}"#, r#"{"": ""}"#] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
