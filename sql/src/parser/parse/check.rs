//! Parses the checks of an `INSERT` or a `CREATE TABLE AS`. See [`thalweg_plan::check`].
//!
//! Each check becomes the query that finds what violates it. The query is put together from the statement's
//! own tokens, so that hints and the positions in errors stay right.

use std::mem;

use sqlparser::{
    parser::{Parser, ParserError},
    tokenizer::{Span, Token, TokenWithSpan, Tokenizer},
};
use thalweg_plan::{check::INSERTED, words::is_word};

use super::{Parsed, RECURSION_LIMIT, StatementParser};
use crate::parser::{
    command::{CheckClause, CheckKind, MUTATION_TARGET, Query},
    dialect::FlinkDialect,
    source::position,
};

/// A check without a name is called by its text, up to this length.
const NAME_CHARS_MAX: usize = 80;

/// A part of the statement.
struct Excerpt {
    tokens: Vec<TokenWithSpan>,
    text: String,
}

/// The tokens of a query under construction.
struct Draft {
    tokens: Vec<TokenWithSpan>,
    /// The place in the statement to which added SQL is attributed.
    span: Span,
}

impl StatementParser<'_> {
    /// Parses any number of `[CONSTRAINT name] CHECK ...`.
    pub(super) fn checks(&mut self) -> Parsed<Vec<CheckClause>> {
        let mut checks: Vec<CheckClause> = Vec::new();
        while self.peek(&["CONSTRAINT"]) || self.peek(&["CHECK"]) {
            let token = self.parser.peek_token();
            let mut name = None;
            if self.take(&["CONSTRAINT"]) {
                let given = self.parser.parse_identifier()?.value;
                if checks.iter().any(|check| check.name == given) {
                    let message = format!("check `{given}` is declared twice{}", token.span.start);
                    return Err(ParserError::ParserError(message));
                }
                name = Some(given);
            }
            self.expect(&["CHECK"])?;
            let start = self.here();
            let (kind, query) = self.check(token.span)?;
            let name = name.unwrap_or_else(|| name_of(&self.text_since(start)));
            checks.push(CheckClause { name, position: position(&token), kind, query });
        }
        Ok(checks)
    }

    /// Parses what follows `CHECK`.
    fn check(&mut self, span: Span) -> Parsed<(CheckKind, Query)> {
        type Form<'a> = fn(&mut StatementParser<'a>, &mut Draft) -> Parsed<CheckKind>;
        let form: Form<'_> = if self.take(&["NOT", "NULL"]) {
            Self::not_null
        } else if self.take(&["UNIQUE"]) {
            Self::unique
        } else if self.take(&["FRESH"]) {
            Self::fresh
        } else if self.take(&["EMPTY"]) {
            Self::empty
        } else if self.parser.peek_token_ref().token == Token::LParen {
            Self::condition
        } else {
            return self.expected("`(`, `NOT NULL`, `UNIQUE`, `FRESH` or `EMPTY` after `CHECK`");
        };
        let mut draft = Draft { tokens: Vec::new(), span };
        draft.sql(&format!("WITH {INSERTED} AS (SELECT * FROM `{MUTATION_TARGET}`)"));
        self.parser.expect_token(&Token::LParen)?;
        let kind = form(self, &mut draft)?;
        self.parser.expect_token(&Token::RParen)?;
        Ok((kind, self.query_of(draft)?))
    }

    fn condition(&mut self, draft: &mut Draft) -> Parsed<CheckKind> {
        if self.peek(&["SELECT"]) {
            return self.expected("a condition (a query that finds offending rows needs `CHECK EMPTY`)");
        }
        draft.sql(&format!("SELECT * FROM {INSERTED} WHERE NOT")).operand(&self.expression()?);
        Ok(CheckKind::Condition)
    }

    fn not_null(&mut self, draft: &mut Draft) -> Parsed<CheckKind> {
        draft.sql(&format!("SELECT * FROM {INSERTED} WHERE"));
        draft.tests(&self.expressions()?, "IS NULL", "OR");
        Ok(CheckKind::Rows)
    }

    /// As in standard SQL, a key with a NULL equals no other.
    fn unique(&mut self, draft: &mut Draft) -> Parsed<CheckKind> {
        let key = self.expressions()?;
        draft.sql("SELECT").list(&key).sql(&format!(", COUNT(*) AS `$rows` FROM {INSERTED} WHERE"));
        draft.tests(&key, "IS NOT NULL", "AND").sql("GROUP BY").list(&key).sql("HAVING COUNT(*) > 1");
        Ok(CheckKind::Unique(key.into_iter().map(|part| part.text).collect()))
    }

    /// Parses `time WITHIN interval [OF time]`.
    fn fresh(&mut self, draft: &mut Draft) -> Parsed<CheckKind> {
        draft.sql(&format!("SELECT * FROM {INSERTED} WHERE NOT (MAX")).operand(&self.expression()?).sql(">=");
        self.expect(&["WITHIN"])?;
        let age = self.expression()?;
        if self.take(&["OF"]) {
            draft.operand(&self.expression()?)
        } else {
            draft.sql("CURRENT_TIMESTAMP")
        };
        draft.sql("-").operand(&age).sql(")");
        Ok(CheckKind::Condition)
    }

    fn empty(&mut self, draft: &mut Draft) -> Parsed<CheckKind> {
        let Excerpt { mut tokens, .. } = self.excerpt(|parser| parser.parse_query().map(drop))?;
        // The query's own `WITH` continues the one that defines the inserted rows.
        if let Some(first) = tokens.first_mut().filter(|first| is_word(first, "WITH")) {
            first.token = Token::Comma;
        }
        draft.tokens.extend(tokens);
        Ok(CheckKind::Rows)
    }

    fn expressions(&mut self) -> Parsed<Vec<Excerpt>> {
        let mut expressions = vec![self.expression()?];
        while self.parser.consume_token(&Token::Comma) {
            expressions.push(self.expression()?);
        }
        Ok(expressions)
    }

    fn expression(&mut self) -> Parsed<Excerpt> {
        self.excerpt(|parser| parser.parse_expr().map(drop))
    }

    /// Returns the part of the statement that `parse` consumes.
    fn excerpt(&mut self, parse: fn(&mut Parser<'_>) -> Parsed<()>) -> Parsed<Excerpt> {
        let (first, start) = (self.parser.index(), self.here());
        parse(&mut self.parser)?;
        let tokens = (first..self.parser.index()).map(|index| self.parser.token_at(index).clone());
        let tokens = tokens.filter(|token| token.token != Token::EOF).collect();
        Ok(Excerpt { tokens, text: self.text_since(start) })
    }

    /// Parses a draft, which claims the hints within its check.
    fn query_of(&mut self, mut draft: Draft) -> Parsed<Query> {
        if let Some(last) = draft.tokens.last_mut() {
            last.span.end = self.parser.get_current_token().span.end;
        }
        let parser = Parser::new(&FlinkDialect)
            .with_recursion_limit(RECURSION_LIMIT)
            .with_tokens_with_locations(draft.tokens);
        let mut inner = StatementParser { parser, source: self.source, hints: mem::take(&mut self.hints) };
        let query = inner.query()?;
        self.hints = inner.hints;
        // Leftover tokens would silently weaken the check.
        inner.parser.expect_token(&Token::EOF)?;
        Ok(query)
    }
}

impl Draft {
    fn sql(&mut self, sql: &str) -> &mut Self {
        let tokens = Tokenizer::new(&FlinkDialect, sql).tokenize().expect("the templates are well-formed");
        let tokens = tokens.into_iter().filter(|token| !matches!(token, Token::Whitespace(_)));
        self.tokens.extend(tokens.map(|token| TokenWithSpan::new(token, self.span)));
        self
    }

    /// Appends an expression in parentheses.
    fn operand(&mut self, expression: &Excerpt) -> &mut Self {
        self.sql("(").tokens.extend_from_slice(&expression.tokens);
        self.sql(")")
    }

    fn list(&mut self, expressions: &[Excerpt]) -> &mut Self {
        for (position, expression) in expressions.iter().enumerate() {
            self.sql(if position == 0 { "" } else { "," }).tokens.extend_from_slice(&expression.tokens);
        }
        self
    }

    /// Appends `test` of each expression, with `operator` between them.
    fn tests(&mut self, expressions: &[Excerpt], test: &str, operator: &str) -> &mut Self {
        for (position, expression) in expressions.iter().enumerate() {
            self.sql(if position == 0 { "" } else { operator }).operand(expression).sql(test);
        }
        self
    }
}

/// Returns a check's text on one line, without the parentheses around a condition.
fn name_of(text: &str) -> String {
    let condition = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let line = condition.unwrap_or(text).split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(NAME_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}
