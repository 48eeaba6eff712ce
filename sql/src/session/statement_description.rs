//! Describes a statement of any dialect by its syntax tree. See [`thalweg_graph::statement`].

use sqlparser::ast::{Expr, Value};
use thalweg_graph::{
    SqlError, lexer,
    statement::{Action, AffectedFiles, Description, Ownership, Write, WriteMode},
};

use super::{Session, cumulative::is_cumulative, external::named_tables, step};
use crate::{
    catalog::Name,
    deep_stack,
    parser::{
        Command, Statement,
        command::{Call, CreateTable, DropKind, Insert, MUTATION_TARGET, MutateAction},
    },
};

impl Session {
    /// Returns the parts of a table's name in HiveQL, in the case in which the catalog has them.
    pub fn exact_name(&self, written: &[String]) -> Vec<String> {
        crate::bind::exact_name(&self.catalogs, written).parts
    }

    /// Returns what a statement does, reads and writes. It needs no catalog.
    pub fn describe_statement(statement: &Statement) -> Result<Description, SqlError> {
        deep_stack::call(|| {
            let command = statement.outline()?;
            let hiveql = statement.hiveql().filter(|hiveql| !hiveql.is_own());
            let writes = match hiveql.map(|hiveql| hiveql.writes()) {
                _ if *statement.action() == Action::Show => Vec::new(),
                Some(writes) if !writes.is_empty() => writes,
                // A statement of the default dialect may have a query in HiveQL.
                _ => writes_of(&command),
            };
            let mut reads = match hiveql {
                Some(hiveql) => hiveql.tables(),
                None => named_tables(&command).into_iter().map(|name| name.parts).collect(),
            };
            reads.retain(|name| {
                *name != [MUTATION_TARGET] && writes.iter().all(|write| write.target != *name)
            });
            reads.sort();
            reads.dedup();
            let moved_files = match &command {
                Command::Call(call) => moved_by(call),
                _ => hiveql
                    .and_then(|hiveql| hiveql.moved_path())
                    .map_or(AffectedFiles::None, AffectedFiles::Path),
            };
            let deleted_files = match &command {
                Command::Call(call) if matches!(step::find(&call.name), Some(("delete_path", _))) => {
                    files_at(literal_argument(call, 0, "path").flatten())
                }
                _ => AffectedFiles::None,
            };
            let is_cumulative = match &command {
                // The outline has no expressions. `LOAD DATA LOCAL` copies its files again.
                Command::Mutate(_) if hiveql.is_some() => {
                    moved_files == AffectedFiles::None
                        && writes.iter().any(|it| matches!(it.mode, WriteMode::Update | WriteMode::Append))
                }
                Command::Mutate(mutate) => is_cumulative(&mutate.action),
                _ => false,
            };
            let text = statement.substituted().unwrap_or(statement.text());
            Ok(Description {
                action: statement.action().clone(),
                is_hiveql: hiveql.is_some(),
                substituted: statement.substituted().map(str::to_owned),
                reads,
                writes,
                names: lexer::names(text, hiveql.is_some()),
                object_names: lexer::object_names(text, hiveql.is_some()),
                moved_files,
                deleted_files,
                is_insert: match &command {
                    Command::CreateTable(create) => create.query.is_some(),
                    command => matches!(command, Command::Insert(_) | Command::StatementSet(_)),
                },
                is_cumulative,
                ownership: match &command {
                    Command::CreateTable(create) => ownership(create),
                    _ => Ownership::Managed,
                },
            })
        })
    }
}

fn writes_of(command: &Command) -> Vec<Write> {
    use WriteMode::{Append, Ddl, Overwrite, Recreate, Update};
    let write = |name: &Name, mode: WriteMode| Write { target: name.parts.clone(), mode };
    let of_insert =
        |insert: &Insert| write(&insert.target, if insert.overwrite { Overwrite } else { Append });
    let filled = |name: &Name, replaces: bool| {
        vec![write(name, if replaces { Recreate } else { Append }), write(name, Ddl)]
    };
    match command {
        Command::Explain(explain) if explain.is_analyze => writes_of(&explain.command),
        Command::Insert(insert) => vec![of_insert(insert)],
        Command::StatementSet(inserts) => inserts.iter().map(of_insert).collect(),
        Command::Mutate(mutate) => {
            let mode = match &mutate.action {
                MutateAction::Truncate | MutateAction::Delete { .. } => Overwrite,
                MutateAction::Update { .. } | MutateAction::Merge(_) => Update,
                _ => Ddl,
            };
            vec![write(&mutate.target, mode)]
        }
        Command::CreateTable(create) if create.query.is_some() => filled(&create.name, create.replace),
        Command::Model(ddl) if ddl.training().is_some() => filled(&ddl.name, ddl.replaces()),
        Command::CreateTable(create) => vec![write(&create.name, Ddl)],
        Command::CreateView(create) => vec![write(&create.name, Ddl)],
        Command::AlterTable(alter) => vec![write(&alter.name, Ddl)],
        Command::AlterView(alter) => vec![write(&alter.name, Ddl)],
        Command::Function(ddl) => vec![write(&ddl.name, Ddl)],
        Command::Model(ddl) => vec![write(&ddl.name, Ddl)],
        Command::Drop(drop) if matches!(drop.kind, DropKind::Table | DropKind::View) => {
            vec![write(&drop.name, Ddl)]
        }
        _ => Vec::new(),
    }
}

fn ownership(create: &CreateTable) -> Ownership {
    match create.table.options.get("connector").map(String::as_str) {
        None if create.like.is_some() => Ownership::Unknown,
        None | Some("hive") => Ownership::Managed,
        // Their catalogs take the option too.
        Some("iceberg") => Ownership::Unknown,
        Some(_) => Ownership::External,
    }
}

/// Returns `None` if the call lacks the argument, and `Some(None)` if it is computed.
fn literal_argument<'a>(call: &'a Call, index: usize, parameter: &str) -> Option<Option<&'a Value>> {
    let found = call.arguments.iter().enumerate().find(|(position, argument)| match &argument.name {
        Some(name) => name.eq_ignore_ascii_case(parameter),
        None => *position == index,
    });
    found.map(|(_, argument)| match &argument.value {
        Expr::Value(literal) => Some(&literal.value),
        _ => None,
    })
}

fn files_at(path: Option<&Value>) -> AffectedFiles {
    match path {
        Some(Value::SingleQuotedString(path)) => AffectedFiles::Path(path.clone()),
        _ => AffectedFiles::Unknown,
    }
}

fn moved_by(call: &Call) -> AffectedFiles {
    let argument = |index: usize, parameter: &str| literal_argument(call, index, parameter);
    let source = match step::find(&call.name) {
        Some(("run_command", _)) => None,
        Some(("move_path", _)) => argument(0, "source").flatten(),
        // A Hive catalog's `load_data(table, path, partition, overwrite, local)` copies local files.
        None if call.name.last().eq_ignore_ascii_case("load_data") => match argument(4, "local") {
            Some(Some(Value::Boolean(true))) => return AffectedFiles::None,
            None | Some(Some(Value::Boolean(false) | Value::Null)) => argument(1, "path").flatten(),
            Some(_) => None,
        },
        _ => return AffectedFiles::None,
    };
    files_at(source)
}

#[cfg(test)]
mod tests {
    use thalweg_graph::Options;

    use super::*;

    #[test]
    fn a_call_says_which_files_it_moves() {
        let path = |path: &str| AffectedFiles::Path(path.to_owned());
        let options = Options::from_iter([("parameter.from", "/given")]);
        for (sql, expected) in [
            ("CALL system.move_path('/it''s', '/t')", path("/it's")),
            ("CALL `SYSTEM`.`Move_Path`(target => '/t', source => '/s')", path("/s")),
            ("CALL system.move_path(@from, '/t')", path("/given")),
            ("CALL system.move_path('/s' || '/a', '/t')", AffectedFiles::Unknown),
            ("CALL system.run_command(ARRAY['true'])", AffectedFiles::Unknown),
            ("CALL system.delete_path('/s')", AffectedFiles::None),
            ("CALL hive.system.load_data('d.t', '/s')", path("/s")),
            ("CALL hive.system.load_data('d.t', '/s', NULL, FALSE, TRUE)", AffectedFiles::None),
            ("CALL hive.system.load_data('d.t', '/s', NULL, FALSE, 1 > 0)", AffectedFiles::Unknown),
            ("INSERT INTO t SELECT 1 AS data, inpath, '/s' FROM u", AffectedFiles::None),
        ] {
            let found = Session::describe_statement(&Session::parse_with(sql, &options).unwrap()[0]);
            assert_eq!(found.unwrap().moved_files, expected, "{sql}");
        }
    }

    #[test]
    fn words_alone_make_no_connector_and_delete_no_files() {
        let describe = |sql: &str| Session::describe_statement(&Session::parse(sql).unwrap()[0]).unwrap();
        for (rest, expected) in [
            ("(a INT) WITH ('connector' = 'delta')", Ownership::External),
            ("WITH ('path' = '/p') LIKE u", Ownership::Unknown),
            ("AS SELECT 'connector' AS a FROM u WHERE b LIKE 'x%'", Ownership::Managed),
        ] {
            assert_eq!(describe(&format!("CREATE TABLE t {rest}")).ownership, expected, "{rest}");
        }
        for (call, expected) in [
            ("delete_path('/s')", AffectedFiles::Path("/s".to_owned())),
            ("delete_path(path => LOWER('/S'))", AffectedFiles::Unknown),
            ("move_path(delete_path, '/t')", AffectedFiles::None),
        ] {
            assert_eq!(describe(&format!("CALL system.{call}")).deleted_files, expected, "{call}");
        }
    }

    #[test]
    fn a_statement_says_what_it_reads_and_how_it_writes() {
        for (sql, expected) in [
            ("INSERT INTO d.t SELECT 'overwrite u', `overwrite` v FROM s", "Write s: Append d.t"),
            (
                "EXECUTE STATEMENT SET BEGIN INSERT OVERWRITE a SELECT 1; INSERT INTO b SELECT * FROM s; END",
                "Write s: Overwrite a, Append b",
            ),
            ("CREATE OR REPLACE TABLE t AS SELECT * FROM s", "Define s: Recreate t, Ddl t"),
            ("DELETE FROM t WHERE a IN (SELECT a FROM s)", "Write s: Overwrite t"),
            ("DROP VIEW v", "Drop : Ddl v"),
            ("CALL system.delete_path('/a')", "Call : "),
        ] {
            let found = Session::describe_statement(&Session::parse(sql).unwrap()[0]).unwrap();
            let writes = Vec::from_iter(
                found.writes.iter().map(|it| format!("{:?} {}", it.mode, it.target.join("."))),
            );
            assert_eq!(
                format!("{:?} {}: {}", found.action, found.reads.concat().join(" "), writes.join(", ")),
                expected
            );
        }
    }
}
