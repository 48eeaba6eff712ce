//! Applies the column changes of `ALTER TABLE ADD | MODIFY | DROP | RENAME` to a table definition.

use thalweg_graph::{SqlError, sql_error::SqlErrorCode, table::nearest};

use super::{ColumnKind, Table, TableColumn};

/// The position of an added or modified column.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum ColumnPlace {
    /// No position was specified. A new column goes last, and a modified column stays where it is.
    #[default]
    Unsaid,
    First,
    After(String),
}

impl Table {
    /// Adds a column at `place`. Fails if the table already has a column with that name.
    pub fn add_column(&mut self, column: TableColumn, place: &ColumnPlace) -> Result<(), SqlError> {
        if self.column(&column.name).is_some() {
            let message = format!("column `{}` exists already", column.name);
            return Err(SqlError::new(SqlErrorCode::AlreadyExists, message));
        }
        let position = self.position_for(place, self.columns.len())?;
        self.columns.insert(position, column);
        Ok(())
    }

    /// Replaces the definition of the column with the same name, and moves it if `place` specifies a
    /// position.
    pub fn modify_column(&mut self, column: TableColumn, place: &ColumnPlace) -> Result<(), SqlError> {
        let old = self.position_of(&column.name)?;
        self.columns.remove(old);
        let position = self.position_for(place, old)?;
        self.columns.insert(position, column);
        Ok(())
    }

    /// Removes a column. Fails if the primary key, the partitioning, the watermark or a computed column uses
    /// it.
    pub fn drop_column(&mut self, name: &str) -> Result<(), SqlError> {
        let position = self.position_of(name)?;
        self.check_unused(name, "dropped")?;
        self.columns.remove(position);
        Ok(())
    }

    /// Renames a column. Fails if the new name is taken, or if the column is in use (see `drop_column`).
    pub fn rename_column(&mut self, name: &str, to: &str) -> Result<(), SqlError> {
        let position = self.position_of(name)?;
        if self.column(to).is_some() {
            return Err(SqlError::new(SqlErrorCode::AlreadyExists, format!("column `{to}` exists already")));
        }
        self.check_unused(name, "renamed")?;
        self.columns[position].name = to.to_owned();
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

    fn position_for(&self, place: &ColumnPlace, default: usize) -> Result<usize, SqlError> {
        match place {
            ColumnPlace::Unsaid => Ok(default),
            ColumnPlace::First => Ok(0),
            ColumnPlace::After(name) => Ok(self.position_of(name)? + 1),
        }
    }

    fn check_unused(&self, name: &str, action: &str) -> Result<(), SqlError> {
        let user = if self.in_primary_key(name) {
            "the primary key"
        } else if self.partition_keys.iter().any(|key| key == name) {
            "the partitioning"
        } else if self.watermark.as_ref().is_some_and(|watermark| watermark.column == name) {
            "the watermark"
        } else if let Some(column) = self.computed_column_using(name) {
            return Err(column_in_use(name, action, &format!("the computed column `{column}`")));
        } else {
            return Ok(());
        };
        Err(column_in_use(name, action, user))
    }

    /// Returns the first computed column whose expression contains `name` as a whole word. The expression is
    /// not parsed, so a word inside a string literal also matches.
    fn computed_column_using(&self, name: &str) -> Option<&str> {
        let mentions = |text: &str| {
            text.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '$').any(|word| word == name)
        };
        self.columns.iter().find_map(|column| match &column.kind {
            ColumnKind::Computed { expression } if mentions(expression) => Some(column.name.as_str()),
            _ => None,
        })
    }
}

fn column_in_use(name: &str, action: &str, user: &str) -> SqlError {
    SqlError::new(SqlErrorCode::Invalid, format!("column `{name}` cannot be {action}: {user} needs it"))
}
