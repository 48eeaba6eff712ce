//! Runs the example program `orders` with a real Kafka and PostgreSQL, and kills random processes under it.

use std::{collections::BTreeSet, fs, time::Duration};

use anyhow::{Context as _, Result, ensure};
use chrono::DateTime;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde_json::{Value, json};
use thalweg_integration::{
    binary::{binary, built},
    kafka::{Kafka, Topics},
    logs::WithLogs as _,
    postgres::Postgres,
    processes::{Cluster, ClusterConfig},
    random, wait,
};
use tokio::{process::Command, task::block_in_place};

const KILLS: i64 = 50;
const ORDERS_PER_KILL: i64 = 200;
const ORDERS: i64 = KILLS * ORDERS_PER_KILL;
const CUSTOMERS: i64 = 97;
const PARTITIONS: i32 = 2;
const WORKERS: usize = 2;

/// An order is placed in every tenth of a second, which is the unit of all times here. It must be paid within
/// 600. Of three orders, one is never paid, one in time, and one too late.
const DELAYS: [Option<i64>; 3] = [None, Some(300), Some(900)];

#[derive(Debug, Clone, Copy)]
enum Victim {
    Worker,
    /// The child process of one of the program's operators.
    Operator,
    Leader,
    Postgres,
    Kafka,
}

struct Testbed {
    kafka: Kafka,
    postgres: Postgres,
    cluster: Cluster,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_order_has_one_outcome_after_fifty_kills() {
    let seed = random::seed();
    eprintln!("seed {seed}");
    let folder = tempfile::tempdir().unwrap();
    let mut config = ClusterConfig { members: 3, ..ClusterConfig::new(binary(), WORKERS, 1) };
    config.environment.push(("THALWEG_EXAMPLE".to_owned(), "orders".to_owned()));
    for (name, value) in [
        ("security.user-code.enabled", "true"),
        ("execution.checkpointing.dir", &format!("file://{}", folder.path().display())),
    ] {
        config.options.0.insert(name.to_owned(), value.to_owned());
    }
    let (kafka, postgres) = (Kafka::start(&[]).unwrap(), Postgres::start().unwrap());
    let testbed = Testbed { kafka, postgres, cluster: Cluster::start(config).await.unwrap() };
    let result = testbed.run(&mut StdRng::seed_from_u64(seed)).await;
    result.with_logs(|| testbed.cluster.logs()).unwrap();
}

impl Testbed {
    async fn run(&self, random: &mut StdRng) -> Result<()> {
        let topics = self.kafka.topics().await?;
        for topic in ["orders", "payments", "outcomes"] {
            topics.create(topic, PARTITIONS).await?;
        }
        let customers = format!("SELECT id, 'c' || id FROM generate_series(0, {CUSTOMERS}) id");
        let table = "CREATE TABLE customers (id BIGINT PRIMARY KEY, name TEXT)";
        self.postgres.sql(&format!("{table}; INSERT INTO customers {customers}")).await?;
        let job = self.submit().await?;

        for kill in 0..KILLS {
            let is_running = async || Ok(self.cluster.get(&job).await?["state"] == "RUNNING");
            wait::until("the job to run", is_running).await?;
            let operator =
                wait::until_some("an operator's process", async || Ok(self.operator(random))).await?;
            write(&self.kafka.topics().await?, kill * ORDERS_PER_KILL..(kill + 1) * ORDERS_PER_KILL).await?;
            // The kill comes at any point of a checkpoint interval or two.
            tokio::time::sleep(Duration::from_millis(random.random_range(0..1_000))).await;
            let victim = match random.random_range(0..20) {
                0..7 => Victim::Worker,
                7..14 => Victim::Operator,
                14..17 => Victim::Leader,
                17..19 => Victim::Postgres,
                _ => Victim::Kafka,
            };
            eprintln!("kill {kill}: {victim:?}");
            self.kill(victim, random.random_range(0..WORKERS), operator).await?;
        }

        let topics = self.kafka.topics().await?;
        write(&topics, ORDERS..ORDERS + 900).await?;
        end_event_time(&topics).await?;
        let distinct = async || anyhow::Ok(BTreeSet::from_iter(topics.values("outcomes").await?).len());
        wait::until("all outcomes", async || Ok(distinct().await? >= ORDERS as usize)).await?;
        // An outcome that is written twice would be in a later transaction.
        let completed = async || {
            let checkpoints = self.cluster.get(&format!("{job}/checkpoints")).await?;
            checkpoints["latest"]["completed"]["id"].as_u64().context("no checkpoint has completed")
        };
        let last = wait::until_some("a checkpoint", async || completed().await.map(Some)).await?;
        wait::until("two more checkpoints", async || Ok(completed().await? >= last + 2)).await?;
        check(&topics.values("outcomes").await?)
    }

    /// Returns the job's REST path.
    async fn submit(&self) -> Result<String> {
        let (host, port) = self.postgres.server.rsplit_once(':').context("expected `host:port`")?;
        let output = Command::new(built("thalweg-examples"))
            .env("THALWEG_EXAMPLE", "orders")
            .args(["run", "-d", "-p", "2", "-m", &self.cluster.address])
            .arg(format!("-Pkafka={}", self.kafka.bootstrap))
            .arg(format!("-Ppostgres=host={host} port={port} user=alice password=alice-secret dbname=shop"))
            .args([
                "-Dexecution.checkpointing.interval=400 ms",
                "-Dexecution.checkpointing.tolerable-failed-checkpoints=1000",
                "-Drestart-strategy.type=fixed-delay",
                "-Drestart-strategy.fixed-delay.attempts=1000",
                "-Drestart-strategy.fixed-delay.delay=100 ms",
            ])
            .output()
            .await?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let stdout = String::from_utf8(output.stdout)?;
        Ok(format!("/v1/jobs/{}", stdout.split_whitespace().last().context("no job id was printed")?))
    }

    /// Picks a child process of a worker.
    fn operator(&self, random: &mut StdRng) -> Option<libc::pid_t> {
        let worker = self.cluster.with_workers(|workers| workers[random.random_range(0..WORKERS)].pid);
        let children = children(worker);
        (!children.is_empty()).then(|| children[random.random_range(0..children.len())])
    }

    async fn kill(&self, victim: Victim, worker: usize, operator: libc::pid_t) -> Result<()> {
        match victim {
            Victim::Worker => {
                self.cluster.kill_worker(worker);
                self.cluster.replace_worker(worker).await
            }
            Victim::Operator => {
                let workers =
                    self.cluster.with_workers(|all| all.iter().map(|it| it.pid).collect::<Vec<_>>());
                if workers.into_iter().any(|worker| children(worker).contains(&operator)) {
                    // SAFETY: the call only sends a signal, to a child of a worker that this test has started.
                    unsafe { libc::kill(operator, libc::SIGKILL) };
                    return Ok(());
                }
                // The operator has ended with an earlier attempt.
                Box::pin(self.kill(Victim::Worker, worker, operator)).await
            }
            Victim::Leader => {
                let leader = self.cluster.leader(&[]).await?;
                self.cluster.with_job_managers(|members| members[leader].kill());
                self.cluster.replace_job_manager(leader).await
            }
            Victim::Postgres => {
                block_in_place(|| self.postgres.stop().and_then(|()| self.postgres.restart()))
            }
            Victim::Kafka => block_in_place(|| self.kafka.kill().and_then(|()| self.kafka.restart())),
        }
    }
}

fn children(parent: u32) -> Vec<libc::pid_t> {
    let line = format!("\nPPid:\t{parent}\n");
    let ids = fs::read_dir("/proc").unwrap().flatten().filter_map(|it| it.file_name().to_str()?.parse().ok());
    ids.filter(|id| fs::read_to_string(format!("/proc/{id}/status")).is_ok_and(|it| it.contains(&line)))
        .collect()
}

fn timestamp(time: i64) -> String {
    DateTime::from_timestamp_millis(100 * time).unwrap().format("%F %T%.3f").to_string()
}

fn order(id: i64, time: i64) -> String {
    json!({ "id": id, "customer": id.rem_euclid(CUSTOMERS), "placed": timestamp(time) }).to_string()
}

fn payment(id: i64, time: i64) -> String {
    json!({ "order_id": id, "paid": timestamp(time) }).to_string()
}

/// Writes the orders and the payments of a range of time.
async fn write(topics: &Topics, times: std::ops::Range<i64>) -> Result<()> {
    let orders = times.clone().filter(|id| *id < ORDERS).map(|id| order(id, id));
    let payments = times.flat_map(|time| {
        let ids = DELAYS.into_iter().flatten().map(move |delay| time - delay);
        let is_due = move |id: &i64| (0..ORDERS).contains(id) && DELAYS[*id as usize % 3] == Some(time - id);
        ids.filter(is_due).map(move |id| payment(id, time))
    });
    send(topics, "orders", orders.collect()).await?;
    send(topics, "payments", payments.collect()).await
}

/// Moves the watermark of every partition past all timers, with an order and a payment that stay pending.
async fn end_event_time(topics: &Topics) -> Result<()> {
    send(topics, "orders", vec![order(-1, 2 * ORDERS); PARTITIONS as usize]).await?;
    send(topics, "payments", vec![payment(-2, 2 * ORDERS); PARTITIONS as usize]).await
}

async fn send(topics: &Topics, topic: &str, values: Vec<String>) -> Result<()> {
    let records = (0..PARTITIONS).cycle().zip(&values).map(|(to, value)| (to, None, Some(value.as_str())));
    topics.write(topic, &records.collect::<Vec<_>>()).await
}

fn check(outcomes: &[String]) -> Result<()> {
    let mut outcomes =
        outcomes.iter().map(|it| serde_json::from_str(it)).collect::<Result<Vec<Value>, _>>()?;
    outcomes.sort_by_key(|outcome| outcome["id"].as_i64());
    for (id, outcome) in (0..).zip(&outcomes) {
        let status = if id % 3 == 1 { "Paid" } else { "Expired" };
        let expected = json!({ "id": id, "customer": format!("c{}", id % CUSTOMERS), "status": status });
        ensure!(*outcome == expected, "expected {expected}, found {outcome}");
    }
    ensure!(outcomes.len() == ORDERS as usize, "there are {} outcomes", outcomes.len());
    Ok(())
}
