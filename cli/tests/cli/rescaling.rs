//! Rescales that would repeat rows.

use std::fs;

use crate::{quorum::Quorum, site::wait_until};

#[test]
fn a_new_leader_refuses_to_rescale_a_large_scan_whose_files_were_replaced() {
    let quorum = Quorum::new();
    let (site, all) = (&quorum.site, quorum.all());
    site.configure("high-availability.storageDir: file://$SITE/shared");
    site.configure("execution.checkpointing.dir: file://$SITE/checkpoints");
    let mut members = quorum.start_three().map(Some);
    let _worker = site.start_server("worker", &["worker", "--slots", "2", "-m", &all]);
    // The names of these files make the graph too large for the quorum's log.
    let file = |number: u32| format!("ids/{number:0100}.csv");
    for number in 0..1_000 {
        site.write(&file(number), "1\n");
    }
    site.write(
        "slow.sql",
        "SET 'execution.runtime-mode' = 'STREAMING'; SET 'execution.checkpointing.interval' = '1 s';
         SET 'table.exec.source.rows-per-second' = '1';
         CREATE TABLE ids (id INT) WITH ('connector' = 'filesystem', 'path' = '$SITE/ids', 'format' = 'csv');
         CREATE TABLE nowhere (id INT) WITH ('connector' = 'blackhole');
         INSERT INTO nowhere SELECT id FROM ids;",
    );
    let started = quorum.succeed(&["run", "-d", "-p", "1", "slow.sql"]);
    let job = started.split_whitespace().next_back().unwrap();
    let is_running = |listed: &String| listed.contains("(RUNNING)");
    wait_until("the job", || quorum.succeed(&["list"]), is_running);

    members[quorum.leader() - 1] = None;
    wait_until("the new leader", || site.run(&["list", "-m", &all]).stdout, is_running);
    fs::rename(site.path(&file(999)), site.path("ids/compacted.csv")).unwrap();
    let refused = site.run(&["rescale", "-p", "2", job, "-m", &all]).stderr;
    assert!(refused.contains("compacted.csv` may repeat its rows"), "{refused}");
}
