//! Parses `MATCH_RECOGNIZE`. `sqlparser` lacks `WITHIN` and `SUBSET`, and reads `A+?` as `(A+)?`.
//!
//! A dialect cannot add a clause after a table. So [`wrap`] puts the clause into a `PIVOT`, where `sqlparser`
//! expects an expression, and [`parse_prefix`] turns it into a call whose arguments are all its parts.

use serde::{Deserialize, Serialize};
use sqlparser::{
    ast::{
        Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, PivotValueSource, TableFactor, Value,
    },
    keywords::Keyword,
    parser::{Parser, ParserError},
    tokenizer::{Token, TokenWithSpan, Word},
};
use thalweg_plan::words::{expect_words, is_word, peek_word, take_one_of, take_word, take_words};

use super::{dialect::call, source::position};

const KEYWORD: &str = "MATCH_RECOGNIZE";
const PARTS: [&str; 10] = [
    "PARTITION BY",
    "ORDER BY",
    "MEASURES",
    "ONE ROW",
    "ALL ROWS",
    "AFTER MATCH",
    "PATTERN",
    "WITHIN",
    "SUBSET",
    "DEFINE",
];
/// The keywords that can follow `RUNNING` and `FINAL`. After any other, as in `final IN (1)`, those are columns.
const FUNCTION_KEYWORDS: &str = "FIRST LAST COUNT SUM AVG MIN MAX ARRAY_AGG LISTAGG COLLECT CORR COVAR_POP \
    COVAR_SAMP EVERY PERCENTILE_CONT PERCENTILE_DISC STDDEV_POP STDDEV_SAMP VAR_POP VAR_SAMP";
const CLAUSE: &str = "__match_recognize";
/// The names of the placeholder functions that represent `RUNNING f(..)` and `FINAL f(..)` in the AST.
pub const RUNNING: &str = "__running";
pub const FINAL: &str = "__final";

/// The clause, without the table before it. In the AST its expressions are indices of arguments.
#[derive(Debug, Serialize, Deserialize)]
pub struct MatchRecognize {
    pub partition_by: Vec<usize>,
    /// Each with whether it ascends, and whether NULL is first.
    pub order_by: Vec<(usize, bool, bool)>,
    pub measures: Vec<(usize, String)>,
    pub rows_per_match: RowsPerMatch,
    pub skip: Skip,
    /// Whether `AFTER MATCH` is written.
    pub has_skip: bool,
    pub pattern: String,
    /// The line and column of `PATTERN`.
    pub pattern_start: (u64, u64),
    pub within: Option<usize>,
    pub subsets: Vec<(String, Vec<String>)>,
    pub conditions: Vec<(String, usize)>,
}

/// `ONE ROW PER MATCH`, or `ALL ROWS PER MATCH` with its option.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RowsPerMatch {
    One,
    ShowEmptyMatches,
    OmitEmptyMatches,
    WithUnmatchedRows,
}

/// `AFTER MATCH SKIP`.
#[derive(Debug, Serialize, Deserialize)]
pub enum Skip {
    PastLastRow,
    ToNextRow,
    To { is_first: bool, variable: String },
}

/// Rewrites each `MATCH_RECOGNIZE (...)` to `PIVOT (f() FOR x IN (MATCH_RECOGNIZE (...)))`. No `PIVOT` can
/// follow `TABLE(...)`, so that becomes a subquery.
pub fn wrap(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let (mut wrapped, mut tokens) = (Vec::with_capacity(tokens.len()), tokens.into_iter().peekable());
    // The index of each open parenthesis, and of the one that was closed by the last token.
    let (mut open, mut closed) = (Vec::new(), None);
    let word = Token::make_keyword;
    while let Some(token) = tokens.next() {
        let at_token = |added: Token| TokenWithSpan::new(added, token.span);
        let word_before =
            |left: Option<usize>, word| left?.checked_sub(1).filter(|at| is_word(&wrapped[*at], word));
        let (table, is_clause) =
            (word_before(closed.take(), "TABLE"), word_before(open.last().copied(), KEYWORD).is_some());
        match token.token {
            Token::LParen => open.push(wrapped.len()),
            Token::RParen => {
                closed = open.pop();
                wrapped
                    .extend([Token::RParen, Token::RParen].into_iter().filter(|_| is_clause).map(at_token));
            }
            _ if is_word(&token, KEYWORD)
                && tokens.peek().is_some_and(|next| next.token == Token::LParen) =>
            {
                if let Some(table) = table {
                    wrapped.splice(
                        table..table,
                        [Token::LParen, word("SELECT"), Token::Mul, word("FROM")].map(at_token),
                    );
                    wrapped.push(at_token(Token::RParen));
                }
                // The parser goes by the keyword, and its errors show the text.
                let pivot = Word { value: KEYWORD.to_owned(), quote_style: None, keyword: Keyword::PIVOT };
                let call = [Token::Word(pivot), Token::LParen, word("f"), Token::LParen, Token::RParen];
                wrapped.extend(
                    call.into_iter().chain([word("FOR"), word("x"), word("IN"), Token::LParen]).map(at_token),
                );
            }
            _ => {}
        }
        wrapped.push(token);
    }
    wrapped
}

/// Parses the clause, or `RUNNING` or `FINAL` with the call after it, if one comes next.
pub fn parse_prefix(parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
    let is_left = |at| parser.peek_nth_token_ref(at).token == Token::LParen;
    let second = parser.peek_nth_token_ref(1);
    let precedes_call = is_left(2)
        && (matches!(&second.token, Token::Word(word) if word.keyword == Keyword::NoKeyword)
            || FUNCTION_KEYWORDS.split(' ').any(|name| is_word(second, name)));
    if is_left(1) && take_word(parser, KEYWORD) {
        return Some(ClauseParser { parser, expressions: Vec::new() }.clause());
    }
    let name = if precedes_call && take_word(parser, "RUNNING") {
        RUNNING
    } else {
        (precedes_call && take_word(parser, "FINAL")).then_some(FINAL)?
    };
    Some(parser.parse_prefix().map(|function| call(name, vec![function])))
}

/// Returns whether the relation is a table with this clause.
pub fn is_match_recognize(relation: &TableFactor) -> bool {
    call_of(relation).is_some()
}

/// Returns the clause of a relation, and the expressions to which it refers.
pub fn clause_of(relation: &TableFactor) -> Option<(MatchRecognize, Vec<Expr>)> {
    let FunctionArguments::List(list) = &call_of(relation)?.args else { return None };
    let mut arguments: Vec<Expr> = Vec::new();
    for argument in &list.args {
        let FunctionArg::Unnamed(FunctionArgExpr::Expr(argument)) = argument else { return None };
        arguments.push(argument.clone());
    }
    let Expr::Value(json) = arguments.pop()? else { return None };
    let Value::Placeholder(json) = json.value else { return None };
    Some((serde_json::from_str(&json).ok()?, arguments))
}

fn call_of(relation: &TableFactor) -> Option<&Function> {
    let TableFactor::Pivot { value_source: PivotValueSource::List(values), .. } = relation else {
        return None;
    };
    let Expr::Function(function) = &values.first()?.expr else { return None };
    (function.name.0.first()?.as_ident()?.value == CLAUSE).then_some(function)
}

struct ClauseParser<'a, 'p> {
    parser: &'a mut Parser<'p>,
    expressions: Vec<Expr>,
}

impl ClauseParser<'_, '_> {
    fn clause(mut self) -> Result<Expr, ParserError> {
        self.parser.expect_token(&Token::LParen)?;
        let partition_by = self.list(&["PARTITION", "BY"], Self::expression)?;
        if !peek_word(self.parser, "ORDER") {
            expect_words(self.parser, &["ORDER", "BY"])?;
        }
        let order_by = self.list(&["ORDER", "BY"], Self::sort_key)?;
        let measures = self.list(&["MEASURES"], |this| {
            let expression = this.expression()?;
            expect_words(this.parser, &["AS"])?;
            Ok((expression, this.name()?))
        })?;
        let rows_per_match = self.rows_per_match()?;
        let has_skip = peek_word(self.parser, "AFTER");
        let skip = self.skip()?;
        let start = position(self.parser.peek_token_ref());
        let (pattern, pattern_start) = (self.pattern()?, (start.line, start.column));
        let within = take_word(self.parser, "WITHIN").then(|| self.expression()).transpose()?;
        let subsets = self.list(&["SUBSET"], Self::subset)?;
        let conditions = self.list(&["DEFINE"], |this| {
            let variable = this.name()?;
            expect_words(this.parser, &["AS"])?;
            Ok((variable, this.expression()?))
        })?;
        if PARTS.iter().any(|part| peek_word(self.parser, part.split(' ').next().unwrap_or(part))) {
            let order = format!("the parts in the order `{}`", PARTS.join("`, `"));
            return self.parser.expected(&order, self.parser.peek_token());
        }
        self.parser.expect_token(&Token::RParen)?;
        let clause = MatchRecognize {
            partition_by,
            order_by,
            measures,
            rows_per_match,
            skip,
            has_skip,
            pattern,
            pattern_start,
            within,
            subsets,
            conditions,
        };
        let json = serde_json::to_string(&clause).expect("a clause is plain data");
        self.expressions.push(Expr::value(Value::Placeholder(json)));
        Ok(call(CLAUSE, self.expressions))
    }

    /// Parses a list after its keywords. Without those, it is empty.
    fn list<T>(
        &mut self,
        keywords: &[&str],
        item: impl Fn(&mut Self) -> Result<T, ParserError>,
    ) -> Result<Vec<T>, ParserError> {
        let (mut items, mut has_more) = (Vec::new(), take_words(self.parser, keywords));
        while has_more {
            items.push(item(self)?);
            has_more = self.parser.consume_token(&Token::Comma);
        }
        Ok(items)
    }

    fn expression(&mut self) -> Result<usize, ParserError> {
        self.expressions.push(self.parser.parse_expr()?);
        Ok(self.expressions.len() - 1)
    }

    fn name(&mut self) -> Result<String, ParserError> {
        Ok(self.parser.parse_identifier()?.value)
    }

    fn sort_key(&mut self) -> Result<(usize, bool, bool), ParserError> {
        let (key, ascends) = (self.expression()?, take_one_of(self.parser, &["ASC", "DESC"]) != Some("DESC"));
        let nulls_last = take_words(self.parser, &["NULLS", "LAST"]);
        Ok((key, ascends, !nulls_last && (take_words(self.parser, &["NULLS", "FIRST"]) || ascends)))
    }

    fn rows_per_match(&mut self) -> Result<RowsPerMatch, ParserError> {
        if take_word(self.parser, "ONE") {
            expect_words(self.parser, &["ROW", "PER", "MATCH"])?;
        } else if take_word(self.parser, "ALL") {
            expect_words(self.parser, &["ROWS", "PER", "MATCH"])?;
            let (mode, rest): (_, &[&str]) = match take_one_of(self.parser, &["SHOW", "OMIT", "WITH"]) {
                Some("WITH") => (RowsPerMatch::WithUnmatchedRows, &["UNMATCHED", "ROWS"]),
                Some("OMIT") => (RowsPerMatch::OmitEmptyMatches, &["EMPTY", "MATCHES"]),
                Some(_) => (RowsPerMatch::ShowEmptyMatches, &["EMPTY", "MATCHES"]),
                None => return Ok(RowsPerMatch::ShowEmptyMatches),
            };
            return expect_words(self.parser, rest).map(|()| mode);
        }
        Ok(RowsPerMatch::One)
    }

    /// The default is Flink's. The standard's is `PAST LAST ROW`.
    fn skip(&mut self) -> Result<Skip, ParserError> {
        if !take_word(self.parser, "AFTER") {
            return Ok(Skip::ToNextRow);
        }
        expect_words(self.parser, &["MATCH", "SKIP"])?;
        if take_word(self.parser, "PAST") {
            return expect_words(self.parser, &["LAST", "ROW"]).map(|()| Skip::PastLastRow);
        }
        expect_words(self.parser, &["TO"])?;
        if take_words(self.parser, &["NEXT", "ROW"]) {
            return Ok(Skip::ToNextRow);
        }
        let is_first = take_one_of(self.parser, &["FIRST", "LAST"]) == Some("FIRST");
        Ok(Skip::To { is_first, variable: self.name()? })
    }

    /// Returns the pattern as text, because SQL's tokens do not fit its symbols.
    fn pattern(&mut self) -> Result<String, ParserError> {
        expect_words(self.parser, &["PATTERN"])?;
        self.parser.expect_token(&Token::LParen)?;
        let (mut text, mut depth) = (String::new(), 0_usize);
        loop {
            let token = self.parser.next_token();
            match &token.token {
                Token::RParen if depth == 0 => return Ok(text.trim_start().to_owned()),
                Token::EOF => return self.parser.expected("`)`", token),
                Token::Word(word) if word.quote_style.is_some() => {
                    text += &format!(" `{}`", word.value.replace('`', "``"))
                }
                Token::Word(word) => text += &format!(" {word}"),
                Token::Number(digits, _) if text.ends_with(char::is_alphanumeric) => {
                    text += &format!(" {digits}")
                }
                symbol => {
                    depth =
                        depth + usize::from(*symbol == Token::LParen) - usize::from(*symbol == Token::RParen);
                    text += &symbol.to_string();
                }
            }
        }
    }

    fn subset(&mut self) -> Result<(String, Vec<String>), ParserError> {
        let name = self.name()?;
        self.parser.expect_token(&Token::Eq)?;
        self.parser.expect_token(&Token::LParen)?;
        let variables = self.list(&[], Self::name)?;
        self.parser.expect_token(&Token::RParen)?;
        Ok((name, variables))
    }
}
