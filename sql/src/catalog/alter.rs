//! Applies the column changes of `ALTER TABLE ADD | MODIFY | DROP | RENAME` to a table definition.

use sqlparser::{
    dialect::GenericDialect,
    tokenizer::{Token, Tokenizer},
};
use thalweg_graph::{SqlError, sql_error::SqlErrorCode, table::nearest};

use super::{ColumnKind, Table, TableColumn};

/// The position of an added or modified column.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum ColumnPosition {
    /// No position was specified. A new column goes last, and a modified column stays where it is.
    #[default]
    Unsaid,
    First,
    After(String),
}

impl Table {
    /// Adds a column at `place`. Fails if the table already has a column with that name.
    pub fn add_column(&mut self, column: TableColumn, place: &ColumnPosition) -> Result<(), SqlError> {
        if self.column(&column.name).is_some() {
            let message = format!("column `{}` exists already", column.name);
            return Err(SqlError::new(SqlErrorCode::AlreadyExists, message));
        }
        let position = self.position_for(place, self.columns.len())?;
        self.columns.insert(position, column);
        Ok(())
    }

    /// Replaces the definition of the column with the same name, and moves it if `place` specifies a
    /// position. The comment stays unless there is a new one.
    pub fn modify_column(&mut self, mut column: TableColumn, place: &ColumnPosition) -> Result<(), SqlError> {
        let old = self.position_of(&column.name)?;
        column.comment = column.comment.or(self.columns.remove(old).comment);
        let position = self.position_for(place, old)?;
        self.columns.insert(position, column);
        Ok(())
    }

    /// Removes a column. Fails if the primary key, the partitioning, the distribution, the watermark or a
    /// computed column uses it.
    pub fn drop_column(&mut self, name: &str) -> Result<(), SqlError> {
        let position = self.position_of(name)?;
        if self.in_primary_key(name) {
            return Err(column_in_use(name, "dropped", "the primary key"));
        }
        self.check_unused(name, "dropped")?;
        self.columns.remove(position);
        Ok(())
    }

    /// Renames a column, also in the primary key. Fails if the new name is taken, or if the column has
    /// another use (see `drop_column`).
    pub fn rename_column(&mut self, name: &str, to: &str) -> Result<(), SqlError> {
        let position = self.position_of(name)?;
        if self.column(to).is_some() {
            return Err(SqlError::new(SqlErrorCode::AlreadyExists, format!("column `{to}` exists already")));
        }
        self.check_unused(name, "renamed")?;
        self.columns[position].name = to.to_owned();
        let keys = self.primary_key.iter_mut().flat_map(|key| &mut key.columns);
        keys.filter(|key| *key == name).for_each(|key| *key = to.to_owned());
        Ok(())
    }

    fn position_of(&self, name: &str) -> Result<usize, SqlError> {
        self.columns.iter().position(|column| column.name == name).ok_or_else(|| self.unknown_column(name))
    }

    /// Returns the error for an unknown column, suggesting a similar name if there is one.
    pub fn unknown_column(&self, name: &str) -> SqlError {
        let suggestion = nearest(name, self.columns.iter().map(|column| column.name.as_str()));
        let suggestion =
            suggestion.map(|suggestion| format!(": did you mean `{suggestion}`?")).unwrap_or_default();
        SqlError::new(SqlErrorCode::UnknownColumn, format!("column `{name}` does not exist{suggestion}"))
    }

    fn position_for(&self, place: &ColumnPosition, default: usize) -> Result<usize, SqlError> {
        match place {
            ColumnPosition::Unsaid => Ok(default),
            ColumnPosition::First => Ok(0),
            ColumnPosition::After(name) => Ok(self.position_of(name)? + 1),
        }
    }

    fn check_unused(&self, name: &str, action: &str) -> Result<(), SqlError> {
        let user = if self.distribution.iter().flat_map(|by| &by.columns).any(|key| key == name) {
            "the distribution"
        } else if self.partition_keys.iter().any(|key| key == name) {
            "the partitioning"
        } else if self
            .watermark
            .as_ref()
            .is_some_and(|watermark| watermark.column == name || mentions(&watermark.expression, name))
        {
            "the watermark"
        } else if let Some(column) = self.computed_column_using(name) {
            return Err(column_in_use(name, action, &format!("the computed column `{column}`")));
        } else {
            return Ok(());
        };
        Err(column_in_use(name, action, user))
    }

    fn computed_column_using(&self, name: &str) -> Option<&str> {
        self.columns.iter().find_map(|column| match &column.kind {
            ColumnKind::Computed { expression } if mentions(expression, name) => Some(column.name.as_str()),
            _ => None,
        })
    }
}

/// Returns whether an expression has `column` as a name, other than that of a function, a nested field, a
/// type or a time unit.
fn mentions(expression: &str, column: &str) -> bool {
    let mut tokens =
        Tokenizer::new(&GenericDialect, &format!("(({expression}))")).tokenize().unwrap_or_default();
    tokens.retain(|token| !matches!(token, Token::Whitespace(_)));
    let is_one_of =
        |token: &Token, words: &[&str]| words.contains(&token.to_string().to_uppercase().as_str());
    tokens.windows(4).any(|around| {
        matches!(&around[2], Token::Word(word) if word.value == column)
            && !is_one_of(&around[0], &["INTERVAL", "EXTRACT", "TIMESTAMPADD", "TIMESTAMPDIFF"])
            && !is_one_of(&around[1], &[".", "AS", "TO"])
            && !matches!(around[3], Token::LParen | Token::SingleQuotedString(_))
    })
}

fn column_in_use(name: &str, action: &str, user: &str) -> SqlError {
    SqlError::new(SqlErrorCode::Invalid, format!("column `{name}` cannot be {action}: {user} needs it"))
}
