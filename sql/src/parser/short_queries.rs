//! Expands the tokens of the short forms of a query: `VALUES 1, 2` becomes `VALUES (1), (2)`, and `TABLE t`
//! becomes `SELECT * FROM t`, as does the `t` of `SUMMARIZE t`. A dialect cannot change how `sqlparser` parses
//! the body of a query.

use sqlparser::tokenizer::{Token, TokenWithSpan};
use thalweg_plan::words::is_word;

/// The words that can follow the last row.
const AFTER_ROWS: &[&str] = &["UNION", "EXCEPT", "INTERSECT", "ORDER", "LIMIT", "OFFSET", "FETCH"];

const EXPLAIN_ANALYZE: &[&str] = &["EXPLAIN", "ANALYZE"];

/// The keywords after which a parenthesis opens an operand rather than a list of arguments or columns.
const BEFORE_OPERAND: &[&str] =
    &["SELECT", "WHERE", "HAVING", "ON", "AND", "OR", "NOT", "WHEN", "THEN", "ELSE", "ANY", "SOME"];

/// The operators that are words.
const OPERATORS: &[&str] = &["IS", "IN", "NOT", "AND", "OR", "BETWEEN", "LIKE", "ILIKE", "SIMILAR", "AT"];

/// Rewrites the tokens of one statement.
pub(super) fn expand(tokens: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let mut output: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    // The place within the innermost brackets, and within each pair around them.
    let (mut place, mut enclosing) = (Place::Elsewhere, Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        let starts = |word| is_word(token, word) && starts_query(tokens, at, enclosing.is_empty());
        if starts("TABLE") && tokens.get(at + 1).is_some_and(is_table) {
            output.extend(select_all(token));
            continue;
        }
        if is_summarize(&tokens[..at]) && is_table(token) && !is_one_of(token, &["SELECT", "WITH", "VALUES"])
        {
            output.extend(select_all(token));
        }
        let is_end = ends_row(token);
        match place {
            Place::BeforeRow if !is_end => {
                let is_bare = token.token != Token::LParen && !is_word(token, "ROW");
                output.extend(is_bare.then(|| TokenWithSpan::new(Token::LParen, token.span)));
                place = Place::InRow { is_bare };
            }
            Place::BeforeRow => place = Place::Elsewhere,
            Place::InRow { .. } if is_end => {
                place.close_row(&mut output);
                place = if token.token == Token::Comma { Place::BeforeRow } else { Place::Elsewhere };
            }
            Place::Elsewhere if starts("VALUES") => place = Place::BeforeRow,
            _ => {}
        }
        match token.token {
            Token::LParen | Token::LBracket => {
                enclosing.push(std::mem::replace(&mut place, Place::Elsewhere))
            }
            Token::RParen | Token::RBracket => place = enclosing.pop().unwrap_or(Place::Elsewhere),
            _ => {}
        }
        output.push(token.clone());
    }
    place.close_row(&mut output);
    output
}

fn select_all(at: &TokenWithSpan) -> [TokenWithSpan; 3] {
    let words = [Token::make_keyword("SELECT"), Token::Mul, Token::make_keyword("FROM")];
    words.map(|word| TokenWithSpan::new(word, at.span))
}

/// Returns whether the tokens are all that precedes the query of a `SUMMARIZE`.
fn is_summarize(tokens: &[TokenWithSpan]) -> bool {
    match tokens {
        [first] => is_word(first, "SUMMARIZE"),
        [first, second] => is_word(first, "EXPLAIN") && is_word(second, "SUMMARIZE"),
        [_, _, last] => ends_with(&tokens[..2], EXPLAIN_ANALYZE) && is_word(last, "SUMMARIZE"),
        _ => false,
    }
}

#[derive(Clone, Copy)]
enum Place {
    BeforeRow,
    InRow { is_bare: bool },
    Elsewhere,
}

impl Place {
    fn close_row(self, output: &mut Vec<TokenWithSpan>) {
        if let (Self::InRow { is_bare: true }, Some(last)) = (self, output.last()) {
            output.push(TokenWithSpan::new(Token::RParen, last.span));
        }
    }
}

fn ends_row(token: &TokenWithSpan) -> bool {
    matches!(token.token, Token::Comma | Token::RParen | Token::SemiColon) || is_one_of(token, AFTER_ROWS)
}

/// Returns whether a query starts at this token. Elsewhere, `values` is the name of a column or table.
fn starts_query(tokens: &[TokenWithSpan], at: usize, is_outermost: bool) -> bool {
    let (before, Some(next)) = (&tokens[..at], tokens.get(at + 1)) else { return false };
    let Some(last) = before.iter().rposition(|token| token.token != Token::LParen) else { return true };
    let (previous, is_in_parentheses) = (&before[last], last + 1 < before.len());
    if is_one_of(previous, &["UNION", "EXCEPT", "INTERSECT", "ALL", "EXPLAIN"])
        || ends_with(&before[..=last], EXPLAIN_ANALYZE)
        || is_summarize(&before[..=last])
    {
        return true;
    }
    let checks_end = if is_word(previous, "AS") { last } else { last + 1 };
    if is_in_parentheses && ends_with(&before[..=last], &["CHECK", "EMPTY"])
        || is_outermost && ends_with_check(&before[..checks_end])
    {
        return true;
    }
    let is_literal = matches!(next.token, Token::Number(..) | Token::SingleQuotedString(_));
    let clause = before.iter().rfind(|token| is_one_of(token, &["SELECT", "FROM", "INSERT", "VIEW"]));
    let is_in = |word| clause.is_some_and(|clause| is_word(clause, word));
    if is_in_parentheses {
        let is_operand = !matches!(previous.token, Token::Word(_)) || is_one_of(previous, BEFORE_OPERAND);
        return is_literal
            || is_operand && is_name(next)
            || is_one_of(previous, &["FROM", "JOIN", "IN", "EXISTS", "AS"])
            || is_in("FROM") && previous.token == Token::Comma;
    }
    let declares = is_in("VIEW") || clause.is_none() && is_one_of(&before[0], &["CREATE", "REPLACE"]);
    let name_follows = previous.token == Token::Period || is_one_of(previous, &["INTO", "OVERWRITE"]);
    is_in("INSERT") && !name_follows
        || is_outermost && declares && is_word(previous, "AS")
        || is_literal && previous.token == Token::RParen
}

/// Returns whether the last tokens are a check of an insert, whose subqueries say nothing about what follows.
fn ends_with_check(tokens: &[TokenWithSpan]) -> bool {
    const FORMS: [&[&str]; 5] = [
        &["CHECK"],
        &["CHECK", "NOT", "NULL"],
        &["CHECK", "UNIQUE"],
        &["CHECK", "FRESH"],
        &["CHECK", "EMPTY"],
    ];
    let mut depth = 0;
    let opening = tokens.iter().rposition(|token| {
        depth += i32::from(token.token == Token::RParen) - i32::from(token.token == Token::LParen);
        depth == 0
    });
    opening.is_some_and(|at| {
        tokens[at].token == Token::LParen && FORMS.iter().any(|form| ends_with(&tokens[..at], form))
    })
}

fn ends_with(tokens: &[TokenWithSpan], words: &[&str]) -> bool {
    tokens.len() >= words.len()
        && tokens.iter().rev().zip(words.iter().rev()).all(|(token, word)| is_word(token, word))
}

fn is_table(token: &TokenWithSpan) -> bool {
    is_name(token) || matches!(token.token, Token::SingleQuotedString(_))
}

fn is_name(token: &TokenWithSpan) -> bool {
    matches!(token.token, Token::Word(_)) && !is_one_of(token, OPERATORS)
}

fn is_one_of(token: &TokenWithSpan, words: &[&str]) -> bool {
    words.iter().any(|word| is_word(token, word))
}
