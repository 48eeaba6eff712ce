//! Deletes the old rows of an overwrite or a `TRUNCATE TABLE` within its commit. It fails instead of changing
//! another table, or leaving old rows.

use futures::future::BoxFuture;
use thalweg_connector_core::guarantees::LossPolicy;

use super::{
    constraints::{Constraints, ForeignKey},
    reset_keys::{self, SelfReference},
    staging::Staged,
};
use crate::{
    driver::{Connection, DriverError, DriverResult, ErrorKind},
    relation::{Relation, table_name},
    schema::{Target, names},
};

type Row = Vec<Option<String>>;

pub struct Overwrite<'a> {
    connection: &'a dyn Connection,
    relation: &'a Relation,
    loss: &'a LossPolicy,
    pub constraints: Constraints,
}

impl<'a> Overwrite<'a> {
    pub async fn new(
        connection: &'a dyn Connection,
        relation: &'a Relation,
        loss: &'a LossPolicy,
    ) -> DriverResult<Self> {
        let constraints = Constraints::find(connection, relation, false).await?;
        Ok(Self { connection, relation, loss, constraints })
    }

    /// Returns `target` with the key to merge by, if deleting and inserting a row differs from updating it.
    pub async fn merge_target(&self, target: &Target) -> DriverResult<Option<Target>> {
        let table = &self.relation.table;
        let is_referred_to = self.constraints.references.iter().any(|reference| !reference.is_from_itself);
        let mut target = target.clone();
        if target.key.is_empty() {
            let position = |name: &String| target.columns.iter().position(|it| it.column.name == *name);
            target.key = table.primary_key.iter().map(position).collect::<Option<_>>().unwrap_or_default();
        }
        let differs = is_referred_to || target.columns.len() < table.columns.len();
        if target.key.is_empty() || !differs || self.constraints.has_deferrable_key {
            return Ok(None);
        }
        // A row with NULL in its key cannot be deleted by that key.
        let has_null = Vec::from_iter(
            target
                .key_columns()
                .filter(|key| key.column.is_nullable)
                .map(|key| format!("{} IS NULL", key.sql)),
        )
        .join(" OR ");
        let can_merge = has_null.is_empty()
            || self.count_if_allowed(&format!("{} WHERE {has_null}", table.sql)).await? == Some(0);
        Ok(can_merge.then_some(target))
    }

    /// Deletes the rows whose keys are not staged.
    pub async fn delete_others(&self, target: &Target, staged: &[&Staged]) -> DriverResult<()> {
        let dialect = self.relation.dialect;
        let table = &target.table;
        let key = names(target.key_columns());
        let removed = removed_keys(target, staged);
        for reference in &self.constraints.references {
            if !reference.cascades || self.relation.table.is_view {
                continue;
            }
            let referring =
                Vec::from_iter(reference.columns.iter().map(|(name, _)| dialect.quote(name))).join(", ");
            let referred =
                Vec::from_iter(reference.columns.iter().map(|(_, name)| dialect.quote(name))).join(", ");
            let mut condition =
                format!("({referring}) IN (SELECT {referred} FROM {table} WHERE ({key}) IN ({removed}))");
            if reference.is_from_itself {
                condition = format!("{condition} AND ({key}) NOT IN ({removed})");
            }
            let rows = self.count_if_allowed(&format!("{} WHERE {condition}", reference.table)).await?;
            self.refuse_referring_rows(reference, rows)?;
        }
        self.delete(vec![dialect.delete_staged(target, &removed)]).await?;
        self.refuse_rows_left(&format!("({removed}) r")).await
    }

    /// Runs `update`, and fails if `ON UPDATE SET NULL` or `SET DEFAULT` has changed another table or a written
    /// value. MariaDB hides the rule from some users, so there rows are counted before and after.
    pub async fn update(
        &self,
        target: &Target,
        staged: &[&Staged],
        update: BoxFuture<'_, DriverResult<()>>,
    ) -> DriverResult<()> {
        let mut counts = Vec::new();
        let mut checksums = Vec::new();
        let mut wrong_rows = Vec::new();
        for reference in &self.constraints.references {
            let is_to_key = reference
                .columns
                .iter()
                .all(|(_, name)| target.key_columns().any(|key| key.column.name == *name));
            if reference.resets_indirectly && !is_to_key {
                self.loss.possible(format!(
                    "table {} refers to values that may change, and a foreign key may then be set to NULL or its \
                     default through a cascade, a trigger or a generated column; check those rows",
                    reference.table
                ));
            }
            match (reference.is_from_itself, reference.resets_on_update) {
                _ if is_to_key => {}
                (false, false) => counts.push((reference, self.count_set_and_reset(reference).await?)),
                (false, true) => checksums.push((reference, self.checksum(reference).await?)),
                (true, true) if !self.relation.table.is_view => {
                    let rows = self.check_self_reference(reference, target, staged).await?;
                    wrong_rows.extend(rows.map(|rows| (reference, rows)));
                }
                (true, _) => {}
            }
        }
        update.await?;
        for (reference, before) in counts {
            match before.zip(self.count_set_and_reset(reference).await?) {
                // Another client's insert or delete moves only one of the counts.
                Some(((set, reset), (set_after, reset_after))) if set_after < set && reset_after > reset => {
                    self.found_reset(reference)?;
                }
                Some(_) => {}
                None => self.refuse_referring_rows(reference, None)?,
            }
        }
        for (reference, rows) in wrong_rows {
            match self.count_if_allowed(&rows).await? {
                Some(1..) => self.found_reset(reference)?,
                rows => self.refuse_referring_rows(reference, rows)?,
            }
        }
        self.refuse_resets(checksums).await
    }

    /// Returns the rows that must not exist after the update. A reset of a foreign key that is not written only
    /// gets a warning, because deleting and inserting the rows instead would reset it in all of them.
    async fn check_self_reference(
        &self,
        reference: &ForeignKey,
        target: &Target,
        staged: &[&Staged],
    ) -> DriverResult<Option<String>> {
        let Some(rows) = SelfReference::new(self.relation.dialect, reference, target, staged) else {
            return Ok(None);
        };
        if self.count_if_allowed(&rows.changed_values).await? == Some(0) {
            return Ok(None);
        }
        if rows.wrong_rows.is_none() && self.count_if_allowed(&rows.referring_rows).await? != Some(0) {
            self.loss.possible(
                "its foreign key to itself is set to NULL or its default where the referred value changes; write \
                 the columns of that key too",
            );
        }
        Ok(rows.wrong_rows)
    }

    async fn checksum(&self, reference: &ForeignKey) -> DriverResult<Option<Row>> {
        self.row_if_allowed(&reset_keys::checksum(self.relation.dialect, reference)).await
    }

    /// Fails if this transaction has changed a foreign key since its checksum was taken.
    async fn refuse_resets(&self, checksums: Vec<(&ForeignKey, Option<Row>)>) -> DriverResult<()> {
        for (reference, before) in checksums {
            let after = self.checksum(reference).await?;
            let (Some([sum, updates]), Some([sum_after, updates_after])) =
                (before.as_deref(), after.as_deref())
            else {
                self.refuse_referring_rows(reference, None)?;
                continue;
            };
            // The checksum of an empty table is NULL.
            let has_changed = sum.is_some() && sum_after.is_some() && sum != sum_after;
            if has_changed && (updates.is_none() || updates != updates_after) {
                self.found_reset(reference)?;
            }
        }
        Ok(())
    }

    fn found_reset(&self, reference: &ForeignKey) -> DriverResult<()> {
        self.found(&format!(
            "table {} refers to values that would change, and its foreign key would be set to NULL or its \
             default; change those rows first",
            reference.table
        ))
    }

    /// Warns if the table is a view behind which foreign keys cannot be found.
    pub async fn warn_of_unchecked_view(&self) -> DriverResult<()> {
        if !self.relation.table.is_view {
            return Ok(());
        }
        let dialect = self.relation.dialect;
        let name = table_name(dialect, &self.relation.written).0;
        let answer = match dialect.find_whether_view_is_checked(&name) {
            Some(query) => self.connection.query(&query).await?.concat().pop().flatten(),
            None => None,
        };
        let resets_itself =
            |key: &ForeignKey| key.is_from_itself && (key.resets_on_update || key.resets_on_delete);
        if answer.as_deref() != Some("1") || self.constraints.references.iter().any(resets_itself) {
            self.loss.possible(
                "the foreign keys behind this view or foreign table cannot be checked, and may delete or change \
                 other rows; overwrite the table behind it to have that checked",
            );
        }
        Ok(())
    }

    /// Fails if rows were merged although the declared table has no key, so that they were to be inserted.
    pub async fn refuse_merged_rows(&self, staged: &[&Staged]) -> DriverResult<()> {
        if self.count(&self.relation.table.sql).await? < staged.iter().map(|staged| staged.rows).sum::<u64>()
        {
            return Err(refusal("the query gives a duplicate key; make its rows unique in the primary key"));
        }
        Ok(())
    }

    /// Fails if the merge left an old row beside its new one. No unique index covers the tables that inherit
    /// from this one, and a view's table may have none.
    pub async fn refuse_duplicate_keys(&self, target: &Target) -> DriverResult<()> {
        let table = &self.relation.table;
        let key = names(target.key_columns());
        let duplicates = format!("(SELECT {key} FROM {} GROUP BY {key} HAVING COUNT(*) > 1) d", table.sql);
        if (table.has_children || table.is_view) && self.count(&duplicates).await? > 0 {
            return Err(refusal(
                "the rows cannot be updated in place, because no unique index covers them all",
            ));
        }
        Ok(())
    }

    pub async fn delete_all(&self) -> DriverResult<()> {
        let table = &self.relation.table.sql;
        if !self.relation.table.is_view {
            self.refuse_cascade().await?;
        }
        self.delete(self.relation.dialect.clear(table)).await?;
        self.refuse_rows_left(table).await
    }

    /// A view may hide rows and rename columns, so its cascades are found by counting before and after.
    async fn delete(&self, statements: Vec<String>) -> DriverResult<()> {
        let mut counts = Vec::new();
        let mut checksums = Vec::new();
        for reference in &self.constraints.references {
            if self.relation.table.is_view && reference.cascades && !reference.is_from_itself {
                counts.push((reference, self.count_referring_rows(reference).await?));
                if reference.resets_on_delete {
                    checksums.push((reference, self.checksum(reference).await?));
                }
            }
        }
        for statement in statements {
            self.connection.execute(&statement).await?;
        }
        for (reference, before) in counts {
            let after = self.count_referring_rows(reference).await?;
            let changed = before.zip(after).map(|(before, after)| before.saturating_sub(after));
            self.refuse_referring_rows(reference, changed)?;
        }
        self.refuse_resets(checksums).await
    }

    /// Fails if deleting all rows would change another table.
    pub async fn refuse_cascade(&self) -> DriverResult<()> {
        for reference in &self.constraints.references {
            if !reference.cascades || reference.is_from_itself {
                continue;
            }
            self.refuse_referring_rows(reference, self.count_referring_rows(reference).await?)?;
        }
        Ok(())
    }

    /// Reports that rows are to be deleted and inserted again, if that resets columns which `target` lacks.
    /// An overwrite only warns, because it was asked to replace the rows.
    pub async fn report_reset(&self, target: &Target, is_overwrite: bool) -> DriverResult<()> {
        for column in &self.relation.table.columns {
            if target.columns.iter().any(|written| written.column.name == column.name) {
                continue;
            }
            let name = self.relation.dialect.quote(&column.name);
            let values = self.count_if_allowed(&format!("{} WHERE {name} IS NOT NULL", target.table)).await?;
            let what = format!(
                "the rows cannot be updated in place, and deleting and inserting them resets column {name}; write \
                 that column too"
            );
            match values {
                Some(0) => {}
                Some(_) if !is_overwrite => self.found(&what)?,
                _ => self.loss.possible(what),
            }
        }
        Ok(())
    }

    async fn count_referring_rows(&self, reference: &ForeignKey) -> DriverResult<Option<u64>> {
        let is_set =
            |(name, _): &(String, String)| format!("{} IS NOT NULL", self.relation.dialect.quote(name));
        let condition = Vec::from_iter(reference.columns.iter().map(is_set)).join(" AND ");
        self.count_if_allowed(&format!("{} WHERE {condition}", reference.table)).await
    }

    /// Counts the rows whose foreign key is set, and those in which it is NULL.
    async fn count_set_and_reset(&self, reference: &ForeignKey) -> DriverResult<Option<(u64, u64)>> {
        let is_null = |(name, _): &(String, String)| format!("{} IS NULL", self.relation.dialect.quote(name));
        let is_reset = Vec::from_iter(reference.columns.iter().map(is_null)).join(" OR ");
        let reset = self.count_if_allowed(&format!("{} WHERE {is_reset}", reference.table)).await?;
        let set = self.count_if_allowed(&format!("{} WHERE NOT ({is_reset})", reference.table)).await?;
        Ok(set.zip(reset))
    }

    fn refuse_referring_rows(&self, reference: &ForeignKey, rows: Option<u64>) -> DriverResult<()> {
        let table = &reference.table;
        match rows {
            Some(0) => {}
            Some(rows) => self.found(&format!(
                "table {table} refers by a foreign key to rows that would be deleted, in {rows} of its rows; delete \
                 or change those first"
            ))?,
            None => self.loss.possible(format!(
                "a foreign key may delete or change rows of table {table}; grant SELECT on it to have that checked"
            )),
        }
        Ok(())
    }

    fn found(&self, what: &str) -> DriverResult<()> {
        self.loss.found(what).map_err(|error| refusal(&error.to_string()))
    }

    async fn count_if_allowed(&self, rows: &str) -> DriverResult<Option<u64>> {
        Ok(self.row_if_allowed(&format!("SELECT COUNT(*) FROM {rows}")).await?.as_deref().map(parse_count))
    }

    /// Returns `None` if the user may not read the rows. A check must not need a privilege that the write does not.
    async fn row_if_allowed(&self, query: &str) -> DriverResult<Option<Row>> {
        self.connection.execute("SAVEPOINT thalweg_check").await?;
        match self.connection.query(query).await {
            Err(error) if matches!(error.kind, ErrorKind::Denied | ErrorKind::NoTable) => {
                self.connection.execute("ROLLBACK TO SAVEPOINT thalweg_check").await.map(|_| None)
            }
            rows => Ok(Some(rows?.concat())),
        }
    }

    /// Row security makes a `DELETE` skip rows without an error. `rows` are those that it was meant for.
    async fn refuse_rows_left(&self, rows: &str) -> DriverResult<()> {
        let Some(query) = self.relation.dialect.find_row_security(&self.relation.table) else {
            return Ok(());
        };
        let found = self.connection.query(&query).await?.concat().pop().flatten();
        let are_left = match found.as_deref() {
            Some("visible") => self.count(rows).await? > 0,
            other => other.is_some(),
        };
        if are_left {
            return Err(refusal(
                "row security keeps this user from deleting the old rows; add a policy FOR DELETE, or use INSERT INTO",
            ));
        }
        Ok(())
    }

    async fn count(&self, rows: &str) -> DriverResult<u64> {
        let found = self.connection.query(&format!("SELECT COUNT(*) FROM {rows}")).await?.concat();
        Ok(parse_count(&found))
    }
}

/// Returns the query for the table's keys that are not staged, as `c0`, `c1` and so on. It has no join, which
/// could become a nested loop over staging tables without statistics.
fn removed_keys(target: &Target, staged: &[&Staged]) -> String {
    let old = target.key_columns().enumerate().map(|(number, key)| format!("{} AS c{number}", key.sql));
    let mut keys =
        vec![format!("SELECT {}, 0 AS is_new FROM {}", Vec::from_iter(old).join(", "), target.table)];
    let new = Staged::key(target);
    keys.extend(
        staged.iter().flat_map(|staged| staged.ranges()).map(|range| format!("SELECT {new}, 1 {range}")),
    );
    let key = Vec::from_iter((0..target.key.len()).map(|number| format!("c{number}"))).join(", ");
    format!("SELECT {key} FROM ({}) k GROUP BY {key} HAVING MAX(is_new) = 0", keys.join(" UNION ALL "))
}

fn parse_count(row: &[Option<String>]) -> u64 {
    row.iter().flatten().filter_map(|count| count.parse::<u64>().ok()).sum()
}

fn refusal(message: &str) -> DriverError {
    DriverError::new(ErrorKind::Permanent, message)
}
