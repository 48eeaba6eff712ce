//! Finds what the job statements of a script depend on and what they write, which a rerun must know.
//!
//! A column that is named like a table counts as a use of that table. That can repeat a statement needlessly, but
//! never leaves one out. Fingerprints are stored, so what they cover must stay the same.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    path::Path,
    sync::Arc,
};

use thalweg_graph::{
    Options,
    catalog::{Contents, Definition, Object},
    options::LOCAL_TIME_ZONE,
    parameters,
    statement::{Action, AffectedFiles, Description, Ownership, Write, WriteMode},
};
use thalweg_scheduler_core::planner::ScriptStatement;

use super::run::Fingerprint;

/// A statement that makes a job.
#[derive(Debug)]
pub struct JobStatement {
    pub(super) text: Fingerprint,
    /// Covers the text, its parameters, and the definitions of the tables and views that it names.
    pub(super) definition: Fingerprint,
    pub(super) line: u64,
    /// Its names and those of the definitions.
    pub(super) names: BTreeSet<String>,
    pub(super) writes: Vec<Write>,
    /// Those of its targets that the script drops before it.
    pub(super) dropped: BTreeMap<String, DropEffect>,
    pub(super) is_insert: bool,
    pub(super) is_cumulative: bool,
    moved_files: AffectedFiles,
    deleted_files: AffectedFiles,
    /// The `IF` or `ELSE` of each branch around it, numbered in the script's order.
    pub(super) branches: Vec<usize>,
}

/// What repeating a statement does to a table that the script has dropped before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DropEffect {
    /// The `DROP` is repeated too, and a catalog creates the table anew.
    Recreates,
    /// The table may keep its rows, as when another job follows the `DROP`.
    Unknown,
}

/// What the statements of a script can refer to.
struct Scope<'a> {
    /// The statements without jobs so far.
    declarations: Vec<(&'a str, &'a Description)>,
    /// How many of them precede the last job.
    before_last_job: usize,
    /// The tables and views of lasting catalogs, by the last part of their names.
    lasting: HashMap<String, Vec<&'a Object>>,
    options: &'a Options,
    branches: Vec<usize>,
    /// Whether all names are in lower case, because the script has HiveQL.
    ignores_case: bool,
}

impl Scope<'_> {
    fn key(&self, name: &str) -> String {
        if self.ignores_case { name.to_lowercase() } else { name.to_owned() }
    }

    fn drop_of(&self, write: &Write, writer: &Description) -> Option<DropEffect> {
        let declares = |it: &Description| declared_names(it).any(|name| name == write.name());
        let position =
            self.declarations.iter().rposition(|(_, it)| it.action == Action::Drop && declares(it))?;
        let since = &self.declarations[position..];
        let mut definitions = since.iter().map(|(_, it)| *it).chain([writer]).filter(|it| declares(it));
        if definitions.clone().any(|it| it.ownership == Ownership::External) {
            return None;
        }
        let is_certain = position >= self.before_last_job
            && since[0].1.writes.iter().any(|dropped| dropped.target == write.target)
            && since.iter().all(|(_, it)| !matches!(it.action, Action::Use | Action::Else | Action::EndIf))
            && definitions.all(|it| it.ownership == Ownership::Managed);
        Some(if is_certain { DropEffect::Recreates } else { DropEffect::Unknown })
    }
}

impl JobStatement {
    /// Returns the job statements of a script, in order. `descriptions` has an entry for each statement.
    pub fn all_of(
        script: &[ScriptStatement],
        mut descriptions: Vec<Description>,
        options: &Options,
        catalogs: &BTreeMap<String, Arc<Contents>>,
    ) -> Vec<JobStatement> {
        let ignores_case = descriptions.iter().any(|description| description.is_hiveql);
        if ignores_case {
            descriptions.iter_mut().for_each(lower_case);
        }
        let mut scope = Scope {
            declarations: Vec::new(),
            before_last_job: 0,
            lasting: HashMap::new(),
            options,
            branches: Vec::new(),
            ignores_case,
        };
        // A script's only job cannot have finished in a run that failed.
        if script.iter().filter(|statement| statement.makes_job).count() > 1 {
            for object in catalogs.values().flat_map(|catalog| &catalog.objects) {
                if let Some(name) = &object.key.name {
                    let key = scope.key(name);
                    scope.lasting.entry(key).or_default().push(object);
                }
            }
        }
        // The failed run has itself changed these definitions.
        for name in descriptions.iter().flat_map(declared_names) {
            scope.lasting.remove(name);
        }
        let mut jobs = Vec::new();
        let mut branch_count = 0;
        for (statement, description) in script.iter().zip(&descriptions) {
            let text = description.substituted.as_deref().unwrap_or(&statement.text);
            match statement.makes_job {
                true => {
                    jobs.push(JobStatement::new(text, statement.line, description, &scope));
                    scope.before_last_job = scope.declarations.len();
                }
                false => scope.declarations.push((text, description)),
            }
            if matches!(description.action, Action::Else | Action::EndIf) {
                scope.branches.pop();
            }
            if matches!(description.action, Action::If | Action::Else) {
                branch_count += 1;
                scope.branches.push(branch_count);
            }
        }
        jobs
    }

    fn new(text: &str, line: u64, description: &Description, scope: &Scope) -> Self {
        let mut own = text.to_owned();
        own.extend(scope.branches.iter().map(|branch| format!("\0{branch}")));
        let mut definition = own.clone();
        let mut names = description.names.clone();
        for (text, declaration) in scope.declarations.iter().rev() {
            let matters = declaration.action == Action::Use
                || matches!(&declaration.action, Action::Set(key) if key == LOCAL_TIME_ZONE.name)
                // Decides nothing, but the stored fingerprints of releases cover such a text.
                || text.contains(LOCAL_TIME_ZONE.name)
                || declared_names(declaration).any(|name| names.contains(name))
                || !declaration.object_names.is_disjoint(&names);
            if matters {
                names.extend(declaration.names.iter().cloned());
                definition.push_str(text);
            }
        }
        let mut unvisited = Vec::from_iter(names.iter().cloned());
        while let Some(name) = unvisited.pop() {
            for object in scope.lasting.get(&name).into_iter().flatten() {
                match &object.definition {
                    Definition::View(view) => {
                        definition.push_str(&view.query);
                        let inputs = view.inputs.iter().map(|(input, _)| scope.key(&input.table));
                        unvisited.extend(inputs.filter(|input| names.insert(input.clone())));
                    }
                    Definition::Table { statement, options } | Definition::Model { statement, options } => {
                        definition.push_str(statement);
                        let options = options.iter().filter(|(key, _)| !key.starts_with("statistics."));
                        definition.extend(options.map(|(key, value)| format!("\0{key}\0{value}")));
                    }
                    Definition::Function { function } => {
                        definition.push_str(&serde_json::to_string(function).unwrap_or_default());
                    }
                    Definition::Database { .. } => {}
                }
            }
        }
        for (key, value) in &scope.options.0 {
            if key.strip_prefix(parameters::PREFIX).is_some_and(|name| names.contains(&scope.key(name))) {
                definition.push_str(&format!("\0{key}\0{value}"));
            }
        }
        // HiveQL's DDL moves and deletes the files of tables.
        let changes_rows = |write: &&Write| write.mode != WriteMode::Ddl || description.is_hiveql;
        JobStatement {
            text: Fingerprint::of(&own),
            definition: Fingerprint::of(&definition),
            line,
            names,
            writes: description.writes.iter().filter(changes_rows).cloned().collect(),
            dropped: BTreeMap::from_iter(
                description
                    .writes
                    .iter()
                    .filter_map(|write| Some((write.name().to_owned(), scope.drop_of(write, description)?))),
            ),
            is_insert: description.is_insert,
            is_cumulative: description.is_cumulative,
            moved_files: description.moved_files.clone(),
            deleted_files: description.deleted_files.clone(),
            branches: scope.branches.clone(),
        }
    }

    /// Returns whether the statement moves the files of this directory away.
    pub(super) fn moves(&self, directory: &str) -> bool {
        let AffectedFiles::Path(source) = &self.moved_files else { return false };
        let source = match source.rsplit_once('/') {
            Some((parent, name))
                if name.ends_with('*') && "part-".starts_with(name.trim_end_matches('*')) =>
            {
                parent
            }
            _ => source.as_str(),
        };
        path_of(directory).starts_with(path_of(source))
    }

    /// Returns false only if the statement certainly moves no file of this directory.
    pub(super) fn may_move(&self, directory: &str) -> bool {
        may_include(&self.moved_files, directory)
    }

    /// Returns false only if the statement certainly deletes no file of the tables. Without `paths`, they may be
    /// anywhere.
    pub(super) fn may_delete(&self, paths: &[String]) -> bool {
        match paths {
            [] => self.deleted_files != AffectedFiles::None,
            _ => paths.iter().any(|path| may_include(&self.deleted_files, path)),
        }
    }
}

fn may_include(files: &AffectedFiles, directory: &str) -> bool {
    let AffectedFiles::Path(pattern) = files else { return *files == AffectedFiles::Unknown };
    let is_fixed = |part: &&str| !part.contains(['*', '?', '{', '[']);
    let base = Vec::from_iter(pattern.split('/').take_while(is_fixed)).join("/");
    let base = path_of(&base);
    let directory = path_of(directory);
    base.is_relative()
        || directory.is_relative()
        || directory.starts_with(base)
        || base.starts_with(directory)
}

/// Leaves out the scheme and the host, which a script need not write.
fn path_of(url: &str) -> &Path {
    Path::new(url.split_once("://").map_or(url, |(_, rest)| &rest[rest.find('/').unwrap_or(0)..]))
}

fn declared_names(description: &Description) -> impl Iterator<Item = &str> {
    description.writes.iter().filter(|write| write.mode == WriteMode::Ddl).map(Write::name)
}

fn lower_case(description: &mut Description) {
    for names in [&mut description.names, &mut description.object_names] {
        *names = names.iter().map(|name| name.to_lowercase()).collect();
    }
    for part in description.writes.iter_mut().flat_map(|write| &mut write.target) {
        *part = part.to_lowercase();
    }
}

#[cfg(test)]
pub(super) mod tests {
    use thalweg_graph::{
        catalog::{Key, StoredView},
        lexer,
        table::TablePath,
    };

    use super::*;

    pub(in crate::schedules) fn statements(script: &str) -> Vec<JobStatement> {
        statements_with(script, &Options::default(), Vec::new())
    }

    fn statements_with(
        script: &str,
        options: &Options,
        lasting: Vec<(&str, Definition)>,
    ) -> Vec<JobStatement> {
        let statement = |(text, line): (&str, u64)| ScriptStatement {
            text: text.to_owned(),
            makes_job: !(text.starts_with("CREATE") || text.starts_with("DROP") || text == "END IF")
                || text.starts_with("CREATE OR"),
            is_query: false,
            line,
        };
        let object = |(name, definition): (&str, _)| {
            let key = Key::new("default", Some(name));
            Arc::new(Object { key, version: 1, definition })
        };
        let contents = Contents { version: 1, objects: lasting.into_iter().map(object).collect() };
        let catalogs = [("thalweg".to_owned(), Arc::new(contents))].into();
        let statements = Vec::from_iter(script.split(';').zip(1..).map(statement));
        JobStatement::all_of(&statements, script.split(';').map(describe).collect(), options, &catalogs)
    }

    /// Stands in for the planner, which this crate does not depend on.
    fn describe(text: &str) -> Description {
        let mut writes = Vec::new();
        let plain = text.replace("IF NOT EXISTS ", "").replace('`', "");
        for (words, mode) in [
            ("OVERWRITE ", WriteMode::Overwrite),
            ("TRUNCATE TABLE ", WriteMode::Overwrite),
            ("DELETE FROM ", WriteMode::Overwrite),
            ("INTO ", WriteMode::Append),
            ("UPDATE ", WriteMode::Update),
            ("REPLACE TABLE ", WriteMode::Recreate),
            ("CREATE TABLE ", WriteMode::Ddl),
            ("CREATE VIEW ", WriteMode::Ddl),
            ("DROP TABLE ", WriteMode::Ddl),
        ] {
            let names = plain.split(words).skip(1).filter_map(|rest| rest.split(' ').next());
            writes.extend(
                names.map(|name| Write { target: name.split('.').map(str::to_owned).collect(), mode }),
            );
        }
        let action = match text {
            "IF" => Action::If,
            "END IF" => Action::EndIf,
            _ if text.starts_with("DROP") => Action::Drop,
            _ if text.starts_with("CALL") => Action::Call,
            _ => Action::Other,
        };
        let moved_files = match text.split('\'').collect::<Vec<_>>()[..] {
            ["LOAD DATA INPATH " | "CALL system.move_path(", path, ..] => {
                AffectedFiles::Path(path.to_owned())
            }
            _ if text.starts_with("CALL") && !text.contains("delete_path") => AffectedFiles::Unknown,
            _ => AffectedFiles::None,
        };
        let deleted = text.strip_prefix("CALL system.delete_path('").and_then(|rest| rest.strip_suffix("')"));
        let ownership = match text {
            _ if text.contains("'connector'") => Ownership::External,
            _ if text.contains(" LIKE ") => Ownership::Unknown,
            _ => Ownership::Managed,
        };
        Description {
            action,
            deleted_files: deleted.map_or(AffectedFiles::None, |path| AffectedFiles::Path(path.to_owned())),
            is_insert: text.contains("SELECT"),
            is_cumulative: text.contains("n = n +"),
            ownership,
            writes,
            names: lexer::names(text, false),
            object_names: lexer::object_names(text, false),
            moved_files,
            ..Description::default()
        }
    }

    fn changed(before: &[JobStatement], now: &[JobStatement]) -> Vec<bool> {
        before.iter().zip(now).map(|(before, now)| before.definition != now.definition).collect()
    }

    #[test]
    fn a_definition_covers_the_tables_and_views_below_it() {
        let script = "CREATE TABLE `a` ('x');CREATE VIEW v AS SELECT 1 FROM db.a;CREATE TABLE b ('y');\
                      INSERT INTO log SELECT * FROM v;INSERT INTO b VALUES (2)";
        for (old, new, expected) in [
            ("'x'", "'z'", [true, false]),
            ("SELECT 1", "SELECT 3", [true, false]),
            ("'y'", "'z'", [false, true]),
        ] {
            assert_eq!(
                changed(&statements(script), &statements(&script.replace(old, new))),
                expected,
                "{old}"
            );
        }
    }

    #[test]
    fn a_definition_covers_its_parameters() {
        let script = "INSERT INTO a SELECT @n;INSERT INTO b SELECT 1";
        let with = |value| statements_with(script, &Options::from_iter([("parameter.n", value)]), Vec::new());
        assert_eq!(changed(&with("1"), &with("2")), [true, false]);
    }

    #[test]
    fn a_definition_covers_lasting_views_and_their_tables_but_not_what_the_script_changes() {
        let with = |query: &str, table: &str, option: &str| {
            let input = TablePath { catalog: String::new(), database: "default".into(), table: "t".into() };
            let view = StoredView {
                query: query.to_owned(),
                columns: Vec::new(),
                catalog: String::new(),
                database: None,
                comment: None,
                inputs: vec![(input, Vec::new())],
            };
            let definition = |name| {
                let options = (name == table).then(|| (option.to_owned(), "1".to_owned()));
                (name, Definition::Table { statement: String::new(), options: options.into_iter().collect() })
            };
            let script =
                "CREATE TABLE IF NOT EXISTS b ();INSERT INTO a SELECT * FROM v;INSERT INTO b SELECT 1";
            let lasting = vec![definition("b"), definition("t"), ("v", Definition::View(view))];
            statements_with(script, &Options::default(), lasting)
        };
        let before = with("1", "", "");
        assert_eq!(changed(&before, &with("2", "", "")), [true, false]);
        assert_eq!(changed(&before, &with("1", "t", "path")), [true, false]);
        assert_eq!(changed(&before, &with("1", "t", "statistics.row-count")), [false, false]);
        assert_eq!(changed(&before, &with("1", "b", "path")), [false, false]);
    }
}
