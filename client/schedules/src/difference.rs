//! Shows what applying files changes. Both versions of a schedule are compared in the form of its file.

use std::fmt::Write as _;

use similar::TextDiff;
use thalweg_scheduler::schedules::Schedule;

use super::{
    file,
    status::{Action, Change},
};

/// Unchanged lines that are shown around a change.
const CONTEXT_LINES: usize = 2;

/// Describes one change in a headline and indented details. An unchanged schedule has no text.
pub fn describe(change: &Change) -> String {
    let Change { name, action, before, after } = change;
    let (headline, details) = match (action, before, after) {
        (Action::Create, _, Some(after)) => (format!("+ {name} is new"), settings_of(after)),
        (Action::Replace, Some(before), Some(after)) => (format!("~ {name} changes"), between(before, after)),
        (Action::Remove, Some(before), _) => (format!("- {name} has no file and goes"), settings_of(before)),
        (Action::Leave, ..) => {
            (format!("? {name} has no file and stays; `--prune` removes it"), String::new())
        }
        _ => return String::new(),
    };
    details.lines().fold(headline + "\n", |text, line| text + format!("    {line}").trim_end() + "\n")
}

fn settings_of(schedule: &Schedule) -> String {
    let head = file::render(&Schedule { script: String::new(), ..schedule.clone() });
    head.trim_end().to_owned()
}

fn between(before: &Schedule, after: &Schedule) -> String {
    let mut text = String::new();
    // Writing to a `String` cannot fail.
    if let Some(group) = after.group.as_ref().filter(|_| before.group != after.group) {
        let old = before.group.as_ref().map(|old| format!(", leaving `{old}`")).unwrap_or_default();
        let _ = writeln!(text, "it joins the group `{group}`{old}");
    }
    let (old, new) = (file::render(before), file::render(after));
    // The mark is set apart from the line, because settings begin with `--` themselves.
    let lines = TextDiff::from_lines(&old, &new);
    for (index, hunk) in lines.grouped_ops(CONTEXT_LINES).iter().enumerate() {
        text.push_str(if index > 0 { "  ...\n" } else { "" });
        for line in hunk.iter().flat_map(|operation| lines.iter_changes(operation)) {
            let _ = writeln!(text, "{} {}", line.tag(), line.value().trim_end());
        }
    }
    if text.is_empty() { "a masked secret changes".to_owned() } else { text }
}

/// Counts the changes, as in `2 created, 1 replaced, 0 removed, 5 unchanged`.
pub fn totals(changes: &[Change]) -> String {
    let count = |action| changes.iter().filter(|change| change.action == action).count();
    let [created, replaced, removed, unchanged] =
        [Action::Create, Action::Replace, Action::Remove, Action::Keep].map(count);
    format!("{created} created, {replaced} replaced, {removed} removed, {unchanged} unchanged")
}

#[cfg(test)]
mod tests {
    use super::{super::file::ScheduleFile, *};

    fn replacing(before: &str, after: &str, group: Option<&str>) -> String {
        let [before, after] = [before, after].map(|text| ScheduleFile::parse("etl", text).unwrap().schedule);
        let after = Some(Schedule { group: group.map(str::to_owned), ..after });
        describe(&Change { name: "etl".to_owned(), action: Action::Replace, before: Some(before), after })
    }

    #[test]
    fn a_replacement_shows_the_changed_lines_and_those_around_them() {
        let before = "-- @cron @daily\n\na\nb\nc\nd\ne\nf\n";
        let after = before.replace("@daily", "@hourly").replace('f', "g");
        assert_eq!(
            replacing(before, &after, None),
            "~ etl changes\n    - -- @cron @daily\n    + -- @cron @hourly\n\n      a\n      ...\n      d\n      e\n    \
             - f\n    + g\n"
        );
    }

    #[test]
    fn a_change_that_no_line_shows_is_still_explained() {
        let same = "-- @cron @daily\n-- @set a.password=******\n";
        assert_eq!(replacing(same, same, None), "~ etl changes\n    a masked secret changes\n");
        assert_eq!(replacing(same, same, Some("night")), "~ etl changes\n    it joins the group `night`\n");
    }
}
