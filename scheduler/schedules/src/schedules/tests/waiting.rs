//! Tests of runs that wait for other schedules and for data.

use serde_json::{Value, json};

use super::{
    super::*,
    site::{Site, everything, time},
};

fn orders_and(mut report: Value) -> Site {
    report["name"] = json!("report");
    Site::new(json!([{ "name": "orders", "cron": "0 2 * * *" }, report]))
}

/// A daily schedule `etl` that waits for a file.
fn awaiting_a_file(mut fields: Value) -> Site {
    (fields["cron"], fields["when"]) = (json!("0 2 * * *"), json!([{ "kind": "exists", "path": "/in" }]));
    Site::new(json!([fields]))
}

#[test]
fn a_run_waits_for_its_upstream_and_then_for_data() {
    let mut site = orders_and(json!({ "after": ["orders"], "when": [{ "kind": "exists", "path": "/in" }] }));
    site.until("01-01 03:00");
    assert_eq!(site.runs("report"), ["01-01 02:00 WAITING: waits for `orders` of 2027-01-01 02:00:00"]);
    assert_eq!(site.release("report", "01-01 02:00"), Err(Refusal::NotAwaited));
    site.elect();
    site.finish("orders");
    assert!(site.record("report").open_runs().all(|(_, run)| run.awaits_data() && run.reason().is_none()));
    site.release("report", "01-01 02:00").unwrap();
    assert_eq!(site.runs("report"), ["01-01 02:00 RUNNING"]);
    assert_eq!(site.record("report").lateness.newest_ms, 0, "waiting is not the leader's delay");
    assert_eq!(site.release("report", "01-01 02:00"), Err(Refusal::NotAwaited));
}

#[test]
fn the_newest_time_at_or_before_the_offset_counts() {
    let mut site = Site::new(json!([
        { "name": "hourly", "cron": "@hourly" },
        { "name": "report", "cron": "30 2 * * *", "after": ["hourly@-1h", "hourly@+1h"] },
    ]));
    for (until, finishing) in [("01-01 01:00", 1), ("01-01 02:00", 0)] {
        site.until(until);
        site.end("hourly", finishing);
    }
    site.until("01-01 03:00");
    assert_eq!(site.runs("report"), ["01-01 02:30 WAITING: waits for `hourly` of 2027-01-01 03:00:00"]);
    site.finish("hourly");
    assert_eq!(site.runs("report"), ["01-01 02:30 RUNNING"]);
}

#[test]
fn an_upstream_that_will_not_succeed_ends_the_run_by_name() {
    let mut site = orders_and(json!({ "after": ["orders"], "retries": 3 }));
    site.until("01-01 02:00");
    site.fail("orders");
    site.until("01-03 02:00");
    site.request(Command::Cancel { schedule: "orders".to_owned(), only_backfill: false, at: site.now })
        .unwrap();
    site.backfill("report", "2026-12-31", "01-01", 1);
    let expected = [
        "01-01 02:00 FAILED: its upstream `orders` of 2027-01-01 02:00:00 has failed",
        "01-02 02:00 FAILED: its upstream `orders` of 2027-01-02 02:00:00 was cancelled",
        "01-03 02:00 SKIPPED: its upstream `orders` of 2027-01-03 02:00:00 was skipped",
        "12-31 02:00 FAILED: its upstream `orders` of 2026-12-31 02:00:00 has no run that is remembered: \
         backfill or trigger it",
    ];
    assert_eq!(site.runs("report"), expected);
    assert!(site.started.iter().all(|(name, _)| name == "orders"));
}

#[test]
fn a_retry_or_a_pause_of_the_upstream_is_waited_for() {
    let orders = json!({ "name": "orders", "cron": "0 2 * * *", "retries": 1 });
    let mut site = Site::new(json!([orders, { "name": "report", "after": ["orders"] }]));
    site.request(Command::Pause { schedule: "orders".to_owned() }).unwrap();
    site.until("01-01 05:00");
    assert!(site.newest("report").ends_with("02:00:00, which is paused"));
    site.request(Command::Resume { schedule: "orders".to_owned(), at: site.now }).unwrap();
    site.fail("orders");
    site.until("01-01 05:01");
    assert!(site.newest("report").ends_with("WAITING: waits for `orders` of 2027-01-01 02:00:00"));
    site.finish("orders");
    assert_eq!(site.runs("report"), ["01-01 02:00 RUNNING"]);
}

#[test]
fn an_upstream_that_ran_before_it_had_a_downstream_counts() {
    let mut site = Site::new(json!([{ "name": "orders", "cron": "0 2 * * *" }]));
    site.until("01-01 03:00");
    site.finish("orders");
    assert!(site.record("orders").history.outcomes.is_empty(), "a success costs no memory");
    site.trigger("orders", "01-01 03:00");
    site.fail("orders");
    site.apply(json!([{ "name": "report", "cron": "0 6 * * *", "after": ["orders"] }]), &[]).unwrap();
    site.until("01-01 06:00");
    assert_eq!(site.runs("report"), ["01-01 06:00 RUNNING"], "a trigger for another time does not count");
}

#[test]
fn a_backfill_of_a_thousand_keeps_the_order_of_dependencies() {
    let mut site = orders_and(json!({ "after": ["orders", "report@-1d"] }));
    let (from, to) = ("2024-04-06", "01-01");
    site.backfill("orders", from, to, 4);
    site.backfill("report", from, to, 4);
    // All of `orders` goes first, so `report` needs outcomes from far behind the kept runs.
    site.finish_all();
    let reports: Vec<_> = site.started.iter().filter(|(name, _)| name == "report").collect();
    assert!(reports.len() == 1_000 && reports.is_sorted());
    assert_eq!(site.record("report").ends, [(RunStatus::Finished, 1_000)].into());
    for (from, to) in [("2021-01-01", "2023-09-01"), ("2018-01-01", "2020-09-01")] {
        site.backfill("orders", from, to, 4);
        site.finish_all();
    }
    let kept = site.record("orders").history.outcomes.within(&(time("2000-01-01")..=site.now));
    assert!(kept.len() <= 2_000 && kept[0].time == time("2018-01-01 02:00"), "the latest runs are kept");
}

#[test]
fn a_queue_and_a_catch_up_do_not_wait_for_each_other() {
    let fields = json!({ "every": "1 h", "after": ["etl@-1h"], "overlap": "queue", "catchUp": "all" });
    let mut site = Site::new(json!([fields]));
    site.until("01-01 02:00");
    site.jump("01-01 04:30");
    site.finish_all();
    assert_eq!(site.record("etl").ends, [(RunStatus::Finished, 4)].into());
}

#[test]
fn a_file_that_never_comes_holds_up_no_later_day() {
    let mut site = awaiting_a_file(json!({}));
    site.until("01-04 02:00");
    for day in ["01-04 02:00", "01-03 02:00", "01-02 02:00"] {
        site.release("etl", day).unwrap();
    }
    site.finish("etl");
    site.until("01-05 02:00");
    let expected = [
        "01-01 02:00 WAITING",
        "01-02 02:00 RUNNING",
        "01-03 02:00 WAITING: waits for another run of the schedule to end",
        "01-04 02:00 FINISHED",
        "01-05 02:00 SKIPPED: the run before was still going",
    ];
    assert_eq!(site.runs("etl"), expected);
    site.finish_all();
    site.until("06-01 02:00");
    assert_eq!(site.record("etl").open_runs().count(), 100);
    assert_eq!(site.newest("etl"), "06-01 02:00 SKIPPED: 100 runs were waiting");
}

#[test]
fn the_other_overlap_policies_count_a_waiting_run() {
    let after_two_days = |overlap: &str| {
        let mut site = awaiting_a_file(json!({ "overlap": overlap }));
        site.until("01-02 02:00");
        site.runs("etl").join(", ")
    };
    assert_eq!(after_two_days("queue"), "01-01 02:00 WAITING");
    assert_eq!(after_two_days("allow"), "01-01 02:00 WAITING, 01-02 02:00 WAITING");
    let replaced = "01-01 02:00 CANCELED: a later run has taken its place, 01-02 02:00 WAITING";
    assert_eq!(after_two_days("cancel-running"), replaced);
}

#[test]
fn a_timeout_fails_skips_or_starts_the_run() {
    let reason = "timed out after 6 h: waits for `orders` of 2027-01-01 02:00:00";
    for (policy, expected) in [
        ("fail", format!("FAILED: {reason}")),
        ("skip", format!("SKIPPED: {reason}")),
        ("run", "RUNNING".into()),
    ] {
        let when = json!([{ "kind": "exists", "path": "/in" }]);
        let fields = json!({ "after": ["orders"], "when": when, "waitAtMost": "6 h", "onTimeout": policy });
        let mut site = orders_and(fields);
        site.until("01-01 07:59:59");
        assert!(site.newest("report").contains("WAITING"));
        site.sleep(1);
        assert_eq!(site.runs("report"), [format!("01-01 02:00 {expected}")]);
    }
}

#[test]
fn a_leader_that_was_away_looks_once_more_before_a_timeout() {
    let mut site = awaiting_a_file(json!({ "waitAtMost": "1 h" }));
    site.until("01-01 03:00");
    assert_eq!(site.newest("etl"), "01-01 02:00 FAILED: timed out after 1 h: waits for data");
    site.until("01-02 02:00");
    site.jump("01-02 09:00");
    assert_eq!(site.newest("etl"), "01-02 02:00 WAITING");
    site.until("01-02 09:00:10");
    assert!(site.newest("etl").contains("FAILED"));
}

#[test]
fn a_pause_holds_a_waiting_run_and_the_deadline_counts_from_its_release() {
    let mut site = awaiting_a_file(json!({ "deadline": "1 h" }));
    site.until("01-01 05:00");
    site.request(Command::Pause { schedule: "etl".to_owned() }).unwrap();
    site.release("etl", "01-01 02:00").unwrap();
    site.until("01-01 07:00");
    assert_eq!(site.runs("etl"), ["01-01 02:00 WAITING: waits for the schedule to be resumed"]);
    site.request(Command::Resume { schedule: "etl".to_owned(), at: site.now }).unwrap();
    site.until("01-01 07:59");
    assert_eq!(site.runs("etl"), ["01-01 02:00 RUNNING"]);
    site.until("01-01 08:00");
    assert_eq!(site.runs("etl"), ["01-01 02:00 FAILED: it has not ended within its deadline"]);
}

#[test]
fn a_trigger_waits_for_nothing_and_does_not_double_a_waiting_run() {
    let mut site = awaiting_a_file(json!({}));
    site.until("01-01 03:00");
    for _ in 0..2 {
        let (schedule, key) = ("etl".to_owned(), Some("k".to_owned()));
        site.request(Command::Trigger {
            schedule,
            time: time("01-01 02:00"),
            key,
            parameters: Default::default(),
            at: site.now,
        })
        .unwrap();
    }
    site.trigger("etl", "01-01 03:00");
    assert_eq!(site.runs("etl"), ["01-01 02:00 RUNNING", "01-01 03:00 RUNNING"]);
}

#[test]
fn a_waiting_run_follows_a_replaced_definition() {
    let mut site = awaiting_a_file(json!({}));
    site.apply(json!([{ "name": "orders", "cron": "0 2 * * *" }]), &[]).unwrap();
    site.until("01-01 03:00");
    site.apply(json!([{ "cron": "0 2 * * *", "after": ["orders"] }]), &[]).unwrap();
    assert!(site.newest("etl").contains("waits for `orders`"));
    site.apply(json!([{ "cron": "0 2 * * *" }]), &["orders"]).unwrap();
    assert_eq!(site.runs("etl"), ["01-01 02:00 RUNNING"]);
}

fn arrive(site: &mut Site, path: &str, at: &str) {
    let mut report = json!(site.record("load").arrivals.report_of(None));
    report["new"] = json!([(time(at), Arrival::Path { path: path.to_owned() })]);
    let report = serde_json::from_value(report).unwrap();
    site.request(Command::Arrive { schedule: "load".to_owned(), report, at: site.now }).unwrap();
}

#[test]
fn an_arrival_from_before_a_restore_runs_only_if_it_is_rerun() {
    use crate::schedules::arrivals::{Match, Source};

    let mut site = Site::new(json!([
        {
            "name": "load", "when": [{ "kind": "exists", "path": "/in/*" }], "start": "2027-01-01",
            "script": "load '${arrival.name}'",
        },
        { "name": "clean", "after": ["load"], "script": "clean '${arrival.name}'" },
    ]));
    site.until("01-02 00:00");
    site.request(site.record("load").suspension(site.now).unwrap()).unwrap();
    site.until("01-03 00:00");
    site.request(Command::Resume { schedule: "load".to_owned(), at: site.now }).unwrap();
    let files = [("/in/a", "01-01 12:00"), ("/in/b", "01-02 12:00")].map(|(path, at)| Match {
        path: path.to_owned(),
        partition: Vec::new(),
        modified: time(at),
        first_seen: time(at),
    });
    for _ in 0..3 {
        let record = site.record("load");
        let report =
            Source::of(&record.schedule).unwrap().report(&record.arrivals, files.to_vec(), 1, site.now);
        site.request(Command::Arrive { schedule: "load".to_owned(), report, at: site.now }).unwrap();
        site.finish_all();
    }
    assert_eq!(site.written, ["load 'b'", "clean 'b'"]);
    site.rerun("load", &everything(true));
    site.finish_all();
    assert_eq!(site.written[2..], ["load 'a'", "clean 'a'"]);
}

#[test]
fn followers_get_each_arrival_once_and_after_their_upstream() {
    let mut site = Site::new(json!([
        { "name": "load", "when": [{ "kind": "exists", "path": "/in/*" }], "script": "load '${arrival.name}'" },
        { "name": "clean", "after": ["load"], "script": "clean '${arrival.name}'" },
        { "name": "report", "after": ["clean"], "script": "report '${arrival.name}'" },
    ]));
    let report = site.record("report");
    let sample = substitute(&report.schedule, &report.timing().unwrap(), site.now);
    assert_eq!(sample.unwrap(), "report 'sample'", "a follower's script can be validated");
    for (path, finishing) in [("/in/a", 1), ("/in/b", 0), ("/in/c", 1)] {
        arrive(&mut site, path, "01-01");
        site.end("load", finishing);
    }
    site.elect();
    site.finish_all();
    assert_eq!(site.written, ["load 'a'", "load 'c'", "clean 'a'", "clean 'c'", "report 'a'", "report 'c'"]);
    site.rerun("load", &everything(true));
    site.finish_all();
    assert_eq!(site.written[6..], ["load 'b'", "clean 'b'", "report 'b'"]);
}

#[test]
fn a_daily_run_waits_for_an_arrival_of_its_own_day() {
    let mut site = Site::new(json!([
        { "name": "load", "when": [{ "kind": "exists", "path": "/in/*" }] },
        { "name": "report", "cron": "0 6 * * *", "after": ["load"] },
    ]));
    arrive(&mut site, "/in/1", "01-01");
    site.until("01-01 06:00");
    site.finish_all();
    site.until("01-02 09:00");
    assert!(site.newest("report").starts_with("01-02 06:00 WAITING: waits for `load`"));
    arrive(&mut site, "/in/2", "01-02");
    site.finish_all();
    assert_eq!(site.runs("report"), ["01-01 06:00 FINISHED", "01-02 06:00 FINISHED"]);
}

#[test]
fn an_earlier_arrival_passes_the_later_one_that_waits_for_it() {
    let mut site = Site::new(json!([
        { "name": "load", "when": [{ "kind": "exists", "path": "/in/*" }], "overlap": "allow" },
        { "name": "sum", "after": ["load", "sum@-1d"], "script": "${scheduled.day}" },
    ]));
    arrive(&mut site, "/in/2", "01-02");
    arrive(&mut site, "/in/1", "01-01");
    site.finish_all();
    assert_eq!(site.written[2..], ["01", "02"]);
}

#[test]
fn a_proposal_about_a_run_is_repeated_only_if_it_gets_lost() {
    let mut site = Site::new(json!([{ "name": "a", "cron": "@daily" }, { "name": "b", "after": ["a"] }]));
    let times = ["01-02", "01-03", "01-04"].map(time).to_vec();
    let backfill = Command::Backfill { schedule: "b".to_owned(), times, at_once: 3, key: None, at: site.now };
    site.commit(backfill).unwrap();
    let proposals = site.due_queue.due(&site.state, site.now);
    let [ScheduleAction::Propose(first), _, _] = &proposals[..] else { panic!("{proposals:?}") };
    site.commit(first.clone()).unwrap();
    assert_eq!(site.due_queue.due(&site.state, site.now), []);
    let retry = site.due_queue.deadline().unwrap();
    assert_eq!(
        (retry.since_ms(site.now), site.due_queue.due(&site.state, retry)),
        (30_000, proposals[1..].to_vec())
    );
}
