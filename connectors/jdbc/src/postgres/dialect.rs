//! Implements [`Dialect`] for PostgreSQL.

use std::sync::Arc;

use arrow::datatypes::DataType;
use thalweg_connector_core::error::Result;
use thalweg_plan::sql_type::SqlType;

use super::{client::Server, condition, types, url::JdbcUrl, write};
use crate::{
    dialect::{Dialect, Test},
    driver::{ConnectOptions, Driver},
    schema::{Column, Mapped, Table, TableName, Target},
};

/// Identifies one version of a row, with or without a primary key: its table or partition, its place there,
/// and the transaction that wrote it.
const ROW_ID: &str = "concat_ws('/', tableoid, ctid, xmin)";

/// The dialect of `jdbc:postgresql:`.
pub struct Postgres;

impl Dialect for Postgres {
    fn name(&self) -> &'static str {
        "PostgreSQL"
    }

    fn driver(&self, url: &str, options: ConnectOptions<'_>) -> Result<Arc<dyn Driver>> {
        let mut url: JdbcUrl = url.parse()?;
        url.user = options.user.map(str::to_owned).or(url.user);
        url.password = options.password.map(str::to_owned).or(url.password);
        Ok(Arc::new(Server { url, timeout: options.timeout, zone: options.zone }))
    }

    fn fold(&self, name: &str) -> String {
        name.to_lowercase()
    }

    fn find_current_database(&self) -> Option<&'static str> {
        Some("SELECT current_database()")
    }

    fn instead_of(&self, declared: &DataType) -> Option<&'static str> {
        let advice = if *declared == DataType::Int8 { "SMALLINT" } else { "STRING to read its text form" };
        types::wire_name(declared).is_err().then_some(advice)
    }

    fn can_read(&self, column: &Column, declared: &DataType) -> bool {
        column.inferred.as_ref().is_some_and(|inferred| types::can_read(declared, inferred))
    }

    fn column_type(&self, declared: &SqlType, _is_key: bool) -> Option<String> {
        types::created(declared)
    }

    fn alter_type(&self, column: &str, stored: &str) -> String {
        format!("ALTER {column} TYPE {stored}")
    }

    fn condition(&self, column: &Mapped, test: Test<'_>) -> Option<String> {
        condition::of(column, test)
    }

    fn batch_condition(&self, column: &Mapped, test: Test<'_>) -> Option<String> {
        condition::widened(column, test)
    }

    fn decides_padded_strings(&self) -> bool {
        true
    }

    fn trims_stored_spaces(&self, column: &Column) -> bool {
        matches!(column.definition.as_str(), "bpchar" | "bpchar[]")
    }

    fn shares_snapshots(&self) -> bool {
        true
    }

    fn always_sorts_streams(&self) -> bool {
        false
    }

    fn key_text(&self, key: &Column) -> Option<(String, Column)> {
        let name = self.quote(&key.name);
        let text = match key.type_name.as_str() {
            // Their texts depend on settings, and may lack digits.
            "float4" | "float8" | "money" => return None,
            // JSON has ISO 8601 under any `DateStyle`.
            "date" | "timestamp" | "timestamptz" => format!("(to_json({name}) #>> '{{}}')"),
            _ => name,
        };
        Some((text, column("text", DataType::Utf8View)))
    }

    fn key_operands(&self, key: &Column, text: &str) -> (String, String) {
        (self.quote(&key.name), format!("{}::{}", condition::string(text), types::qualified_type(key)))
    }

    fn create_staging(&self, table: &str, columns: &str) -> Vec<String> {
        vec![
            format!("CREATE TABLE {table} ({columns})"),
            format!("CREATE INDEX ON {table} (part)"),
            // Without an identity, a publication `FOR ALL TABLES` would forbid deleting rows.
            format!("ALTER TABLE {table} REPLICA IDENTITY FULL"),
        ]
    }

    fn has_unlogged_tables(&self) -> bool {
        true
    }

    fn find_logged_tables(&self) -> &'static str {
        "SELECT nspname, relname FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = relnamespace \
         WHERE relkind IN ('r', 'p') AND relpersistence = 'p' AND NOT relispartition AND nspname !~ '^pg_' \
         AND nspname <> 'information_schema' AND has_any_column_privilege(c.oid, 'SELECT') ORDER BY 1, 2"
    }

    fn part_type(&self) -> Column {
        column("int8", DataType::Int64)
    }

    fn find_staging(&self, prefix: &str) -> String {
        format!(
            "SELECT tablename FROM pg_catalog.pg_tables \
             WHERE schemaname = current_schema() AND strpos(tablename, '{prefix}') = 1"
        )
    }

    fn find_publications(&self, table: &str) -> Option<String> {
        Some(format!(
            "SELECT pubname FROM pg_catalog.pg_publication_tables \
             WHERE schemaname = current_schema() AND tablename = '{table}'"
        ))
    }

    fn upsert_staged(&self, target: &Target, rows: &str) -> String {
        write::upsert_from(target, rows)
    }

    fn delete_staged(&self, target: &Target, rows: &str) -> String {
        write::delete_from(target, rows)
    }

    /// `TRUNCATE` would block readers, and then look empty to those with an older snapshot.
    fn clear(&self, table: &str) -> Vec<String> {
        vec![self.lock(table), format!("DELETE FROM {table}")]
    }

    fn truncate(&self, table: &str) -> Vec<String> {
        vec![format!("TRUNCATE {table}")]
    }

    fn lock(&self, table: &str) -> String {
        format!("LOCK TABLE {table} IN SHARE ROW EXCLUSIVE MODE")
    }

    fn row_number_column(&self) -> Option<&'static str> {
        Some(", id bigserial")
    }

    fn find_references(&self, table: &Table, _name: &TableName, only_own: bool) -> String {
        // A delete also reaches partitions, inheriting tables and the tables of a view.
        // A partition's copy of its table's key is not local.
        format!(
            "WITH RECURSIVE reached (id, is_child) AS (
               SELECT {}::regclass::oid, false
               UNION SELECT e.* FROM reached, LATERAL (
                 SELECT inhrelid, true FROM pg_catalog.pg_inherits WHERE inhparent = id
                 UNION ALL SELECT refobjid, false FROM pg_catalog.pg_rewrite AS r, pg_catalog.pg_depend
                 WHERE ev_class = id AND ev_type = '1' AND classid = r.tableoid AND objid = r.oid
                   AND refclassid = 'pg_catalog.pg_class'::regclass) AS e
               WHERE NOT {only_own})
             SELECT nspname, relname, conname, f.attname, p.attname,
               (confdeltype IN ('c', 'n', 'd') AND current_setting('session_replication_role') <> 'replica')::int,
               (conrelid IN (SELECT id FROM reached))::int,
               (confupdtype IN ('n', 'd'))::int, (confdeltype IN ('n', 'd'))::int,
               (confupdtype IN ('n', 'd') AND conrelid IN (SELECT id FROM reached)
                  AND (row_to_json(p) ->> 'attgenerated' <> ''
                    OR confrelid IN (SELECT tgrelid FROM pg_catalog.pg_trigger WHERE NOT tgisinternal))
                OR confupdtype = 'c' AND EXISTS (
                  WITH RECURSIVE chain (id, columns, action) AS (
                    SELECT o.conrelid, o.conkey, o.confupdtype
                    UNION SELECT l.conrelid, l.conkey, l.confupdtype FROM chain, pg_catalog.pg_constraint AS l
                    WHERE action = 'c' AND l.confrelid = id AND l.confkey && columns)
                  SELECT FROM chain WHERE action IN ('n', 'd')))::int
             FROM pg_catalog.pg_constraint AS o, unnest(conkey, confkey) AS k (referring, referred),
               pg_catalog.pg_class AS c, pg_catalog.pg_namespace AS n,
               pg_catalog.pg_attribute AS f, pg_catalog.pg_attribute AS p
             WHERE confrelid IN (SELECT id FROM reached)
               AND (conislocal OR confrelid IN (SELECT id FROM reached WHERE NOT is_child))
               AND c.oid = conrelid AND n.oid = relnamespace
               AND (conislocal OR conrelid NOT IN (SELECT inhrelid FROM pg_catalog.pg_inherits))
               AND f.attrelid = conrelid AND f.attnum = referring
               AND p.attrelid = confrelid AND p.attnum = referred
             ORDER BY 1, 2, 3",
            condition::string(&table.sql)
        )
    }

    fn find_whether_view_is_checked(&self, name: &TableName) -> Option<String> {
        // The keys that refer to a foreign table are on another server.
        Some(format!(
            "SELECT 1 FROM pg_catalog.pg_class WHERE oid = {}::regclass AND relkind <> 'f'",
            condition::string(&self.quote_table(name))
        ))
    }

    fn find_unique_columns(&self, table: &Table) -> Option<String> {
        Some(format!(
            "SELECT attname, (indisprimary AND NOT indimmediate)::int
             FROM pg_catalog.pg_index LEFT JOIN pg_catalog.pg_attribute
               ON attrelid = indrelid AND attnum = ANY(indkey) AND indexprs IS NULL AND indpred IS NULL
             WHERE indrelid = {}::regclass AND (indisunique OR indisexclusion)",
            condition::string(&table.sql)
        ))
    }

    fn find_row_security(&self, table: &Table) -> Option<String> {
        Some(format!(
            "SELECT CASE WHEN commands && '{{r,*}}' AND has_table_privilege(c.oid, 'SELECT') THEN 'visible'
               WHEN NOT commands && '{{d,*}}' AND pg_relation_size(c.oid) > 0 THEN 'hidden' END
             FROM pg_catalog.pg_class AS c, LATERAL (SELECT ARRAY(
               SELECT polcmd::text FROM pg_catalog.pg_policy, unnest(polroles) AS r WHERE polrelid = c.oid
                 AND CASE r WHEN 0 THEN true ELSE pg_has_role(r, 'USAGE') END) AS commands) AS p
             WHERE c.oid = {}::regclass AND row_security_active(c.oid)",
            condition::string(&table.sql)
        ))
    }

    fn find_databases(&self) -> Option<&'static str> {
        Some(
            "SELECT datname FROM pg_catalog.pg_database \
             WHERE datallowconn AND NOT datistemplate AND has_database_privilege(oid, 'CONNECT')",
        )
    }

    fn row_id(&self, _table: &Table) -> Result<(String, Column)> {
        Ok((ROW_ID.to_owned(), column("text", DataType::Utf8View)))
    }

    fn mutate_staged(&self, table: &Table, assigned: &[Mapped], rows: &str) -> Result<String> {
        // Taking the id apart lets PostgreSQL fetch rows by their place.
        let rows = format!(
            "({rows}) AS r WHERE t.tableoid = split_part(r.c0, '/', 1)::oid \
             AND t.ctid = split_part(r.c0, '/', 2)::tid AND t.xmin::text = split_part(r.c0, '/', 3)"
        );
        let set: Vec<_> =
            (1..).zip(assigned).map(|(number, mapped)| format!("{} = r.c{number}", mapped.sql)).collect();
        Ok(match set.is_empty() {
            true => format!("DELETE FROM {} AS t USING {rows}", table.sql),
            false => format!("UPDATE {} AS t SET {} FROM {rows}", table.sql, set.join(", ")),
        })
    }
}

fn column(type_name: &str, inferred: DataType) -> Column {
    let (definition, type_name) = (type_name.to_owned(), type_name.to_owned());
    Column { type_name, definition, inferred: Some(inferred), ..Column::default() }
}
