//! Parses `CREATE FUNCTION`, `ALTER FUNCTION` and `DROP FUNCTION`.

use sqlparser::tokenizer::Token;
use thalweg_graph::function::{Code, Language, SqlFunction};
use thalweg_plan::{
    sql_type,
    words::{not_yet, take_one_of},
};

use super::{Parsed, StatementParser};
use crate::{
    catalog::FunctionScope,
    parser::command::{Command, FunctionAction, FunctionBody, FunctionDdl},
};

impl StatementParser<'_> {
    /// Returns `None`, and consumes nothing, if the statement is not about a function.
    pub(super) fn function_command(&mut self) -> Parsed<Option<Command>> {
        let verbs: [&[&str]; 4] = [&["CREATE"], &["CREATE", "OR", "REPLACE"], &["ALTER"], &["DROP"]];
        let scopes: [(&[&str], _); 3] = [
            (&["FUNCTION"], FunctionScope::Permanent),
            (&["TEMPORARY", "FUNCTION"], FunctionScope::Temporary),
            (&["TEMPORARY", "SYSTEM", "FUNCTION"], FunctionScope::System),
        ];
        let mut starts = verbs.into_iter().flat_map(|verb| scopes.map(|(words, scope)| (verb, words, scope)));
        let Some((verb, _, scope)) = starts.find(|(verb, words, _)| self.take(&[*verb, *words].concat()))
        else {
            return Ok(None);
        };
        let is_optional = match verb {
            ["CREATE"] => self.if_not_exists(),
            ["ALTER" | "DROP"] => self.if_exists(),
            _ if self.peek(&["IF", "NOT", "EXISTS"]) => return self.expected("a name after `OR REPLACE`"),
            _ => false,
        };
        let name = if scope == FunctionScope::System { self.identifier()? } else { self.name()? };
        let action = match verb {
            ["CREATE"] => FunctionAction::Create(self.function_body()?),
            ["ALTER"] => FunctionAction::Alter(self.function_body()?),
            ["DROP"] => FunctionAction::Drop,
            _ => FunctionAction::Replace(self.function_body()?),
        };
        Ok(Some(Command::Function(FunctionDdl { name, scope, is_optional, action })))
    }

    fn function_body(&mut self) -> Parsed<FunctionBody> {
        if self.parser.consume_token(&Token::LParen) {
            return self.sql_function().map(FunctionBody::Sql);
        }
        if !self.take(&["AS"]) {
            return self.expected("`AS 'identifier'`, or the parameters of a SQL function in parentheses");
        }
        let identifier = self.parser.parse_literal_string()?;
        let mut language = Language::Java;
        if self.take(&["LANGUAGE"]) {
            language = match take_one_of(&mut self.parser, &["JAVA", "SCALA", "PYTHON", "RUST"]) {
                Some("PYTHON") => Language::Python,
                Some("RUST") => Language::Rust,
                Some(_) => Language::Java,
                None => return self.expected("`JAVA`, `SCALA` or `PYTHON`"),
            };
        }
        let mut resources = Vec::new();
        let mut has_more = self.take(&["USING"]);
        while has_more {
            if take_one_of(&mut self.parser, &["JAR", "ARTIFACT"]).is_none() {
                return self.expected("`JAR` or `ARTIFACT`");
            }
            resources.push(self.parser.parse_literal_string()?);
            has_more = self.parser.consume_token(&Token::Comma);
        }
        Ok(FunctionBody::Code(Code { language, identifier, resources }))
    }

    /// Parses `name type, ...) RETURNS type RETURN expression`.
    fn sql_function(&mut self) -> Parsed<SqlFunction> {
        let mut parameters: Vec<(String, String)> = Vec::new();
        while !self.parser.consume_token(&Token::RParen) {
            if !parameters.is_empty() {
                self.parser.expect_token(&Token::Comma)?;
            }
            let token = self.parser.peek_token();
            let name = self.parser.parse_identifier()?.value;
            if parameters.iter().any(|(earlier, _)| *earlier == name) {
                return self.parser.expected("a name that no other parameter has", token);
            }
            parameters.push((name, sql_type::next_type(&mut self.parser)?.to_string()));
        }
        self.expect(&["RETURNS"])?;
        if self.peek(&["TABLE"]) {
            return Err(not_yet("`RETURNS TABLE`", self.parser.peek_token_ref()));
        }
        let result = sql_type::next_type(&mut self.parser)?.to_string();
        self.take(&["LANGUAGE", "SQL"]);
        self.expect(&["RETURN"])?;
        Ok(SqlFunction { parameters, result, expression: self.expression_text()? })
    }
}
