//! The Flink SQL dialect for `sqlparser`: identifiers, literals and Flink-specific expressions.

use std::any::TypeId;

use sqlparser::{
    ast::{
        CastKind, CharacterLength, DataType, Expr, Function, FunctionArg, FunctionArgExpr,
        FunctionArgumentList, FunctionArguments, Ident, Interval, ObjectName,
    },
    dialect::{Dialect, GenericDialect, Precedence},
    keywords::Keyword,
    parser::{Parser, ParserError},
    tokenizer::Token,
};
use thalweg_plan::{
    functions::syntax,
    sql_type::{self, SqlType},
    words::{expect_words, is_word, take_word, take_words},
};

use super::{limits, match_recognize, precedence, scalar_subquery};

/// The name of the placeholder function that represents a `TABLE t` argument in the AST.
pub const TABLE_ARGUMENT: &str = "__table";

/// The name of the placeholder function that holds the items of `GROUP BY DISTINCT` in the AST.
pub(crate) const DISTINCT_SETS: &str = "__distinct_sets";

/// Configures `sqlparser` to parse Flink SQL.
#[derive(Debug, Default)]
pub struct FlinkDialect;

impl Dialect for FlinkDialect {
    /// `sqlparser` checks the dialect's type for features that have no trait method. The generic dialect is
    /// the closest to Flink.
    fn dialect(&self) -> TypeId {
        TypeId::of::<GenericDialect>()
    }

    fn is_delimited_identifier_start(&self, ch: char) -> bool {
        ch == '`' || ch == '"'
    }

    fn identifier_quote_style(&self, _identifier: &str) -> Option<char> {
        Some('`')
    }

    fn is_identifier_start(&self, ch: char) -> bool {
        ch.is_alphabetic() || ch == '_' || ch == '$'
    }

    fn is_identifier_part(&self, ch: char) -> bool {
        ch.is_alphanumeric() || ch == '_' || ch == '$'
    }

    fn supports_string_escape_constant(&self) -> bool {
        true
    }

    fn supports_table_versioning(&self) -> bool {
        true
    }

    fn supports_named_fn_args_with_rarrow_operator(&self) -> bool {
        true
    }

    fn supports_filter_during_aggregation(&self) -> bool {
        true
    }

    fn supports_window_clause_named_window_reference(&self) -> bool {
        true
    }

    fn supports_window_function_null_treatment_arg(&self) -> bool {
        true
    }

    fn supports_group_by_with_modifier(&self) -> bool {
        true
    }

    fn supports_parens_around_table_factor(&self) -> bool {
        true
    }

    fn supports_select_wildcard_exclude(&self) -> bool {
        true
    }

    fn supports_select_wildcard_replace(&self) -> bool {
        true
    }

    fn supports_select_wildcard_rename(&self) -> bool {
        true
    }

    fn supports_boolean_literals(&self) -> bool {
        true
    }

    /// Reserves the Flink keywords that start a special expression.
    ///
    /// If such an expression fails to parse and its keyword is not reserved, `sqlparser` retries it as a
    /// function call. With nested expressions, those retries take exponential time.
    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        use Keyword::*;
        matches!(
            keyword,
            ARRAY
                | CASE
                | CAST
                | CEIL
                | CONVERT
                | EXISTS
                | EXTRACT
                | FLOOR
                | INTERVAL
                | NOT
                | OVERLAY
                | POSITION
                | SUBSTRING
                | TRIM
        )
    }

    fn prec_value(&self, class: Precedence) -> u8 {
        precedence::of(class)
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        precedence::of_distinct_from(parser).map(Ok)
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        if let Some(subquery) = scalar_subquery::parse(parser) {
            return Some(subquery);
        }
        if let Some(item) = grouping_item(parser).transpose() {
            return Some(item);
        }
        let Token::Word(word) = &parser.peek_token_ref().token else { return None };
        if word.quote_style.is_some() {
            return None;
        }
        let following = &parser.peek_nth_token_ref(1).token;
        let is = |name: &str| word.value.eq_ignore_ascii_case(name);
        let is_interval = is("INTERVAL");
        if is("TABLE") && matches!(following, Token::Word(_)) {
            Some(table_argument(parser))
        } else if is("ROW") && *following == Token::LParen {
            Some(row_constructor(parser))
        } else if is("CAST") && *following == Token::LParen {
            Some(cast(parser, CastKind::Cast))
        } else if is("TRY_CAST") && *following == Token::LParen {
            Some(cast(parser, CastKind::TryCast))
        } else if is("SAFE_CAST") && *following == Token::LParen {
            let text =
                format!("`SAFE_CAST` does not exist: use `TRY_CAST`{}", parser.peek_token_ref().span.start);
            Some(Err(ParserError::ParserError(text)))
        } else if is("SUBSTR") && *following == Token::LParen {
            Some(parser.parse_substring())
        } else if let Some(parsed) = match_recognize::parse_prefix(parser) {
            Some(parsed)
        } else if let Some(parsed) = syntax::parse_prefix(parser) {
            Some(parsed)
        } else if is_interval {
            Some(interval(parser))
        } else {
            None
        }
    }

    fn parse_infix(
        &self,
        parser: &mut Parser<'_>,
        left: &Expr,
        _precedence: u8,
    ) -> Option<Result<Expr, ParserError>> {
        let parsed = precedence::distinct_from(parser, left).or_else(|| syntax::parse_infix(parser, left))?;
        // These operators copy their left operand, so a chain of them must end before it is long.
        Some(parsed.and_then(|expr| limits::check_tree(&expr).map(|()| expr)))
    }
}

/// Parses the items of `GROUP BY` as expressions, because `sqlparser`'s own grammar for them does not nest.
fn grouping_item(parser: &mut Parser<'_>) -> Result<Option<Expr>, ParserError> {
    if parser.consume_tokens(&[Token::LParen, Token::RParen]) {
        return Ok(Some(Expr::Tuple(Vec::new())));
    }
    let before_current = parser.token_at(parser.get_current_index().saturating_sub(1));
    if is_word(before_current, "GROUP")
        && is_word(parser.get_current_token(), "BY")
        && take_word(parser, "DISTINCT")
    {
        return Ok(Some(call(DISTINCT_SETS, parser.parse_comma_separated(Parser::parse_expr)?)));
    }
    let is_call = parser.peek_nth_token_ref(1).token == Token::LParen;
    let item = if take_words(parser, &["GROUPING", "SETS"]) {
        Expr::GroupingSets
    } else if is_call && take_word(parser, "ROLLUP") {
        Expr::Rollup
    } else if is_call && take_word(parser, "CUBE") {
        Expr::Cube
    } else {
        return Ok(None);
    };
    parser.expect_token(&Token::LParen)?;
    let lists = parser.parse_comma_separated(Parser::parse_expr)?.into_iter().map(|list| match list {
        Expr::Tuple(keys) => keys,
        Expr::Nested(key) => vec![*key],
        key => vec![key],
    });
    parser.expect_token(&Token::RParen)?;
    Ok(Some(item(lists.collect())))
}

/// Parses an interval. `sqlparser` would first try `INTERVAL` as a type name and then parse it a second time.
fn interval(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.next_token();
    let value = parser.peek_token();
    // `sqlparser` does not count this recursion against its limit.
    if is_word(&value, "INTERVAL") {
        return parser.expected("a value such as '1'", value);
    }
    let parsed = parser.parse_interval()?;
    // DataFusion would append the unit to the text, and read `'1 year 2' DAY` as a year and two days.
    if let (Expr::Interval(Interval { leading_field: Some(_), .. }), Token::SingleQuotedString(text)) =
        (&parsed, &value.token)
        && text.contains(char::is_alphabetic)
        && text.trim().parse::<f64>().is_err()
    {
        return parser.expected("a number before the interval's unit", value);
    }
    Ok(parsed)
}

/// Parses the table function argument `TABLE t [PARTITION BY k, ...]`.
fn table_argument(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.next_token();
    let name = parser.parse_object_name(false)?;
    let idents = name.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
    let mut arguments = vec![Expr::CompoundIdentifier(idents)];
    if take_words(parser, &["PARTITION", "BY"]) {
        arguments.push(Expr::Identifier(parser.parse_identifier()?));
        while next_is_partition_key(parser) {
            parser.next_token();
            arguments.push(Expr::Identifier(parser.parse_identifier()?));
        }
    }
    Ok(call(TABLE_ARGUMENT, arguments))
}

/// After `PARTITION BY a`, returns whether the following `, b` is another key rather than the next argument.
fn next_is_partition_key(parser: &Parser<'_>) -> bool {
    let [comma, name, after] = [0, 1, 2].map(|position| parser.peek_nth_token_ref(position));
    comma.token == Token::Comma
        && matches!(&name.token, Token::Word(_))
        && !is_word(name, "DESCRIPTOR")
        && !is_word(name, "INTERVAL")
        && !matches!(after.token, Token::LParen | Token::RArrow)
}

/// Parses `ROW(a, b, ...)` into a struct with Flink's field names `EXPR$0`, `EXPR$1` and so on.
fn row_constructor(parser: &mut Parser<'_>) -> Result<Expr, ParserError> {
    parser.next_token();
    parser.expect_token(&Token::LParen)?;
    let fields = parser.parse_comma_separated(Parser::parse_expr)?;
    parser.expect_token(&Token::RParen)?;
    Ok(syntax::row(fields))
}

/// Parses `CAST(expr AS type)` with Flink's type grammar.
fn cast(parser: &mut Parser<'_>, kind: CastKind) -> Result<Expr, ParserError> {
    parser.next_token();
    parser.expect_token(&Token::LParen)?;
    let expr = parser.parse_expr()?;
    expect_words(parser, &["AS"])?;
    let sql_type = sql_type::next_type(parser)?;
    // Ignore the declared nullability. It is derived from the operand.
    let _ = take_words(parser, &["NOT", "NULL"]) || take_word(parser, "NULL");
    parser.expect_token(&Token::RParen)?;
    Ok(Expr::Cast {
        kind,
        expr: Box::new(expr),
        data_type: to_ast_type(&sql_type),
        array: false,
        format: None,
    })
}

/// Encodes a type as a custom AST type named by its SQL text, which the type planner parses again. `CHAR(n)`
/// and `VARCHAR(n)` use the standard nodes, because a later rewrite enforces their length.
fn to_ast_type(sql_type: &SqlType) -> DataType {
    let length =
        |length: &u32| Some(CharacterLength::IntegerLength { length: u64::from(*length), unit: None });
    match sql_type {
        SqlType::Char(characters) => return DataType::Char(length(characters)),
        SqlType::Varchar(characters) => return DataType::Varchar(length(characters)),
        _ => {}
    }
    DataType::Custom(ObjectName::from(vec![Ident::with_quote('`', sql_type.to_string())]), Vec::new())
}

/// Builds a function call with positional arguments.
pub fn call(name: &str, arguments: Vec<Expr>) -> Expr {
    let args = arguments.into_iter().map(|expr| FunctionArg::Unnamed(FunctionArgExpr::Expr(expr))).collect();
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}
