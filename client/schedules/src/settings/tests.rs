//! Tests that settings and schedules turn into each other.

use serde_json::json;

use super::*;

/// Every key once, in the order of `KEYS`, none with its default.
const ALL: &str = "\
cron 30 2 * * *
every 15 min
time-zone Europe/Berlin
start 2026-12-01
end 1797000000000
after orders, etl@-1d
when-exists hdfs:///in/${scheduled.date}/_SUCCESS
when-partition db.`my orders` dt=${scheduled.date}/hour=*
when-quiet /in/files for you for 10 min
when-files /in/*.csv at least 24
when-topic clicks
when-watermark count the clicks
wait-at-most 6 h
on-timeout skip
catch-up all
catch-up-max 7
overlap cancel-running
retries 2
retry-delay 5 s
deadline 2 h
late-after 3 h
on-failure https://example.com/a?b=c,d
on-late mailto:data@example.com
on-recovery command:page
on-success command:page
parallelism 4
set plain=a=b
priority -1
queue night
table.local-time-zone UTC";

fn settings(lines: &str) -> Vec<Setting> {
    let pairs = lines.lines().map(|line| line.split_once(' ').unwrap_or((line, "")));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

#[test]
fn every_setting_survives_the_way_to_a_schedule_and_back() {
    let all = settings(ALL);
    assert!(KEYS.iter().all(|key| all.iter().any(|(given, _)| given == key)));
    let schedule = to_schedule("etl", "INSERT", &all).unwrap();
    assert_eq!(of_schedule(&schedule), all);
    assert_eq!(schedule.after, ["orders", "etl@-1d"]);
    assert_eq!(
        json!(schedule.when[1..4]),
        json!([
            { "kind": "partition", "table": "db.`my orders`", "partition": "dt=${scheduled.date}/hour=*" },
            { "kind": "quiet", "path": "/in/files for you", "for": "10 min" },
            { "kind": "files", "path": "/in/*.csv", "atLeast": 24 },
        ])
    );
    assert_eq!(schedule.configuration.0["scheduler.queue"], "night");
}

#[test]
fn every_field_of_a_schedule_has_a_setting() {
    let (full, blank) = (json!(to_schedule("a", "b", &settings(ALL)).unwrap()), json!(blank("", "")));
    let unset: Vec<_> =
        full.as_object().unwrap().keys().filter(|field| full[field] == blank[field]).collect();
    assert_eq!(unset, ["group"]);
    assert_eq!(of_schedule(&to_schedule("a", "b", &settings("overlap skip\nretries 0")).unwrap()), []);
}

#[test]
fn values_may_be_written_as_in_sql() {
    let given = settings("set 'a.b' = 'c d'\nwhen-partition t dt = '1', h = 2\nwhen-quiet '/in' for '1 h'");
    let expected = settings("when-partition t dt = '1', h = 2\nwhen-quiet /in for 1 h\na.b c d");
    assert_eq!(of_schedule(&to_schedule("etl", "", &given).unwrap()), expected);
}

#[test]
fn a_bad_setting_is_named_with_what_was_expected() {
    for (lines, expected) in [
        ("timezone UTC", "there is no setting `timezone`; did you mean `time-zone`?"),
        ("author me", "there is no setting `author`; there are cron, every, "),
        ("retries=2", "expected a space after `retries`, not `=`"),
        ("retries -1", "`retries` cannot be `-1`: expected a whole number"),
        ("overlap both", "`overlap` cannot be `both`: expected `skip`, `queue`, `cancel-running` or `allow`"),
        ("retries 1\nretries 1", "`retries` is set twice"),
        ("queue a\nset scheduler.queue=b", "`scheduler.queue` is set twice"),
        ("set s3cret", "`set` needs an option and its value"),
        ("when-partition dt=1", "`when-partition` cannot be `dt=1`: expected a table and a partition"),
        ("when-quiet /in", "`when-quiet` cannot be `/in`: expected a path and a duration"),
        ("when-files /in at least two", "`when-files` cannot be `/in at least two`: expected a path and"),
    ] {
        let error = to_schedule("etl", "", &settings(lines)).unwrap_err();
        assert!(error.message.starts_with(expected), "{lines}: {error}");
        assert_eq!(error.index, lines.lines().count() - 1);
    }
}

#[test]
fn a_refused_field_leads_to_its_setting() {
    let all = settings(ALL);
    for (field, key) in [
        ("timeZone", "time-zone"),
        ("after[1]", "after"),
        ("when", "when-exists"),
        ("when[2]", "when-quiet"),
        ("notify[1]", "on-late"),
        ("configuration[scheduler.queue]", "queue"),
        ("configuration[plain]", "set"),
    ] {
        assert_eq!(all[origin(&all, field).unwrap()].0, key);
    }
    assert_eq!((origin(&all, "after[2]"), origin(&all, "name")), (None, None));
}
