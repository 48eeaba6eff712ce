//! Prepares a script of another system to be part of a schedule's script.

use std::collections::BTreeMap;

use thalweg_graph::Options;
use thalweg_scheduler::schedules::leftover_template;
use thalweg_sql::{
    Session, Statement, StatementKind,
    parser::{self, Command},
};

use super::hive;

/// The values of a script's `${name}`, as Hive, Beeline and Spark replace them.
pub type Parameters = BTreeMap<String, String>;

/// A script that is ready to be included, and what is wrong with it.
pub struct Converted {
    /// Whole lines, with the last statement ended.
    pub text: String,
    pub starts_job: bool,
    /// Whether it has a `USE`, and whether a `SET`. Neither may reach the scripts of another session.
    pub has_use: bool,
    pub has_set: bool,
    /// Each with its line.
    pub problems: Vec<(usize, String)>,
}

/// Fills in the parameters and checks the syntax. Without `parameters`, `${` has no meaning in the script.
/// `options` has the values of its `@name`.
pub fn convert(script: &str, parameters: Option<&Parameters>, options: &Options) -> Converted {
    let mut problems = Vec::new();
    let mut text = String::new();
    for (line, written) in (1..).zip(script.trim_end().lines()) {
        let (filled, unknown) = fill(written, parameters);
        if let Some(name) = unknown.filter(|_| !written.trim_start().starts_with("--")) {
            problems.push((line, format!("`${{{name}}}` has no value")));
        }
        text.push_str(&filled);
        text.push('\n');
    }
    let last = text.lines().rfind(|line| !line.trim().is_empty() && !line.trim_start().starts_with("--"));
    if last.is_some_and(|last| !last.trim_end().ends_with(';')) {
        let ends_in_comment = text.lines().next_back().is_some_and(|line| line.contains("--"));
        text.truncate(text.len() - usize::from(!ends_in_comment));
        text.push_str(";\n");
    }
    problems.extend(leftover_template(&text));
    let statements = Session::parse_with(&with_numbers(&text), options).unwrap_or_else(|error| {
        let line = error.position.map_or(1, |position| position.line as usize);
        problems.push((line, format!("rewrite this in Flink SQL: {}", error.message)));
        Vec::new()
    });
    problems.extend(statements.iter().flat_map(|statement| statement_problems(statement, parameters)));
    let has = |word| statements.iter().any(|statement| starts_with(statement, word));
    let starts_job = statements.iter().any(|statement| statement.kind().makes_job());
    Converted { text, starts_job, has_use: has("USE"), has_set: has("SET"), problems }
}

fn starts_with(statement: &Statement, word: &str) -> bool {
    statement.text().get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word))
}

fn statement_problems(statement: &Statement, parameters: Option<&Parameters>) -> Vec<(usize, String)> {
    let (line, mut problems) = (statement.position().line as usize, Vec::new());
    if statement.kind() == StatementKind::Query {
        let problem = "nobody reads the rows of a scheduled query: write them to a table with INSERT";
        problems.push((line, problem.to_owned()));
    }
    let Some(parameters) = parameters else { return problems };
    if !starts_with(statement, "SET") {
        let tokens = parser::tokenise(statement.source()).unwrap_or_default().list;
        problems.extend(hive::syntax_problems(&tokens).map(|(line, problem)| (line, problem.to_owned())));
    } else if let Ok(Command::Set(Some(setting))) = statement.command() {
        let name = bare_name(&setting.key);
        let problem = hive::setting_problem(name, &setting.value).or_else(|| {
            let is_variable = parameters.contains_key(name) && !name.contains('.');
            is_variable
                .then(|| format!("`SET` does not change `${{{name}}}` here: write its value into the script"))
        });
        problems.extend(problem.map(|problem| (line, problem)));
    }
    problems
}

fn bare_name(name: &str) -> &str {
    name.trim_start_matches("hivevar:").trim_start_matches("hiveconf:")
}

/// Returns the line with its parameters replaced and any other `${` escaped, and the first unknown name.
fn fill<'a>(line: &'a str, parameters: Option<&Parameters>) -> (String, Option<&'a str>) {
    let (mut filled, mut unknown) = (String::new(), None);
    let mut rest = line;
    while let Some((before, after)) = rest.split_once("${") {
        filled.push_str(before);
        rest = after;
        let Some((parameters, (name, after))) = parameters.zip(after.split_once('}')) else {
            filled.push_str("$${");
            continue;
        };
        match parameters.get(bare_name(name)) {
            Some(value) => filled.push_str(value),
            None => {
                unknown.get_or_insert(name);
                filled.push_str(&format!("$${{{name}}}"));
            }
        }
        rest = after;
    }
    (filled + rest, unknown)
}

/// Replaces each variable with a number, so that the script parses as a run's would.
fn with_numbers(script: &str) -> String {
    let mut parts = script.split("${");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once('}').filter(|(name, _)| !name.contains(['\n', '\''])) {
            Some((_, after)) => text.extend(["1", after]),
            None => text.push_str(part),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_filled_in_and_other_variables_are_escaped() {
        let parameters = Parameters::from([("DAY".to_owned(), "${scheduled.day}".to_owned())]);
        let script = "-- ${note}\nINSERT INTO t SELECT ${DAY}, ${hivevar:DAY},\n'${env:HOME}'";
        let converted = convert(script, Some(&parameters), &Options::default());
        assert_eq!(
            converted.text,
            "-- $${note}\nINSERT INTO t SELECT ${scheduled.day}, ${scheduled.day},\n'$${env:HOME}';\n"
        );
        assert_eq!(converted.problems, [(3, "`${env:HOME}` has no value".to_owned())]);
        let plain = convert("INSERT INTO t SELECT '${DAY}' -- end", None, &Options::default());
        assert_eq!(plain.text, "INSERT INTO t SELECT '$${DAY}' -- end\n;\n");
        assert!(plain.starts_job && plain.problems.is_empty());
    }
}
