//! Reads options that hold maps, as `a:1,b:2`, or lists of maps, as `a:1,b:2;a:3`. The syntax is Flink's.

use std::collections::BTreeMap;

use thalweg_graph::{Options, options::Key};

use crate::error::Error;

pub type Map = BTreeMap<String, String>;

pub fn map(options: &Options, key: &Key<String>) -> Result<Map, Error> {
    let text = options.get(key)?;
    parse(&text).ok_or_else(|| Error::option(key.name, &text, "pairs such as `name:value,other:value`"))
}

/// Reads a list of maps that may only have the given `fields`.
pub fn maps(options: &Options, key: &Key<String>, fields: &[&str]) -> Result<Vec<Map>, Error> {
    let text = options.get(key)?;
    let is_known = |map: &Map| map.keys().all(|field| fields.contains(&field.as_str()));
    let maps: Option<_> = split(&text, ';').map(|item| parse(item).filter(is_known)).collect();
    let expected = format!("items separated by `;`, each with pairs `name:value` for {}", fields.join(", "));
    maps.ok_or_else(|| Error::option(key.name, &text, &expected))
}

fn parse(text: &str) -> Option<Map> {
    let pair = |pair: &str| {
        let (name, value) = pair.split_once(':').filter(|(name, _)| !name.is_empty())?;
        Some((unquote(name), unquote(value)))
    };
    split(text, ',').map(pair).collect()
}

/// Splits at the separators that are not within quotes, and leaves out empty items.
fn split(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut open = None;
    let is_separator = move |character| {
        match open {
            Some(quote) if quote == character => open = None,
            None if matches!(character, '\'' | '"') => open = Some(character),
            _ => {}
        }
        open.is_none() && character == separator
    };
    text.split(is_separator).map(str::trim).filter(|item| !item.is_empty())
}

fn unquote(text: &str) -> String {
    let text = text.trim();
    let within = |quote| text.strip_prefix(quote)?.strip_suffix(quote);
    within('\'').or_else(|| within('"')).unwrap_or(text).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_may_hold_colons_and_quoted_commas() {
        let map =
            parse(r#"role: arn:aws:iam::1:role/x, ports:'1,2', json:'{"a":1,"b":2}', empty:,"#).unwrap();
        let pairs: Vec<_> = map.iter().map(|(name, value)| format!("{name}={value}")).collect();
        assert_eq!(pairs, ["empty=", r#"json={"a":1,"b":2}"#, "ports=1,2", "role=arn:aws:iam::1:role/x"]);
        assert_eq!(parse(""), Some(Map::new()));
        assert_eq!(parse("a=b"), None);
        assert_eq!(parse(":b"), None);
    }
}
