//! Draws schedules and their dependencies as a tree.
//!
//! A schedule may wait for several others. It is drawn once, under the upstream that is furthest from a root,
//! and its line names the rest. The output therefore grows with the schedules and not with the paths.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::status::{Run, Summary, date};

/// Deeper levels are not indented further.
const INDENT_LEVELS_MAX: usize = 30;

/// Schedules that wait for each other. Each waits for the next, and the last for the first.
#[derive(Debug, PartialEq, Eq)]
pub struct Cycle(pub Vec<String>);

/// A schedule's line before the columns are aligned.
struct Line<'a> {
    label: String,
    schedule: &'a Summary,
    parent: Option<&'a str>,
}

/// Returns one line for each schedule. Upstreams that are not among `schedules` are only named.
pub fn draw(schedules: &[Summary]) -> Result<Vec<String>, Cycle> {
    let schedules: BTreeMap<&str, &Summary> = schedules.iter().map(|it| (it.name.as_str(), it)).collect();
    let children = children(&schedules)?;
    let under = |parent| children.get(&parent).into_iter().flatten().rev().enumerate();
    let mut lines = Vec::new();
    // An explicit stack, because a chain can be longer than the call stack is deep.
    let mut stack: Vec<_> = under(None).map(|(_, root)| (*root, None, String::new(), ("", ""))).collect();
    while let Some((name, parent, indent, (branch, trunk))) = stack.pop() {
        lines.push(Line { label: format!("{indent}{branch}{name}"), schedule: schedules[name], parent });
        let indent = if indent.chars().count() < 3 * INDENT_LEVELS_MAX { indent + trunk } else { indent };
        for (from_last, child) in under(Some(name)) {
            let marks = if from_last == 0 { ("└─ ", "   ") } else { ("├─ ", "│  ") };
            stack.push((*child, Some(name), indent.clone(), marks));
        }
    }
    let width = lines.iter().map(|line| line.label.chars().count()).max().unwrap_or_default();
    let text =
        |line: &Line| format!("{:<width$}  {}", line.label, notes(line).join("  ")).trim_end().to_owned();
    Ok(lines.iter().map(text).collect())
}

/// Returns the name in `orders@-1d`.
pub fn upstream_name(after: &str) -> &str {
    after.split_once('@').map_or(after, |(name, _)| name)
}

/// Returns the schedules under each schedule, and the roots under `None`.
fn children<'a>(
    schedules: &BTreeMap<&'a str, &'a Summary>,
) -> Result<BTreeMap<Option<&'a str>, BTreeSet<&'a str>>, Cycle> {
    let mut unplaced: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut downstream: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, schedule) in schedules {
        // A schedule may wait for an earlier run of its own.
        let upstreams = schedule.after.iter().filter(|after| *after == name || upstream_name(after) != *name);
        let upstreams: BTreeSet<_> =
            upstreams.map(|after| upstream_name(after)).filter(|name| schedules.contains_key(name)).collect();
        upstreams.iter().for_each(|upstream| downstream.entry(upstream).or_default().push(name));
        unplaced.insert(name, upstreams);
    }
    let mut children: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    let roots = unplaced.iter().filter(|(_, upstreams)| upstreams.is_empty());
    let mut ready: VecDeque<_> = roots.map(|(name, _)| (*name, None)).collect();
    // Breadth first, so the upstream that is placed last is the deepest.
    while let Some((name, parent)) = ready.pop_front() {
        unplaced.remove(name);
        children.entry(parent).or_default().insert(name);
        for next in downstream.get(name).into_iter().flatten() {
            if unplaced.get_mut(next).is_some_and(|upstreams| upstreams.remove(name) && upstreams.is_empty())
            {
                ready.push_back((next, Some(name)));
            }
        }
    }
    if unplaced.is_empty() { Ok(children) } else { Err(cycle_in(&unplaced)) }
}

/// Follows upstreams until one repeats. Every unplaced schedule has an unplaced upstream.
fn cycle_in(unplaced: &BTreeMap<&str, BTreeSet<&str>>) -> Cycle {
    let upstream_of = |name: &&str| unplaced.get(name)?.first().copied();
    let mut seen = BTreeSet::new();
    let start =
        std::iter::successors(unplaced.keys().next().copied(), upstream_of).find(|name| !seen.insert(*name));
    seen.clear();
    let names = std::iter::successors(start, upstream_of).take_while(|name| seen.insert(*name));
    Cycle(names.map(str::to_owned).collect())
}

/// Returns what follows a name: the newest run, the timing, the other upstreams and what the run waits for.
fn notes(Line { schedule, parent, .. }: &Line) -> Vec<String> {
    let mut notes = Vec::new();
    let newest = schedule.newest.as_ref();
    notes.extend(
        newest.map(|run| format!("{:<8} {}", run.status, date(run.scheduled_time, &schedule.time_zone))),
    );
    let is_newest =
        |time: &i64| schedule.failed == 1 && newest.is_some_and(|run| run.scheduled_time == *time);
    if let Some(oldest) = schedule.oldest_failed.filter(|time| !is_newest(time)) {
        notes.push(format!("{} FAILED since {}", schedule.failed, date(oldest, &schedule.time_zone)));
    }
    notes.extend(schedule.paused.then(|| "paused".to_owned()));
    if schedule.has_own_times() || schedule.after.is_empty() {
        notes.push(schedule.timing());
    }
    if schedule.after.iter().any(|after| Some(after.as_str()) != *parent) {
        notes.push(format!("after {}", schedule.after.join(", ")));
    }
    notes.extend(newest.and_then(Run::waiting));
    notes
}

#[cfg(test)]
mod tests {
    use thalweg_scheduler::schedules::Stage;

    use super::*;

    fn schedule(name: &str, after: &[&str]) -> Summary {
        let cron = after.is_empty().then(|| "@daily".to_owned());
        Summary {
            name: name.to_owned(),
            cron,
            after: after.iter().map(|it| it.to_string()).collect(),
            ..Summary::default()
        }
    }

    #[test]
    fn each_schedule_is_drawn_once_under_its_deepest_upstream() {
        let waiting = Run { status: "WAITING".to_owned(), waits_for: Some(Stage::Data), ..Run::default() };
        let schedules = [
            schedule("report", &["orders", "revenue", "report@-1d"]),
            schedule("revenue", &["orders"]),
            schedule("stock", &["orders@-1d"]),
            Summary { newest: Some(waiting), ..schedule("orders", &[]) },
            Summary { paused: true, ..schedule("audit", &["elsewhere"]) },
        ];
        assert_eq!(
            draw(&schedules).unwrap(),
            [
                "audit         paused  after elsewhere",
                "orders        WAITING  1970-01-01 00:00:00 UTC  @daily  waits for data",
                "├─ revenue",
                "│  └─ report  after orders, revenue, report@-1d",
                "└─ stock      after orders@-1d",
            ]
        );
    }

    #[test]
    fn a_cycle_is_named_without_what_only_hangs_on_it() {
        let schedules =
            [schedule("a", &["c"]), schedule("b", &["c"]), schedule("c", &["d"]), schedule("d", &["b"])];
        assert_eq!(draw(&schedules), Err(Cycle(["c", "d", "b"].map(str::to_owned).to_vec())));
        assert_eq!(draw(&[schedule("a", &["a"])]), Err(Cycle(vec!["a".to_owned()])));
    }

    #[test]
    fn a_long_chain_needs_neither_a_deep_stack_nor_wide_lines() {
        let chain: Vec<_> =
            (1..=20_000).map(|n| schedule(&format!("s{n}"), &[&format!("s{}", n - 1)])).collect();
        let lines = draw(&chain).unwrap();
        assert_eq!(lines.len(), chain.len());
        assert!(lines.iter().all(|line| line.chars().count() < 120));
    }
}
