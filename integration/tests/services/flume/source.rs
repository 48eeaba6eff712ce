//! Tests the source with an agent's Avro sink sending to it.

use thalweg_integration::{
    deployment::Deployment,
    expect::{assert_contains, failure},
    flume::{Agent, Flow, free_port},
    wait::until,
};

use super::jobs::Testbed;

const COPY: &str = "INSERT INTO output SELECT id FROM events";

fn flow_to(port: u16, more: &str) -> Flow {
    Flow::new("type=http", &format!("type=avro hostname=127.0.0.1 port={port} {more}"))
}

fn events(ports: &str) -> String {
    format!("CREATE TABLE events (id INT) WITH ('connector' = 'flume', 'port' = '{ports}', 'format' = 'csv')")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_event_is_lost_when_the_worker_or_the_agent_is_killed() {
    const BATCH: usize = 50;
    let ports = [free_port(), free_port()];
    let flows = ports.map(|port| flow_to(port, &format!("batch-size={BATCH}")).durable());
    let (agent, testbed) = (Agent::start(&flows).unwrap(), Testbed::start().await);
    let _job = testbed.submit(&events(&format!("{};{}", ports[0], ports[1])), COPY).await;
    for (round, first) in [0, 2000].into_iter().enumerate() {
        flows[0].post(first..first + 1000).await.unwrap();
        flows[1].post(first + 1000..first + 2000).await.unwrap();
        testbed.output(first + 200).await;
        match round {
            0 => testbed.kill_worker().await,
            _ => agent.crash_and_restart().unwrap(),
        }
        testbed.output(first + 2000).await;
    }
    let mut ids = testbed.output(4000).await;
    // A kill may come between a checkpoint and the agent's commit of one batch for each sink.
    assert!(ids.len() <= 4000 + 2 * flows.len() * BATCH, "{} rows", ids.len());
    ids.dedup();
    assert!(ids.into_iter().eq(0..4000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timeouts_and_a_stop_with_a_savepoint_repeat_no_event() {
    let (impatient_port, patient_port) = (free_port(), free_port());
    let impatient = flow_to(impatient_port, "connect-timeout=3000 request-timeout=3000");
    let patient = flow_to(patient_port, "connect-timeout=600000 request-timeout=600000");
    let (agent, testbed) = (Agent::start([&impatient, &patient]).unwrap(), Testbed::start().await);
    impatient.post([1, 2, 2]).await.unwrap();
    patient.post([3, 3, 4]).await.unwrap();
    let table = events(&format!("{impatient_port};{patient_port}"));
    let (client, job) =
        testbed.submit(&format!("SET 'execution.checkpointing.interval' = '1 h'; {table}"), COPY).await;
    agent.logs(&["Handshake timed out"]).await.unwrap();
    until("the agent to send its batch again", async || {
        let log = testbed.cluster.with_workers(|workers| std::fs::read_to_string(&workers[0].log))?;
        Ok(log.contains("an agent hung up before its 3 events were acknowledged"))
    })
    .await
    .unwrap();
    let savepoint = client.jobs().stop_with_savepoint(job, false).await.unwrap();
    assert_eq!(testbed.output(4).await, [1, 2, 2, 3, 3, 4]);

    impatient.post([5]).await.unwrap();
    patient.post([3, 6]).await.unwrap();
    let _job =
        testbed.submit(&format!("SET 'execution.state-recovery.path' = '{savepoint}'; {table}"), COPY).await;
    assert_eq!(testbed.output(6).await, [1, 2, 2, 3, 3, 3, 4, 5, 6]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_that_could_lose_events_or_cannot_listen_says_so() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut client = Deployment::Embedded(2).client().await;
    client.sql(&events(&free_port().to_string())).await.unwrap();
    // A query whose rows are shown as they arrive takes no checkpoints, whatever the interval.
    for interval in ["0 s", "1 s"] {
        let script = format!("SET 'execution.checkpointing.interval' = '{interval}'; SELECT * FROM events");
        assert_contains(&failure(&mut client, &script).await, &["events", "takes no checkpoints"]);
    }
    let port = taken.local_addr().unwrap().port();
    let script = format!(
        "SET 'restart-strategy.type' = 'none'; SELECT * FROM events /*+ OPTIONS('port' = '{port}') */"
    );
    assert_contains(&failure(&mut client, &script).await, &[&format!("cannot listen on `127.0.0.1:{port}`")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_job_keeps_the_events_in_its_state() {
    let port = free_port();
    let flow = flow_to(port, "");
    let (_agent, testbed) = (Agent::start([&flow]).unwrap(), Testbed::start().await);
    let pairs = "INSERT INTO output SELECT id FROM events WHERE id < 10
        UNION ALL SELECT a.id FROM events AS a JOIN events AS b ON a.id + 100 = b.id";
    let table = events(&port.to_string());
    let (mut client, job) = testbed.submit(&table, pairs).await;
    // The agent sends its second batch only when the first is acknowledged.
    for (count, batch) in [[50, 1], [51, 2]].into_iter().enumerate() {
        flow.post(batch).await.unwrap();
        testbed.output(count + 1).await;
    }
    client.jobs().cancel(job).await.unwrap();
    client.wait(job).await.unwrap_err();

    for (option, value) in
        [("num-retained", "2"), ("externalized-checkpoint-retention", "DELETE_ON_CANCELLATION")]
    {
        let option = format!("execution.checkpointing.{option}");
        let error = failure(&mut client, &format!("SET '{option}' = '{value}'; {pairs}")).await;
        assert_contains(&error, &["events", "only copy", &option]);
        client.sql(&format!("RESET '{option}'")).await.unwrap();
    }
    let restore =
        format!("SET 'execution.state-recovery.path' = '{}'; {table}", testbed.newest_checkpoint(job));
    let _job = testbed.submit(&restore, pairs).await;
    flow.post([150]).await.unwrap();
    assert!(testbed.output(3).await.contains(&50));
}
