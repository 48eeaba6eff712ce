//! Parses `pipeline.global-job-parameters`, which Flink writes as `key:value,'key:a value, with a comma'`.

use thalweg_graph::options::GLOBAL_JOB_PARAMETERS;

use crate::runtime::Error;

/// Returns the keys with their values. An error quotes neither, because a value may be a password.
pub fn parse(text: &str) -> Result<Vec<(String, String)>, Error> {
    let text = text.trim();
    // The form of config.yaml.
    let text = text.strip_prefix('{').and_then(|inner| inner.strip_suffix('}')).unwrap_or(text);
    let pair = |(position, entry): (usize, &str)| {
        // Flink also takes quotes around a whole entry.
        let parts = match split(entry, ':')[..] {
            [whole] => split(&unquoted(whole), ':').into_iter().map(str::to_owned).collect(),
            ref parts => parts.iter().map(|part| (*part).to_owned()).collect::<Vec<_>>(),
        };
        match &parts[..] {
            [key, value @ ..] if !value.is_empty() => Ok((unquoted(key), unquoted(&value.join(":")))),
            _ => Err(Error::invalid(format!(
                "entry {} of `{}` is not `key:value`; put an entry with a comma in quotes",
                position + 1,
                GLOBAL_JOB_PARAMETERS.name
            ))),
        }
    };
    split(text, ',').into_iter().filter(|entry| !entry.trim().is_empty()).enumerate().map(pair).collect()
}

/// Splits at the separators outside of quotes. A quote opens only at the start of a key or a value.
fn split(text: &str, separator: char) -> Vec<&str> {
    let (mut quote, mut may_open) = (None, true);
    let is_separator = |character: char| {
        match quote {
            // A doubled quote opens again.
            Some(open) if character == open => (quote, may_open) = (None, true),
            Some(_) => {}
            None if may_open && matches!(character, '\'' | '"') => quote = Some(character),
            None => may_open = matches!(character, ',' | ':') || (may_open && character == ' '),
        }
        quote.is_none() && character == separator
    };
    text.split(is_separator).collect()
}

fn unquoted(text: &str) -> String {
    let text = text.trim();
    let inner =
        |quote: &str| Some(text.strip_prefix(quote)?.strip_suffix(quote)?.replace(&quote.repeat(2), quote));
    inner("'").or_else(|| inner("\"")).unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_may_hold_separators_and_quotes() {
        for (text, expected) in [
            ("", ""),
            ("a:1, b: it's ,c:", "a=1|b=it's|c="),
            ("{a: 1, b: 2}", "a=1|b=2"),
            ("url:jdbc:x://y, list:'1,2', q:\"say \"\"a,b\"\"\"", "url=jdbc:x://y|list=1,2|q=say \"a,b\""),
            ("'a:''1,2''',b:3", "a=1,2|b=3"),
        ] {
            let pairs: Vec<_> =
                parse(text).unwrap().iter().map(|(key, value)| format!("{key}={value}")).collect();
            assert_eq!(pairs.join("|"), expected, "{text}");
        }
    }

    #[test]
    fn an_error_quotes_no_value() {
        let error = parse("password:se,cret").unwrap_err().message;
        assert!(error.starts_with("entry 2 of") && !error.contains("cret"), "{error}");
    }
}
