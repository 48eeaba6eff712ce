//! Parses `ANALYZE TABLE t [PARTITION (..)] COMPUTE STATISTICS [FOR COLUMNS a, .. | FOR ALL COLUMNS]`.

use sqlparser::tokenizer::Token;

use super::{Parsed, StatementParser};
use crate::parser::command::{Analyze, Command};

impl StatementParser<'_> {
    pub(super) fn analyze(&mut self) -> Parsed<Command> {
        self.expect(&["ANALYZE", "TABLE"])?;
        let (table, partition) = (self.name()?, self.optional_partition()?);
        self.expect(&["COMPUTE", "STATISTICS"])?;
        if self.take(&["FOR", "ALL", "COLUMNS"]) {
            return Ok(Command::Analyze(Analyze { table, partition, columns: None }));
        }
        let mut columns = Vec::new();
        let mut more = self.take(&["FOR", "COLUMNS"]);
        while more {
            columns.push(self.identifier()?);
            more = self.parser.consume_token(&Token::Comma);
        }
        Ok(Command::Analyze(Analyze { table, partition, columns: Some(columns) }))
    }
}
