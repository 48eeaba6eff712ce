//! Lists the tables and directories that a statement changes, and how.

use thalweg_graph::statement::{
    Write,
    WriteMode::{self, Append, Ddl, Overwrite, Recreate},
};
use thalweg_hiveql::ast::{
    Insert, MutationKind, Name, Statement, Target,
    ddl::{DdlKind, TableAction},
};

pub(super) fn of(statement: &Statement) -> Vec<Write> {
    match statement {
        Statement::Insert(insert) => vec![of_insert(insert)],
        Statement::MultiInsert(multi) => multi.inserts.iter().map(of_insert).collect(),
        Statement::Explain { mode, statement } if mode.as_deref() == Some("ANALYZE") => of(statement),
        Statement::Mutation(mutation) => {
            let mode = match mutation.kind {
                MutationKind::Delete => Overwrite,
                MutationKind::Update(_) | MutationKind::Merge { .. } => WriteMode::Update,
            };
            vec![Write { target: mutation.table.texts(), mode }]
        }
        Statement::Ddl(ddl) => of_ddl(&ddl.kind),
        Statement::Query(_) | Statement::Explain { .. } | Statement::Set(_) | Statement::Empty => Vec::new(),
    }
}

fn of_insert(insert: &Insert) -> Write {
    let target = match &insert.target {
        Target::Table { name, .. } => name.texts(),
        Target::Directory { path, storage, .. } => {
            Vec::from_iter(path.as_ref().or(storage.properties.get("path")).cloned())
        }
    };
    Write { target, mode: if insert.overwrite { Overwrite } else { Append } }
}

fn of_ddl(ddl: &DdlKind) -> Vec<Write> {
    let write = |name: &Name, mode: WriteMode| Write { target: name.texts(), mode };
    match ddl {
        DdlKind::CreateTable(create) if create.query.is_some() => {
            vec![
                write(&create.name, if create.replace { Recreate } else { Append }),
                write(&create.name, Ddl),
            ]
        }
        DdlKind::CreateTable(create) => vec![write(&create.name, Ddl)],
        DdlKind::CreateView(create) => vec![write(&create.name, Ddl)],
        DdlKind::CreateFunction(create) => vec![write(&create.name, Ddl)],
        DdlKind::Drop { name, .. } | DdlKind::DropFunction { name, .. } => vec![write(name, Ddl)],
        DdlKind::Table { name, action, .. } => match action {
            TableAction::Truncate | TableAction::Load { overwrite: true, .. } => vec![write(name, Overwrite)],
            TableAction::Load { .. } => vec![write(name, Append)],
            TableAction::Rename(to) => vec![write(name, Ddl), write(to, Ddl)],
            TableAction::Set { .. }
            | TableAction::UnsetProperties(_)
            | TableAction::Columns { .. }
            | TableAction::AddPartitions { .. }
            | TableAction::DropPartitions { .. }
            | TableAction::RenamePartition(_)
            | TableAction::Repair(_) => vec![write(name, Ddl)],
            _ => Vec::new(),
        },
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use thalweg_graph::Options;
    use thalweg_plan::dialect::FrontEnd as _;

    use super::super::Translator;

    #[test]
    fn load_data_moves_its_files_unless_they_are_local() {
        let options = Options::from_iter([("table.sql-dialect", "hive"), ("parameter.from", "/given")]);
        for (source, expected) in [
            (r"INPATH '/it\'s'", Some("/it's")),
            ("INPATH @from", Some("/given")),
            ("LOCAL INPATH '/in'", None),
        ] {
            let parsed = Translator.parse(&format!("LOAD DATA {source} INTO TABLE t"), &options).unwrap();
            assert_eq!(parsed.moved_path().as_deref(), expected, "{source}");
        }
    }

    #[test]
    fn hiveql_says_how_it_writes() {
        let options = Options::from_iter([("table.sql-dialect", "hive"), ("hivevar.db", "dw")]);
        for (sql, expected) in [
            (
                "FROM s INSERT OVERWRITE TABLE ${db}.a SELECT \"into c\" INSERT INTO b SELECT 1",
                "Overwrite dw.a, Append b",
            ),
            ("LOAD DATA INPATH '/in' OVERWRITE INTO TABLE t", "Overwrite t"),
            ("INSERT OVERWRITE DIRECTORY '/out' SELECT 1", "Overwrite /out"),
            ("ALTER TABLE a RENAME TO b", "Ddl a, Ddl b"),
        ] {
            let writes = Translator.parse(sql, &options).unwrap().writes();
            let shown =
                Vec::from_iter(writes.iter().map(|it| format!("{:?} {}", it.mode, it.target.join("."))));
            assert_eq!(shown.join(", "), expected);
        }
    }
}
