//! Knows which settings and which syntax of Hive and Spark would give another result here.

use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The settings that name the session's time zone.
pub const TIME_ZONES: [&str; 2] = ["hive.local.time.zone", "spark.sql.session.timeZone"];

/// A name with another start is a user's variable, or configures Hadoop's resources.
const ENGINE_PREFIXES: [&str; 9] = [
    "hive.",
    "spark.",
    "parquet.",
    "orc.",
    "avro.",
    "fs.",
    "mapreduce.input.",
    "mapred.input.",
    "textinputformat.",
];

/// A setting with one of these in its name changes only resources, plans, logs or the compression of files.
#[rustfmt::skip]
const TUNING_WORDS: [&str; 35] = [
    "queue", "memory", "compress", "scratchdir", "parallel", "reducers", "split", "hive.merge.", "hive.tez.",
    "hive.execution.engine", "hive.vectorized.", "hive.cbo.", "hive.optimize.", "hive.stats.", "hive.cli.print.",
    "hive.auto.convert.", "hive.mapjoin.", "hive.map.aggr", "skew", "hive.mapred.mode", "hive.strict.",
    "hive.exec.dynamic.partition", "hive.exec.max.", "hive.exec.submit", "hive.root.logger", "spark.executor.",
    "spark.driver.", "spark.yarn.", "spark.dynamicAllocation.", "spark.app.", "spark.master", "spark.ui.",
    "shuffle", "spark.sql.adaptive.", "Broadcast",
];

/// Returns why a schedule cannot run without a setting, unless it can. The value may be a password.
pub fn setting_problem(name: &str, value: &str) -> Option<String> {
    if TIME_ZONES.contains(&name) || format!("{name}{value}").contains("user.timezone") {
        return Some(format!("`{name}` sets the time zone: use `SET 'table.local-time-zone'`"));
    }
    let is_engines = ENGINE_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    (is_engines && !TUNING_WORDS.iter().any(|word| name.contains(word)))
        .then(|| format!("`{name}` has no effect here, and may have changed the result"))
}

/// Returns the syntax that parses here but means something else, with its line.
pub fn syntax_problems(tokens: &[TokenWithSpan]) -> impl Iterator<Item = (usize, &'static str)> {
    tokens.windows(2).filter_map(|pair| {
        let problem = match (&pair[0].token, &pair[1].token) {
            (_, Token::SingleQuotedString(text)) if text.contains('\\') => {
                "a backslash in a string is no escape here: write the character itself"
            }
            (_, Token::Word(word)) if word.quote_style == Some('"') => {
                "double quotes enclose a name here: use single quotes for a string"
            }
            (Token::LBracket, Token::Number(..)) => "arrays count from 1 here, not from 0",
            _ => return None,
        };
        Some((pair[1].span.start.line as usize, problem))
    })
}
