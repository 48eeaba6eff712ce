//! Parses `job.properties`, which has the format of Java's `Properties`.

/// Returns the keys and values in order.
pub fn parse(text: &str) -> Vec<(String, String)> {
    let mut properties = Vec::new();
    let mut lines = text.lines().map(str::trim_start);
    while let Some(line) = lines.next() {
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        let mut whole = line.to_owned();
        while (whole.len() - whole.trim_end_matches('\\').len()) % 2 == 1 {
            whole.pop();
            whole.push_str(lines.next().unwrap_or_default());
        }
        let (key, rest) = whole.split_at(whole.find(['=', ':', ' ', '\t']).unwrap_or(whole.len()));
        let rest = rest.trim_start();
        properties.push((unescape(key), unescape(rest.strip_prefix(['=', ':']).unwrap_or(rest).trim())));
    }
    properties
}

fn unescape(text: &str) -> String {
    let mut plain = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        plain.extend(match (c == '\\').then(|| chars.next()) {
            None => Some(c),
            Some(Some('n')) => Some('\n'),
            Some(Some('t')) => Some('\t'),
            Some(Some('u')) => u32::from_str_radix(&chars.by_ref().take(4).collect::<String>(), 16)
                .ok()
                .and_then(char::from_u32),
            Some(escaped) => escaped,
        });
    }
    plain
}

#[cfg(test)]
mod tests {
    #[test]
    fn separators_escapes_and_continued_lines_are_javas() {
        let properties = super::parse("# no\n! no\n a = hdfs\\://x=1 \nb:\\u00e4\nc one,\\\n    two\nempty");
        let pairs: Vec<_> = properties.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        assert_eq!(pairs, [("a", "hdfs://x=1"), ("b", "ä"), ("c", "one,two"), ("empty", "")]);
    }
}
