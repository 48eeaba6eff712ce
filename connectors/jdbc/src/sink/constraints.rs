//! The constraints of a table that decide how it may be changed: its unique indexes, and the foreign keys
//! that refer to it.

use thalweg_database::write_order::WriteOrder;

use crate::{
    driver::{Connection, DriverResult},
    relation::{Relation, table_name},
    schema::{TableName, Target},
};

/// A foreign key that refers to the table.
pub struct ForeignKey {
    /// The quoted name of the referring table.
    pub table: String,
    /// Each referring column, with the column that it refers to.
    pub columns: Vec<(String, String)>,
    /// Whether a delete changes the referring rows instead of failing.
    pub cascades: bool,
    pub is_from_itself: bool,
    /// Whether it has `ON UPDATE SET NULL` or `SET DEFAULT`. Only known of PostgreSQL.
    pub resets_on_update: bool,
    /// The same for `ON DELETE`.
    pub resets_on_delete: bool,
}

#[derive(Default)]
pub struct Constraints {
    pub references: Vec<ForeignKey>,
    /// PostgreSQL cannot upsert by such a key.
    pub has_deferrable_key: bool,
    /// The columns of all unique indexes. The name is empty if an index has an expression or a condition.
    unique_columns: Vec<String>,
}

impl Constraints {
    /// `only_own` allows leaving out the foreign keys of other tables, which can take long to find.
    pub async fn find(
        connection: &dyn Connection,
        relation: &Relation,
        only_own: bool,
    ) -> DriverResult<Self> {
        let dialect = relation.dialect;
        let unique_columns = relation.table.unique_keys.as_deref().unwrap_or_default().concat();
        let mut found = Self { unique_columns, ..Self::default() };
        if let Some(query) = dialect.find_unique_columns(&relation.table) {
            for row in connection.query(&query).await? {
                found.unique_columns.push(cell(&row, 0));
                found.has_deferrable_key |= cell(&row, 1) == "1";
            }
        }
        let name = table_name(dialect, &relation.written).0;
        let rows = connection.query(&dialect.find_references(&relation.table, &name, only_own)).await?;
        for key in rows.chunk_by(|one, next| one.get(..3) == next.get(..3)) {
            found.references.push(ForeignKey {
                table: dialect
                    .quote_table(&TableName { schema: Some(cell(&key[0], 0)), name: cell(&key[0], 1) }),
                columns: key.iter().map(|row| (cell(row, 3), cell(row, 4))).collect(),
                cascades: cell(&key[0], 5) == "1",
                is_from_itself: cell(&key[0], 6) == "1",
                resets_on_update: cell(&key[0], 7) == "1",
                resets_on_delete: cell(&key[0], 8) == "1",
            });
        }
        Ok(found)
    }

    /// True if PostgreSQL refuses every upsert, even into an empty table.
    pub fn forbid_upserts(&self, target: &Target) -> bool {
        self.has_deferrable_key || target.value_columns().any(|(_, mapped)| mapped.column.is_always_identity)
    }

    pub fn is_self_referencing(&self) -> bool {
        self.references.iter().any(|reference| reference.is_from_itself)
    }

    /// Returns `None` if no known constraint depends on the order of different keys' changes.
    pub fn write_order(&self, target: &Target) -> Option<WriteOrder> {
        let own = self.references.iter().filter(|reference| reference.is_from_itself);
        let referring = own.flat_map(|reference| &reference.columns).map(|(column, _)| column);
        let names: Vec<&String> = self.unique_columns.iter().chain(referring).collect();
        let is_constrained =
            |column: &str| names.iter().any(|name| name.is_empty() || name.as_str() == column);
        let columns = target.value_columns().filter(|(_, mapped)| is_constrained(&mapped.column.name));
        let columns: Vec<usize> = columns.map(|(position, _)| position).collect();
        let is_self_referencing = self.is_self_referencing();
        (is_self_referencing || !columns.is_empty()).then(|| WriteOrder {
            columns: Some(columns),
            is_self_referencing,
            ..WriteOrder::default()
        })
    }
}

fn cell(row: &[Option<String>], position: usize) -> String {
    row.get(position).cloned().flatten().unwrap_or_default()
}
