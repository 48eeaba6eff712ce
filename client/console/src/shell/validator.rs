//! Decides whether Enter submits the input or starts a new line. A statement ends at `;`, a statement set or
//! the block of a schedule at `END;`.

use reedline::ValidationResult;
use thalweg_client::completion::lexer::{Kind, tokens};
use thalweg_sql::parser::awaits_end;

/// Commands that need no `;`.
const BARE: [&str; 5] = ["quit", "exit", "help", "clear", "reset"];

pub struct Validator;

impl reedline::Validator for Validator {
    fn validate(&self, line: &str) -> ValidationResult {
        if is_complete(line) { ValidationResult::Complete } else { ValidationResult::Incomplete }
    }
}

/// Returns whether the input is empty, a bare command, or only complete statements.
pub fn is_complete(text: &str) -> bool {
    let tokens = tokens(text);
    if tokens.last().is_some_and(|token| !token.closed) {
        return false;
    }
    let tokens: Vec<_> =
        tokens.into_iter().filter(|token| !matches!(token.kind, Kind::Space | Kind::Comment)).collect();
    match tokens.as_slice() {
        [] => true,
        [word] => word.kind == Kind::Semicolon || BARE.iter().any(|bare| word.is_word(bare)),
        [.., last] => last.kind == Kind::Semicolon && !awaits_end(text),
    }
}

#[cfg(test)]
mod tests {
    use super::is_complete;

    #[test]
    fn a_statement_is_over_at_its_semicolon() {
        for complete in ["", "  ", "quit", "SELECT 1;", "SELECT ';' ; -- done", "SELECT 1; SELECT 2;", ";"] {
            assert!(is_complete(complete), "{complete}");
        }
        for open in ["SELECT 1", "SELECT ';", "SELECT 1 -- ;", "SELECT 1; SELECT 2", "/* ; ", "SELECT `a;"] {
            assert!(!is_complete(open), "{open}");
        }
    }

    #[test]
    fn a_statement_set_is_over_at_its_end() {
        let set = "EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT CASE WHEN x THEN 1 END FROM t;";
        assert!(!is_complete(set));
        assert!(is_complete(&format!("{set} INSERT INTO b SELECT 1; END;")));
        assert!(!is_complete("BEGIN STATEMENT SET;"));
        assert!(is_complete("BEGIN STATEMENT SET; INSERT INTO a SELECT 1; END;"));
    }

    #[test]
    fn a_schedule_is_over_at_the_end_of_its_block() {
        let head = "CREATE SCHEDULE s WITH ('cron' = '@daily') AS";
        assert!(is_complete(&format!("{head} INSERT INTO a SELECT 1;")));
        let open = format!("{head} BEGIN EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT 1; END;");
        assert!(!is_complete(&open));
        assert!(is_complete(&format!("{open} END;")));
    }
}
