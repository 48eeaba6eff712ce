//! Parses `CALL name(value, .., parameter => value, ..)`.

use sqlparser::tokenizer::Token;

use super::{Parsed, StatementParser};
use crate::parser::{
    command::{Argument, Call, Command},
    source::position,
    support,
};

impl StatementParser<'_> {
    pub(super) fn call(&mut self) -> Parsed<Command> {
        self.expect(&["CALL"])?;
        let name = self.name()?;
        self.parser.expect_token(&Token::LParen)?;
        let mut arguments: Vec<Argument> = Vec::new();
        while !self.parser.consume_token(&Token::RParen) {
            if !arguments.is_empty() && !self.parser.consume_token(&Token::Comma) {
                return self.expected("`,` or `)`");
            }
            let position = position(self.parser.peek_token_ref());
            let mut name = None;
            if self.parser.peek_nth_token_ref(1).token == Token::RArrow {
                name = Some(self.parser.parse_identifier()?.value);
                self.parser.next_token();
            } else if arguments.iter().any(|earlier| earlier.name.is_some()) {
                return self.expected("`parameter => value` after a named argument");
            }
            let value = self.parser.parse_expr()?;
            support::check(&value)?;
            arguments.push(Argument { name, value, position });
        }
        Ok(Command::Call(Call { name, arguments }))
    }
}
