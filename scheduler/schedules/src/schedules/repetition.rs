//! Decides which of the statements that a failed run has finished its rerun repeats.
//!
//! A statement whose definition has changed runs again, with all that follow, because they may read its output.
//! Of the statements before it, those run again that wrote to a table which has lost their output.

use std::collections::BTreeSet;

use thalweg_graph::statement::{Write, WriteMode};

use super::{
    run::{Fingerprint, StatementRecord},
    statements::{DropEffect, JobStatement},
};

/// What an attempt does with the job statements of its script.
#[derive(Debug)]
pub struct Repetition {
    /// How many leading statements get no job.
    pub skipped: usize,
    /// The other statements, and whether each keeps its earlier output. The job of such a one has no tasks.
    pub rest: Vec<(StatementRecord, bool)>,
}

/// What remains of a statement's first execution.
#[derive(Clone, Copy)]
enum EarlierOutput {
    /// It wrote no files, as to a database.
    Unknown,
    /// It wrote files that cannot be checked, as to Iceberg, or it inserted no rows into a table of files.
    Unlisted {
        can_double: bool,
    },
    Files {
        written: u64,
        existing: u64,
    },
}

impl EarlierOutput {
    fn of(record: &StatementRecord, existing: Option<u64>, statement: &JobStatement) -> Self {
        let Some(files) = record.files().filter(|_| record.decision().is_none()) else {
            return Self::Unknown;
        };
        match existing.filter(|_| !files.paths.is_empty()) {
            _ if files.count == 0 && (files.has_other_rows || !statement.is_insert) => Self::Unknown,
            Some(existing) if files.count > 0 => Self::Files { written: files.count, existing },
            _ => Self::Unlisted { can_double: files.count > 0 },
        }
    }

    fn is_unlisted(self) -> bool {
        matches!(self, Self::Unlisted { .. })
    }

    /// Returns how the statement with this output has changed a table.
    fn mode(self, statement: &JobStatement, write: &Write) -> WriteMode {
        match statement.dropped.get(write.name()) {
            // The files of an external table outlast its `DROP`.
            Some(DropEffect::Recreates) if !matches!(self, Self::Files { .. }) && statement.is_insert => {
                WriteMode::Recreate
            }
            _ => write.mode,
        }
    }

    fn has_lost_files(self) -> bool {
        matches!(self, Self::Files { written, existing } if existing < written)
    }
}

/// A statement that the failed run has finished, and whose definition is the same.
struct Finished<'a> {
    statement: &'a JobStatement,
    /// Empty if an `IF` has left it out.
    writes: &'a [Write],
    output: EarlierOutput,
    /// The paths of its tables, if they are known.
    paths: &'a [String],
    /// The index of the finished statement that has moved those files away.
    moved_by: Option<usize>,
}

/// A statement that the rerun executes.
struct Executed<'a> {
    statement: &'a JobStatement,
    /// Set if the failed run has executed it, or the statement that an edit has replaced by it.
    record: Option<&'a StatementRecord>,
    output: EarlierOutput,
}

impl Repetition {
    /// `existing` has, for each of `finished`, how many of its files still exist, if they can be counted.
    /// `is_overtaken` is whether another run of the schedule has executed since.
    pub(super) fn of(
        finished: &[StatementRecord],
        existing: &[Option<u64>],
        statements: &[JobStatement],
        is_overtaken: bool,
    ) -> Result<Repetition, String> {
        // Older builds have kept the fingerprint of the text alone, or none.
        let is_same = |(record, statement): &(&StatementRecord, &JobStatement)| {
            [statement.definition, statement.text, Fingerprint::UNKNOWN].contains(&record.definition())
        };
        let output = |index: usize, statement: &JobStatement| {
            EarlierOutput::of(&finished[index], existing[index], statement)
        };
        let first = finished.iter().zip(statements).take_while(is_same).count();
        let moved_by = |index: usize| {
            let [path] = &finished[index].files()?.paths[..] else { return None };
            (index + 1..first)
                .find(|later| finished[*later].decision().is_none() && statements[*later].moves(path))
        };
        let unchanged = Vec::from_iter(statements[..first].iter().enumerate().map(|(index, statement)| {
            let writes = if finished[index].decision().is_some() { &[][..] } else { &statement.writes[..] };
            let paths = finished[index].files().map_or(&[][..], |files| &files.paths);
            Finished { statement, writes, output: output(index, statement), paths, moved_by: moved_by(index) }
        }));
        let repeated = repeated(&unchanged, &statements[first..], is_overtaken);
        check_moves(&unchanged, &repeated)?;
        if is_overtaken {
            check_staging(&unchanged, &repeated, statements)?;
        }
        let earlier = predecessors(&finished[first..], &statements[first..]);
        // The statement that has failed may have moved files too. After an edit, its place is unknown.
        let started = if first == finished.len() { first + 1 } else { statements.len() };
        for (index, writer) in statements.iter().enumerate() {
            let record = match unchanged.get(index) {
                Some(it) => (repeated[index] && it.moved_by.is_none()).then_some(index),
                None => earlier[index - first].map(|at| first + at),
            };
            let lost = record.filter(|at| output(*at, writer).has_lost_files());
            if let Some(written) = lost.and_then(|at| finished[at].files()) {
                let has_run = |at: &usize| *at >= first || finished[*at].decision().is_none();
                let later = (index + 1..started).filter(has_run).filter_map(|at| statements.get(at));
                check_lost_files(writer, &written.paths, later)?;
            }
        }
        let again = (0..first).filter(|index| repeated[*index]).map(|index| (index, Some(index)));
        let later = (first..).zip(earlier.into_iter().map(|at| Some(first + at?)));
        let executed = again.chain(later).map(|(index, at)| {
            let statement = &statements[index];
            let record = at.map(|at| &finished[at]).filter(|record| record.decision().is_none());
            Executed {
                statement,
                record,
                output: at.map_or(EarlierOutput::Unknown, |at| output(at, statement)),
            }
        });
        check_repeats(&Vec::from_iter(executed))?;
        let skipped = repeated.iter().take_while(|is_repeated| !**is_repeated).count();
        let record = |(index, statement): (usize, &JobStatement)| match repeated.get(index) {
            Some(false) => (finished[index].clone(), true),
            _ => (StatementRecord::Plain(statement.definition), false),
        };
        Ok(Repetition { skipped, rest: statements.iter().enumerate().skip(skipped).map(record).collect() })
    }
}

impl Finished<'_> {
    fn write_to(&self, table: &str) -> Option<WriteMode> {
        self.writes
            .iter()
            .find(|write| write.name() == table)
            .map(|write| self.output.mode(self.statement, write))
    }

    /// Files that the script has moved are needed again only if the move is repeated.
    fn has_lost_files(&self, repeated: &[bool]) -> bool {
        self.moved_by.is_none_or(|index| repeated[index]) && self.output.has_lost_files()
    }
}

fn replaces(write: WriteMode) -> bool {
    matches!(write, WriteMode::Overwrite | WriteMode::Recreate)
}

fn repeated(finished: &[Finished], remaining: &[JobStatement], is_overtaken: bool) -> Vec<bool> {
    let mut repeated = vec![false; finished.len()];
    let mut tables: BTreeSet<_> = finished.iter().flat_map(|it| it.writes).map(Write::name).collect();
    loop {
        let again = finished.iter().zip(&repeated).filter(|(_, is_repeated)| **is_repeated);
        let running = Vec::from_iter(again.map(|(it, _)| it.statement).chain(remaining));
        let first_repeated = repeated.iter().position(|is_repeated| *is_repeated).unwrap_or(usize::MAX);
        let is_stale = |table: &&str| {
            let writers =
                finished.iter().enumerate().filter_map(|(index, it)| Some((index, it, it.write_to(table)?)));
            let writers: Vec<_> = writers.collect();
            // Unless the script fills the table anew, only the statements since its last rewrite have files left.
            let since = match replaces(writers[0].2) {
                true => 0,
                false => writers.iter().rposition(|(.., write)| *write != WriteMode::Append).unwrap_or(0),
            };
            // These rows cannot be checked, but the other run has replaced those of a staging table. Files may be read
            // under another name.
            let was_staged_again = is_overtaken
                && writers.iter().all(|(_, it, _)| !matches!(it.output, EarlierOutput::Files { .. }))
                && writers.iter().any(|(.., write)| replaces(*write))
                && (writers.iter().any(|(_, it, _)| it.output.is_unlisted())
                    || running.iter().any(|statement| statement.names.contains(*table)));
            was_staged_again
                || writers[since..].iter().any(|(_, it, _)| it.has_lost_files(&repeated))
                // A statement set writes several tables, and the DDL behind a repeated job may drop a table.
                || writers.iter().any(|(index, _, write)| {
                    repeated[*index] || (*write == WriteMode::Recreate && *index > first_repeated)
                })
        };
        let stale: Vec<_> = tables.iter().copied().filter(is_stale).collect();
        if stale.is_empty() {
            return repeated;
        }
        for (it, is_repeated) in finished.iter().zip(&mut repeated) {
            *is_repeated |= stale.iter().any(|table| it.write_to(table).is_some());
        }
        tables.retain(|table| !stale.contains(table));
    }
}

/// Returns the record of each statement's first execution: one with its definition, or else the one in its place
/// that no statement has, since an edit has probably made the one from the other.
fn predecessors(records: &[StatementRecord], statements: &[JobStatement]) -> Vec<Option<usize>> {
    let mut free: BTreeSet<usize> = (0..records.len()).collect();
    let same = statements.iter().map(|statement| {
        let index = *free.iter().find(|index| records[**index].definition() == statement.definition)?;
        free.take(&index)
    });
    let same = Vec::from_iter(same);
    same.into_iter().enumerate().map(|(index, same)| same.or_else(|| free.take(&index))).collect()
}

/// Fails if a statement would write files that the rerun does not move, because the next run would move them.
fn check_moves(finished: &[Finished], repeated: &[bool]) -> Result<(), String> {
    for (writer, is_repeated) in finished.iter().zip(repeated) {
        if let Some(index) = writer.moved_by.filter(|index| *is_repeated && !repeated[*index]) {
            return Err(format!(
                "the statement on line {} must run again, but line {} has moved its files already: remove that \
                 run's rows, and repeat the whole run with `backfill`",
                writer.statement.line, finished[index].statement.line
            ));
        }
    }
    Ok(())
}

/// Fails if the rerun would read appended rows that another run may have removed, and cannot restore them alone.
fn check_staging(finished: &[Finished], repeated: &[bool], all: &[JobStatement]) -> Result<(), String> {
    let is_running = |index: &usize| repeated.get(*index) != Some(&false);
    for (index, writer) in finished.iter().enumerate() {
        for table in writer.writes.iter().map(Write::name) {
            if finished[..=index].iter().any(|it| it.write_to(table).is_some_and(replaces)) {
                continue;
            }
            let mode = |by: &JobStatement| by.writes.iter().find(|it| it.name() == table).map(|it| it.mode);
            let is_emptied_later = all[finished.len()..].iter().filter_map(mode).any(replaces);
            let is_dropped = writer.statement.is_insert && writer.statement.dropped.contains_key(table);
            let deletes = |statement: &JobStatement| statement.may_delete(writer.paths);
            let may_be_replaced = match writer.output {
                EarlierOutput::Unknown => is_emptied_later || is_dropped,
                EarlierOutput::Unlisted { .. } => is_emptied_later || is_dropped || all.iter().any(deletes),
                // Lost files are written again, but beside those of the other run unless the deletion is repeated.
                EarlierOutput::Files { .. } => {
                    writer.has_lost_files(repeated) && all[..index].iter().any(deletes)
                }
            };
            let mut running = (index + 1..all.len()).filter(is_running).map(|later| &all[later]);
            let reader = running.find(|later| later.names.contains(table) && mode(later).is_none());
            if let Some(reader) = reader.filter(|_| may_be_replaced) {
                return Err(format!(
                    "line {} reads `{table}`, whose rows another run may have replaced since: remove what this run \
                     has added to other tables, and repeat the whole run with `backfill`",
                    reader.line
                ));
            }
        }
    }
    Ok(())
}

/// Fails if one of the `later` statements may have moved the files that `writer` has lost in `paths`.
fn check_lost_files<'a>(
    writer: &JobStatement,
    paths: &[String],
    mut later: impl Iterator<Item = &'a JobStatement>,
) -> Result<(), String> {
    match later.find(|statement| paths.iter().any(|path| statement.may_move(path))) {
        None => Ok(()),
        Some(mover) => Err(format!(
            "files of the statement on line {} are gone, and line {} may have moved them, so writing them again \
             could double rows: remove that run's rows, and repeat the whole run with `backfill`",
            writer.line, mover.line
        )),
    }
}

/// Fails if a statement would add to what remains of its first execution.
fn check_repeats(executed: &[Executed]) -> Result<(), String> {
    let mut replaced: Vec<(&Write, &JobStatement)> = Vec::new();
    for (index, &Executed { statement, record, output }) in executed.iter().enumerate() {
        let has_other_rows = record.and_then(StatementRecord::files).is_some_and(|it| it.has_other_rows);
        for write in &statement.writes {
            let table = write.name();
            // A table of another database does not count, nor does a branch that may be left out.
            let is_replaced = replaced.iter().any(|(earlier, by)| {
                (earlier.target.ends_with(&write.target) || write.target.ends_with(&earlier.target))
                    && statement.branches.starts_with(&by.branches)
            });
            // A later `UPDATE` or `DELETE` has written the rows into other files.
            let is_rewritten = executed[index + 1..].iter().any(|later| {
                !later.statement.is_insert
                    && later.statement.writes.iter().any(|it| it.name() == table)
                    && matches!(later.output, EarlierOutput::Files { existing: 1.., .. })
            });
            let (is_gone, can_double) = match output {
                EarlierOutput::Files { existing: 0, .. } => (!is_rewritten, is_rewritten),
                EarlierOutput::Unlisted { can_double } => (false, can_double),
                _ => (false, false),
            };
            let refusal = |effect: &str| {
                format!(
                    "repeating the statement on line {} could {effect}: undo any change to the script or what it \
                     uses, or undo that run's changes and repeat the whole run with `backfill`",
                    statement.line
                )
            };
            match (output.mode(statement, write), output) {
                // Without files, nothing shows whether the dropped table was external and has kept its rows.
                (WriteMode::Recreate, EarlierOutput::Unlisted { can_double: false })
                    if !replaces(write.mode) => {}
                (WriteMode::Overwrite | WriteMode::Recreate, _) => replaced.push((write, statement)),
                _ if is_replaced => {}
                _ if statement.is_cumulative && record.is_some() && !is_gone => {
                    return Err(refusal(&format!("change `{table}` twice")));
                }
                (WriteMode::Append, _) if can_double || has_other_rows => {
                    return Err(refusal(&format!("double rows of `{table}`")));
                }
                (WriteMode::Append, EarlierOutput::Files { written, existing: existing @ 1.. }) => {
                    let (cause, remedy) = match existing < written {
                        true => ("the failed run's output is incomplete", "restore the missing files"),
                        false => ("the script or what it uses has changed", "undo the change"),
                    };
                    return Err(format!(
                        "{cause}, but repeating the statement on line {} would double rows of `{table}`, because \
                         {existing} of its {written} files still exist: {remedy}, or delete that run's files from \
                         the table",
                        statement.line
                    ));
                }
                _ => {}
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedules::{WrittenFiles, statements::tests::statements};

    /// Returns the lines that a rerun executes after the last has failed. `files` has a character for each
    /// other line: how many of its two files exist, `-` if it wrote none, `i` for Iceberg, `k` if with a key,
    /// `e` for an insert of no rows, `d` for a database without a key, or `o` for a release's record of Delta.
    fn lines(script: &str, files: &str, is_overtaken: bool) -> Result<Vec<u64>, String> {
        lines_after_edit(script, script, files, is_overtaken)
    }

    fn lines_after_edit(old: &str, new: &str, files: &str, is_overtaken: bool) -> Result<Vec<u64>, String> {
        let (old, statements) = (statements(old), statements(new));
        let existing = Vec::from_iter(files.chars().map(|it| it.to_digit(10).map(u64::from)));
        let record = |(statement, kind): (&JobStatement, char)| {
            let files = (kind != '-').then(|| WrittenFiles {
                job: String::new(),
                paths: Vec::from_iter(
                    (kind.is_ascii_digit() || "eo".contains(kind)).then(|| "hdfs://nn/s".to_owned()),
                ),
                count: if "ked".contains(kind) { 0 } else { 2 },
                has_other_rows: kind == 'd',
            });
            StatementRecord::Plain(statement.definition).with(files)
        };
        let finished = Vec::from_iter(old.iter().zip(files.chars()).map(record));
        let Repetition { skipped, rest } = Repetition::of(&finished, &existing, &statements, is_overtaken)?;
        let executed = statements[skipped..].iter().zip(rest).filter(|(_, (_, is_kept))| !is_kept);
        Ok(executed.map(|(statement, _)| statement.line).collect())
    }

    #[test]
    fn a_table_that_has_lost_files_is_written_again_and_no_other_is() {
        for (writes, files, expected) in [
            ("INSERT OVERWRITE s SELECT 1;INSERT INTO log SELECT * FROM s", "22", &[3][..]),
            ("INSERT OVERWRITE s SELECT 1;INSERT INTO log SELECT * FROM s", "12", &[1, 3]),
            ("INSERT OVERWRITE s SELECT 1;INSERT INTO log SELECT * FROM s", "20", &[2, 3]),
            ("TRUNCATE TABLE s;INSERT INTO s SELECT 1", "-2", &[3]),
            ("TRUNCATE TABLE s;INSERT INTO s SELECT 1", "-1", &[1, 2, 3]),
            ("INSERT INTO s SELECT 1;UPDATE s SET n = n + 1", "02", &[3]),
            ("INSERT INTO s SELECT 1;UPDATE s SET n = n + 1", "00", &[1, 2, 3]),
            ("INSERT OVERWRITE s SELECT 1;CREATE OR REPLACE TABLE u AS SELECT 1", "02", &[1, 2, 3]),
            (
                "BEGIN INSERT OVERWRITE s SELECT 1 INSERT OVERWRITE u SELECT 1 END;INSERT INTO u SELECT 2",
                "12",
                &[1, 2, 3],
            ),
        ] {
            let script = format!("{writes};INSERT INTO t SELECT * FROM s");
            assert_eq!(lines(&script, files, true).unwrap(), expected, "{writes} with {files}");
        }
    }

    #[test]
    fn a_staging_table_without_files_is_written_again_after_another_run() {
        for (stage, files, overtaken) in [
            ("INSERT OVERWRITE staged SELECT 1", "--", &[2, 4][..]),
            ("TRUNCATE TABLE staged;INSERT INTO staged SELECT 1", "---", &[2, 3, 5]),
            ("INSERT INTO other SELECT REPLACE(staged, 'a', 'b')", "--", &[4]),
            ("INSERT OVERWRITE other SELECT 'staged'", "--", &[4]),
        ] {
            let script = format!(
                "CREATE VIEW v AS SELECT * FROM staged;{stage};INSERT INTO log SELECT 1;INSERT INTO t SELECT * FROM v"
            );
            assert_eq!(lines(&script, files, true).unwrap(), overtaken, "{stage}");
            assert_eq!(lines(&script, files, false).unwrap(), overtaken[overtaken.len() - 1..], "{stage}");
        }
    }

    #[test]
    fn staged_rows_that_another_run_may_have_replaced_are_written_again_or_refused() {
        let delete = "CALL system.delete_path('/s')";
        let declared = "DROP TABLE s;CREATE TABLE s WITH ('connector' = 'delta')";
        for (before, after, files, expected) in [
            ("DROP TABLE s;CREATE TABLE s (a INT)", "", "i", Some(&[3, 4][..])),
            ("DROP TABLE u", "", "i", Some(&[3])),
            ("DROP TABLE s;INSERT INTO u SELECT 1", "", "-i", None),
            ("DROP TABLE other.s", "", "i", None),
            ("DROP TABLE s;CREATE TABLE s (a INT)", "", "e", Some(&[3, 4])),
            ("DROP TABLE s;CREATE TABLE s (a INT)", "", "d", Some(&[3, 4])),
            ("DROP TABLE s;CREATE TABLE s LIKE u", "", "i", None),
            ("DROP TABLE s;CREATE TABLE s LIKE u", "", "d", None),
            (declared, "", "i", Some(&[4])),
            (declared, "", "e", Some(&[4])),
            (declared, "", "d", Some(&[4])),
            (delete, "", "-e", None),
            (delete, "", "-d", Some(&[3])),
            ("CALL system.delete_path('/other')", "", "-e", Some(&[3])),
            (declared, "", "2", Some(&[4])),
            (delete, "", "-i", None),
            (delete, "", "-0", None),
            (delete, "", "-2", Some(&[3])),
            ("DROP TABLE u", ";TRUNCATE TABLE s", "i", None),
            ("DROP TABLE u", ";TRUNCATE TABLE s", "-", None),
            ("DROP TABLE u", ";TRUNCATE TABLE s", "0", Some(&[2, 3, 4])),
        ] {
            let script = format!("{before};INSERT INTO s SELECT 1;INSERT INTO t SELECT * FROM s{after}");
            match (lines(&script, files, true), expected) {
                (Err(error), None) => assert!(error.contains("reads `s`, whose rows another run"), "{error}"),
                (found, _) => assert_eq!(found.ok().as_deref(), expected, "{script} with {files}"),
            }
            assert!(lines(&script, files, false).is_ok(), "{script} with {files}");
        }
        let renamed = "INSERT OVERWRITE s SELECT 1;INSERT INTO t SELECT * FROM same_path";
        assert_eq!(lines(renamed, "i", true), Ok(vec![1, 2]));
        assert_eq!(lines(renamed, "e", true), Ok(vec![1, 2]));
        assert_eq!(lines("TRUNCATE TABLE s;INSERT INTO t SELECT 1", "e", true), Ok(vec![2]));
    }

    #[test]
    fn an_insert_whose_rows_cannot_be_checked_is_repeated_only_with_a_key_or_without_rows() {
        let old = "INSERT INTO s SELECT 1;INSERT INTO t SELECT 2";
        let new = old.replace('1', "3");
        for files in ["k", "e", "-"] {
            assert_eq!(lines_after_edit(old, &new, files, false), Ok(vec![1, 2]), "{files}");
        }
        for files in ["i", "d", "o"] {
            assert_eq!(lines(old, files, true), Ok(vec![2]), "{files}");
            let error = lines_after_edit(old, &new, files, false).unwrap_err();
            assert!(error.contains("could double rows of `s`"), "{files}: {error}");
        }
    }

    #[test]
    fn an_edit_does_not_change_a_table_twice() {
        let add = "UPDATE s SET n = n + 2";
        for (writes, files, expected) in [
            (add, "2-", Some("line 2 could change `s` twice")),
            (add, "22", Some("line 2 could change `s` twice")),
            (add, "2", None),
            ("UPDATE s SET n = 2", "22", None),
            (&format!("INSERT OVERWRITE s SELECT 2;{add}"), "202", None),
            (&format!("{add};UPDATE s SET m = 2"), "202", Some("line 2 could change `s` twice")),
            ("INSERT INTO s SELECT 2;DELETE FROM s WHERE m", "202", Some("line 2 could double rows of `s`")),
            ("INSERT INTO s SELECT 2;INSERT OVERWRITE s SELECT 2", "202", None),
            ("DELETE FROM s WHERE m;INSERT INTO s SELECT 2", "2-d", None),
        ] {
            let old = format!("INSERT OVERWRITE u SELECT 1;{writes};INSERT INTO t SELECT 2");
            let error = lines_after_edit(&old, &old.replace('1', "3"), files, false).err();
            assert_eq!(error.is_some(), expected.is_some(), "{writes} with {files}: {error:?}");
            assert!(error.unwrap_or_default().contains(expected.unwrap_or_default()), "{writes}");
        }
    }

    #[test]
    fn an_edit_does_not_make_an_append_double_its_rows() {
        let old = "INSERT OVERWRITE s SELECT 1;INSERT INTO log SELECT 2;INSERT INTO t SELECT 3";
        for (from, to, files, expected) in [
            ("SELECT 2", "SELECT 4", "22", Err(2)),
            ("SELECT 1", "SELECT 4", "22", Err(2)),
            ("INSERT INTO log", "INSERT INTO u SELECT 4;INSERT INTO log", "22", Err(3)),
            ("SELECT 2", "SELECT 4", "20", Ok(vec![2, 3])),
            ("INTO log", "OVERWRITE log", "22", Ok(vec![2, 3])),
            ("INSERT INTO log", "TRUNCATE TABLE log;INSERT INTO log", "22", Ok(vec![2, 3, 4])),
            ("SELECT 3", "SELECT 4", "22", Ok(vec![3])),
        ] {
            match (lines_after_edit(old, &old.replace(from, to), files, false), expected) {
                (Err(error), Err(line)) => {
                    assert!(error.contains(&format!("line {line} would double rows of `log`")), "{error}")
                }
                (found, expected) => {
                    assert_eq!(found, expected.map_err(|line: u64| line.to_string()), "{to}")
                }
            }
        }
    }

    #[test]
    fn only_a_certain_overwrite_of_the_same_table_lets_an_append_repeat() {
        let old = "INSERT INTO dw.log SELECT 1;INSERT INTO t SELECT 1";
        let after = |first: &str| lines_after_edit(old, &format!("{first};{old}"), "2", false);
        assert_eq!(after("TRUNCATE TABLE dw.log"), Ok(vec![1, 2, 3]));
        for first in ["TRUNCATE TABLE staging.log", "IF;TRUNCATE TABLE dw.log;END IF"] {
            assert!(after(first).unwrap_err().contains("would double rows"), "{first}");
        }
    }

    #[test]
    fn files_that_the_script_has_moved_are_not_lost() {
        let after = |steps: &str, files: &str| {
            lines(&format!("INSERT INTO s SELECT 1;{steps};INSERT INTO u SELECT 1"), files, false)
        };
        let load = "LOAD DATA INPATH '/s/' INTO t";
        assert_eq!(after(load, "0-"), Ok(vec![3]));
        assert_eq!(after("CALL system.move_path('hdfs://nn/s/*', '/t')", "0-"), Ok(vec![3]));
        assert_eq!(after("CALL system.move_path('/other', '/s')", "0-"), Ok(vec![1, 3]));
        assert_eq!(
            after(&format!("TRUNCATE TABLE t;{load};INSERT INTO t SELECT 1"), "0--0"),
            Ok(vec![1, 2, 3, 4, 5])
        );
        let error = after(&format!("{load};INSERT INTO s SELECT 2"), "0-0").unwrap_err();
        assert!(error.contains("line 2 has moved its files"), "{error}");
    }

    #[test]
    fn files_that_a_step_may_have_moved_are_not_written_again() {
        for step in [
            "CALL system.run_command(ARRAY['publish.sh'])",
            "CALL system.move_path('/s/*.csv', '/t')",
            "CALL system.move_path('hdfs://nn/{r,s}', '/t')",
            "CALL system.move_path(LOWER('/S'), '/t')",
            "LOAD DATA INPATH '/s/dt=1' INTO t",
        ] {
            let script = format!("INSERT INTO s SELECT 1;{step};INSERT INTO u SELECT 2");
            assert_eq!(lines(&script, "2-", false), Ok(vec![3]), "{step}");
            let edited = script.replace("SELECT 1", "SELECT 3");
            for (new, files) in [(&script, "0-"), (&script, "0"), (&edited, "0-")] {
                let error = lines_after_edit(&script, new, files, false).unwrap_err();
                assert!(error.contains("line 2 may have moved them"), "{step}: {error}");
            }
            let not_reached = format!("INSERT INTO s SELECT 1;INSERT INTO u SELECT 2;{step}");
            assert_eq!(lines(&not_reached, "0", false), Ok(vec![1, 2, 3]), "{step}");
        }
    }

    #[test]
    fn an_append_whose_files_partly_exist_is_refused() {
        let error = lines("INSERT INTO log SELECT 1;INSERT INTO t SELECT 1", "1", false).unwrap_err();
        assert!(error.contains("line 1 would double rows of `log`, because 1 of its 2 files"), "{error}");
    }
}
