//! Tests clusters that use mutual TLS: leader failover, errors for bad certificates, and encryption on the wire.

use std::{
    process::Stdio,
    sync::{Arc, Mutex},
};

use thalweg_graph::Options;
use thalweg_integration::{
    binary::binary,
    certificates::{Authority, TlsFiles, Validity},
    processes::Cluster,
    quorum_drill::{self, Fault, QuorumDrill},
    random,
    tls::{TIMEOUT, TlsSetup, config_file, text, thalweg, wait_for_log},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    process::Command,
    time::timeout,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_streaming_job_survives_a_leader_failover_with_tls() {
    let setup = TlsSetup::new(&[]);
    let drill = QuorumDrill {
        rows: 1_500_000.into(),
        jobs: 1,
        faults: 1,
        kinds: vec![Fault::KillLeader],
        seed: random::seed(),
    };
    eprintln!("seed {}", drill.seed);
    let mut config = setup.config(quorum_drill::WORKERS);
    config.slots = quorum_drill::SLOTS;
    quorum_drill::run(config, drill, |job| eprintln!("{job:?}")).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_without_a_good_certificate_are_refused_and_both_sides_say_why() {
    let setup = TlsSetup::new(&[]);
    let cluster = Cluster::start(setup.config(1)).await.unwrap();
    let issue = |authority: &Authority, name: &str, validity| {
        authority.issue(&setup.folder().join(name), validity).unwrap()
    };
    let other = issue(&Authority::new().unwrap(), "other", Validity::Valid);
    let expired = issue(&setup.authority, "expired", Validity::Expired);
    // The worker with the foreign certificate trusts our CA, so only the JobManager rejects the handshake.
    let other = TlsFiles { ca: setup.files.ca.clone(), ..other };
    let none: Options = [("security.ssl.certificate", ""), ("security.ssl.key", "")].into_iter().collect();
    let off: Options = [("security.ssl.enabled", "false")].into_iter().collect();
    for (name, options, worker_error, job_manager_error) in [
        ("none", none, "set `security.ssl.certificate` to a PEM file", None),
        ("off", off, "the other side speaks TLS", Some("does not speak TLS")),
        (
            "other",
            other.options(),
            "is not signed by a CA in `security.ssl.ca` there",
            Some("`security.ssl.ca` here"),
        ),
        (
            "expired",
            expired.options(),
            "the certificate of this process has expired",
            Some("its certificate has expired"),
        ),
    ] {
        let config = config_file(
            &setup.folder().join(format!("{name}-worker")),
            &setup.options.overridden_by(&options),
        );
        let mut worker = Command::new(binary().path);
        worker.args(["worker", "-m", &cluster.address, "--config", &config]);
        let mut worker =
            worker.stderr(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        let mut worker_log = String::new();
        let mut stderr = worker.stderr.take().unwrap();
        let reading = async {
            while !worker_log.contains(worker_error) {
                let mut bytes = vec![0; 4096];
                let read = stderr.read(&mut bytes).await.unwrap();
                if read == 0 {
                    break;
                }
                worker_log.push_str(&String::from_utf8_lossy(&bytes[..read]));
            }
        };
        let _ = timeout(TIMEOUT, reading).await;
        assert!(worker_log.contains(worker_error), "{name}: {worker_log}");
        if let Some(job_manager_error) = job_manager_error {
            wait_for_log(&cluster, job_manager_error).await;
        }
        worker.kill().await.unwrap();
    }
    cluster.wait_for_workers(1).await.unwrap();
}

/// Starts a TCP proxy that records the traffic in both directions. Returns its address and the recording.
async fn wiretap(to: String) -> (String, Arc<Mutex<Vec<u8>>>) {
    let captured = Arc::new(Mutex::new(Vec::new()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let recording = Arc::clone(&captured);
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(&to).await.unwrap();
            let (from_client, to_client) = client.into_split();
            let (from_server, to_server) = server.into_split();
            tokio::spawn(forward(from_client, to_server, Arc::clone(&recording)));
            tokio::spawn(forward(from_server, to_client, Arc::clone(&recording)));
        }
    });
    (address, captured)
}

async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    recording: Arc<Mutex<Vec<u8>>>,
) {
    let mut bytes = vec![0; 64 << 10];
    while let Ok(read @ 1..) = from.read(&mut bytes).await {
        recording.lock().unwrap().extend_from_slice(&bytes[..read]);
        if to.write_all(&bytes[..read]).await.is_err() {
            break;
        }
    }
    let _ = to.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_and_rows_are_encrypted_on_the_wire() {
    for with_tls in [true, false] {
        let setup = TlsSetup::new(&[("security.ssl.enabled", if with_tls { "true" } else { "false" })]);
        let cluster = Cluster::start(setup.config(1)).await.unwrap();
        let (address, captured) = wiretap(cluster.address.clone()).await;
        let config = config_file(setup.folder(), &setup.options);
        let sql = "SELECT CONCAT('row ', v) FROM (VALUES ('visible')) AS spoken_name (v)";
        let response = thalweg(&["sql", "-m", &address, "--config", &config, "-e", sql]).await;
        assert!(text(&response).contains("row visible"), "{}", text(&response));
        let captured = captured.lock().unwrap().clone();
        assert!(captured.len() > 1000, "{} bytes were captured", captured.len());
        for words in ["spoken_name", "row visible", "HTTP/1.1"] {
            let is_visible = captured.windows(words.len()).any(|window| window == words.as_bytes());
            // The run without TLS proves that the proxy would see these strings.
            assert_eq!(is_visible, !with_tls, "`{words}`, TLS: {with_tls}");
        }
    }
}
