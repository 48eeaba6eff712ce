//! The `name=value,name="value"` lists that DIGEST-MD5 messages consist of.

use crate::rpc::error::Fault;

pub struct Directives(Vec<(String, String)>);

impl Directives {
    pub fn parse(message: &[u8]) -> Result<Self, Fault> {
        let directives = str::from_utf8(message).ok().and_then(split);
        directives.map(Self).ok_or_else(|| Fault::Protocol("malformed DIGEST-MD5 message".into()))
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }
}

/// Returns whether a comma-separated value has the item.
pub fn lists(value: &str, item: &str) -> bool {
    value.split(',').any(|listed| listed.trim().eq_ignore_ascii_case(item))
}

pub fn quote(value: &str) -> String {
    format!("\"{}\"", value.replace('\\', r"\\").replace('"', "\\\""))
}

fn split(mut text: &str) -> Option<Vec<(String, String)>> {
    let mut directives = Vec::new();
    loop {
        text = text.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
        if text.is_empty() {
            return Some(directives);
        }
        let (name, rest) = text.split_once('=')?;
        let (value, rest) = split_value(rest.trim_start())?;
        directives.push((name.trim_end().into(), value));
        text = rest;
    }
}

fn split_value(text: &str) -> Option<(String, &str)> {
    let Some(quoted) = text.strip_prefix('"') else {
        let (value, rest) = text.split_once(',').unwrap_or((text, ""));
        return Some((value.trim_end().into(), rest));
    };
    let mut value = String::new();
    let mut chars = quoted.chars();
    loop {
        match chars.next()? {
            '"' => return Some((value, chars.as_str())),
            '\\' => value.push(chars.next()?),
            c => value.push(c),
        }
    }
}
