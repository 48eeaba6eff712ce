//! Finds the changes of a table that the log has no rows for, by comparing two looks at the catalog.

use std::str::FromStr;

use thalweg_plan::sql_type::SqlType;
use tokio_postgres::types::Type;

use super::{client::Session, condition::string, slot::PUBLISHES_ALL, types::inferred};
use crate::driver::{
    DriverResult, Select,
    change_log::{
        ColumnDefinition, PgAttribute, PgPublication, ROW_COUNT, TRUNCATED, TableDefinition, converted,
    },
};

const REPLACED: &str = "was dropped, renamed or replaced, as in an online schema change, and its latest changes \
                        cannot be read: start the job without state";
const UNPUBLISHED: &str = "may have changes that were not published, because `ALTER PUBLICATION` has dropped or \
                           filtered it, or set options: start the job without state";
const ATTACHED: &str = "has a partition that was attached with rows, which the log lacks: start the job without \
                        state, and ask the table's owner to fill a partition after attaching it";
const RENAMED_LABEL: &str = "has an enum with a renamed value, and the log does not have the rows that this changes: \
                             start the job without state";

/// The name of each column of an enum, also in an array or a domain, and a line with the id and text of each label.
const LABELS: &str = "
    SELECT attname, string_agg(e.oid::text || ' ' || enumlabel, chr(10) ORDER BY e.oid)
    FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type AS t ON t.oid = atttypid
      JOIN pg_catalog.pg_enum AS e ON enumtypid IN (t.oid, typelem, typbasetype)
    WHERE attrelid = $1 GROUP BY attname ORDER BY attname";

/// The id and the file of a table, and then those of its partitions.
const TREE: &str = "
    WITH RECURSIVE tree (id, depth) AS (
      SELECT to_regclass($1)::oid, 0
      UNION ALL SELECT inhrelid, depth + 1 FROM pg_catalog.pg_inherits JOIN tree ON inhparent = id)
    SELECT id, relfilenode FROM tree JOIN pg_catalog.pg_class ON oid = id ORDER BY depth, id";

/// The fields of [`PgPublication`], if the publication `$1` has the table with the id `$2`. Only `pg_depend` has
/// the entries for tables and for schemas in all versions. Looking a listed table up by name would need the right
/// to use its schema.
const PUBLICATION: &str = "
    SELECT p.xmin, pubowner, (
      SELECT min(objid) FROM pg_catalog.pg_depend AS a JOIN pg_catalog.pg_depend AS b USING (classid, objid)
      WHERE a.refclassid = p.tableoid AND a.refobjid = p.oid
        AND (b.refclassid, b.refobjid) IN ((c.tableoid, c.oid), (n.tableoid, n.oid)))
    FROM pg_catalog.pg_publication AS p JOIN pg_catalog.pg_publication_tables USING (pubname),
      pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = relnamespace
    WHERE c.oid = $2 AND pubname = $1 AND schemaname = nspname AND tablename = relname";

pub async fn publication(session: &Session, name: &str, table: u32) -> DriverResult<Option<PgPublication>> {
    let sql = PUBLICATION.replace("$2", &table.to_string()).replace("$1", &string(name));
    let sql = format!("{sql} AND {PUBLISHES_ALL}");
    let of_row = |row: &Vec<Option<String>>| PgPublication {
        xmin: parsed(row, 0),
        owner: parsed(row, 1),
        entry: parsed(row, 2),
    };
    Ok(session.rows(&sql).await?.first().map(of_row))
}

/// Returns what the table that has this name looks like now.
pub async fn definition(session: &Session, table: &str, published_in: &str) -> DriverResult<TableDefinition> {
    let tree = session.rows(&TREE.replace("$1", &string(table))).await?;
    let oid = tree.first().map_or(0, |row| parsed(row, 0));
    let sql = format!(
        "SELECT attname, attnum, atttypid, atttypmod, xmin, to_json(a) ->> 'atthasmissing' \
         FROM pg_catalog.pg_attribute AS a WHERE attrelid = {oid} AND attnum > 0 AND NOT attisdropped ORDER BY attnum"
    );
    let attribute = |row: Vec<Option<String>>| PgAttribute {
        name: row.first().cloned().flatten().unwrap_or_default(),
        number: parsed(&row, 1),
        type_id: parsed(&row, 2),
        modifier: parsed(&row, 3),
        xmin: parsed(&row, 4),
        has_missing: parsed(&row, 5),
    };
    let with_labels = |row: Vec<Option<String>>| {
        let mut texts = row.into_iter().map(Option::unwrap_or_default);
        let name = texts.next().unwrap_or_default();
        ColumnDefinition { name, type_name: texts.next().unwrap_or_default(), ..ColumnDefinition::default() }
    };
    let enums = session.rows(&LABELS.replace("$1", &oid.to_string())).await?;
    Ok(TableDefinition {
        oid,
        columns: enums.into_iter().map(with_labels).collect(),
        partitions: tree.iter().skip(1).map(|row| parsed(row, 0)).collect(),
        attributes: session.rows(&sql).await?.into_iter().map(attribute).collect(),
        files: tree.iter().map(|row| (parsed(row, 0), parsed(row, 1))).collect(),
        publication: publication(session, published_in, oid).await?,
        ..TableDefinition::default()
    })
}

fn parsed<T: FromStr + Default>(row: &[Option<String>], position: usize) -> T {
    row.get(position).and_then(|text| text.as_ref()?.parse().ok()).unwrap_or_default()
}

/// Says what has happened to a table between two looks at the catalog, if the log lacks rows for it.
pub async fn loss(
    session: &Session,
    select: &Select,
    known: &TableDefinition,
    current: &TableDefinition,
) -> DriverResult<Option<String>> {
    if known.oid != current.oid {
        return Ok(Some(REPLACED.to_owned()));
    }
    let is_published = current.publication.as_ref().is_some_and(|new| {
        let is_same =
            |old: &PgPublication| old.entry == new.entry && (old.xmin == new.xmin || old.owner != new.owner);
        known.publication.as_ref().is_none_or(is_same)
    });
    if !is_published {
        return Ok(Some(UNPUBLISHED.to_owned()));
    }
    if known.partitions.iter().any(|id| !current.partitions.contains(id)) {
        return Ok(Some(TRUNCATED.to_owned()));
    }
    for partition in current.partitions.iter().filter(|id| !known.partitions.contains(id)) {
        if had_rows(session, &select.table.sql, *partition).await? {
            return Ok(Some(ATTACHED.to_owned()));
        }
    }
    Ok(changed_values(select, known, current))
}

/// Returns whether a partition has a row that is older than its place in the table.
async fn had_rows(session: &Session, table: &str, partition: u32) -> DriverResult<bool> {
    // A table's row type is as old as the table.
    let sql = format!(
        "SELECT i.xmin, i.cmin, i.xmin = t.xmin, COALESCE(pg_get_partition_constraintdef(inhrelid), 'true') \
         FROM pg_catalog.pg_inherits AS i JOIN pg_catalog.pg_type AS t ON typrelid = inhrelid \
         WHERE inhrelid = {partition}"
    );
    let row = session.rows(&sql).await?.concat();
    let [Some(transaction), Some(command), Some(is_new), Some(bounds)] = &row[..] else { return Ok(false) };
    let is_older =
        if is_new == "t" { "false".to_owned() } else { format!("age(xmin) > age('{transaction}'::xid)") };
    // The user may have the right to read only the table, and not its partition.
    let sql = format!(
        "SELECT 1 FROM {table} WHERE ({bounds}) AND ({is_older} OR xmin = '{transaction}'::xid \
         AND cmin::text::int8 < {command}) LIMIT 1"
    );
    Ok(session.text(&sql).await?.is_some())
}

fn changed_values(select: &Select, known: &TableDefinition, current: &TableDefinition) -> Option<String> {
    let is_rewritten = is_rewritten(known, current);
    let has_other_cause = current
        .attributes
        .iter()
        .any(|new| find(known, &new.name).is_none_or(|old| !has_same_type(old, new)));
    let sql_type =
        |of: &PgAttribute| inferred(&Type::from_oid(of.type_id).unwrap_or(Type::TEXT), of.modifier);
    read_columns(select, known, current).find_map(|(old, new)| {
        let is_converted = match (sql_type(old), sql_type(new)) {
            _ if old.number != new.number => {
                let name = &new.name;
                return Some(format!(
                    "has another column under the name `{name}`: start the job without state"
                ));
            }
            _ if has_same_type(old, new)
                && labels(known, old).any(|it| labels(current, new).all(|now| now != it)) =>
            {
                return Some(RENAMED_LABEL.to_owned());
            }
            // Only `USING` makes the server rewrite a column for its own type.
            _ if has_same_type(old, new) => {
                is_rewritten
                    && old.xmin != new.xmin
                    && !has_other_cause
                    && !(old.has_missing && is_number_or_string(new))
            }
            (from, to) if from == to => is_rewritten && !is_longer(old, new),
            // The log has the text of a `real`, which stands for another `double precision`.
            (from, to) => from == SqlType::Float || !to.holds(&from),
        };
        is_converted.then(|| converted(&new.name))
    })
}

/// Returns the columns that were altered while the table was rewritten, with or without a `USING`.
pub fn rewritten_columns(select: &Select, known: &TableDefinition, current: &TableDefinition) -> Vec<String> {
    if known.oid != current.oid {
        return Vec::new();
    }
    let altered = read_columns(select, known, current).filter(|(old, new)| {
        is_rewritten(known, current)
            && old.xmin != new.xmin
            && !(old.has_missing && has_same_type(old, new) && !is_number_or_string(new))
    });
    // The `TRUNCATE` of a partition is not published, and looks like its `VACUUM FULL`. Its first file has its id.
    let has_new_file = |id: &u32| current.files.get(id) != Some(known.files.get(id).unwrap_or(id));
    let rows = current.partitions.iter().any(has_new_file).then(|| ROW_COUNT.to_owned());
    altered.map(|(_, new)| new.name.clone()).chain(rows).collect()
}

/// Only these have checksums, which tell a `USING` from the filling in of a default.
fn is_number_or_string(column: &PgAttribute) -> bool {
    [Type::INT2, Type::INT4, Type::INT8, Type::NUMERIC, Type::VARCHAR, Type::TEXT]
        .iter()
        .any(|known| known.oid() == column.type_id)
}

/// Returns each column of `select` as it was and as it is.
fn read_columns<'a>(
    select: &'a Select,
    known: &'a TableDefinition,
    current: &'a TableDefinition,
) -> impl Iterator<Item = (&'a PgAttribute, &'a PgAttribute)> {
    select.columns.iter().filter_map(|it| find(known, &it.column.name).zip(find(current, &it.column.name)))
}

fn find<'a>(table: &'a TableDefinition, name: &str) -> Option<&'a PgAttribute> {
    table.attributes.iter().find(|column| column.name == name)
}

fn has_same_type(old: &PgAttribute, new: &PgAttribute) -> bool {
    (old.type_id, old.modifier) == (new.type_id, new.modifier)
}

fn is_rewritten(known: &TableDefinition, current: &TableDefinition) -> bool {
    known.files.iter().any(|(id, file)| current.files.get(id).is_some_and(|now| now != file))
}

fn labels<'a>(table: &'a TableDefinition, column: &'a PgAttribute) -> impl Iterator<Item = &'a str> {
    table.columns.iter().filter(|it| it.name == column.name).flat_map(|it| it.type_name.lines())
}

/// Returns whether a string has only got a higher limit on its length, or none.
fn is_longer(old: &PgAttribute, new: &PgAttribute) -> bool {
    let is_string = |of: &PgAttribute| [Type::VARCHAR.oid(), Type::TEXT.oid()].contains(&of.type_id);
    is_string(old) && is_string(new) && (new.modifier < 0 || (0..=new.modifier).contains(&old.modifier))
}
