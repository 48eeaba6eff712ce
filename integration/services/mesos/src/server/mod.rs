//! The program: a port for each master, a port for the control API, and the clock.

mod request;
mod scheduler;
mod operator;
mod master;

use std::{
    convert::Infallible,
    io::Write as _,
    net::{Ipv4Addr, SocketAddrV4, TcpListener},
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, Result};
use axum::{
    Json, Router,
    http::StatusCode,
    routing::{get, post},
};
use clap::Parser as _;
use master::Port;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{
    cluster::{Agent, Cluster},
    executor::{Reaper, http_client},
    fault::Fault,
    flags::Flags,
};

const TICK: Duration = Duration::from_millis(20);
/// The last byte of the first master's address. Agents have those below it.
const FIRST_MASTER: u8 = 201;

type Shared = Arc<Mutex<Cluster>>;

/// The line that the program prints when it is ready.
#[derive(Serialize, Deserialize)]
pub struct Addresses {
    pub masters: Vec<String>,
    pub control: String,
}

/// Runs masters and agents by the process's arguments. Returns only if they cannot start.
#[tokio::main]
pub async fn main() -> ExitCode {
    let Err(error) = serve(Flags::parse()).await;
    eprintln!("mesos-master: {error:#}");
    ExitCode::FAILURE
}

async fn serve(flags: Flags) -> Result<Infallible> {
    // A network of its own, so that nobody takes a master's port while it is down.
    let network: [u8; 2] = [rand::random_range(100..250), rand::random()];
    let address = |host: u8| Ipv4Addr::new(127, network[0], network[1], host);
    let (mut listeners, mut masters) = (Vec::new(), Vec::new());
    for index in 0..flags.masters {
        let wanted =
            SocketAddrV4::new(address(FIRST_MASTER + index), if index == 0 { flags.port } else { 0 });
        let listener = TcpListener::bind(wanted).with_context(|| format!("cannot listen on {wanted}"))?;
        masters.push(SocketAddrV4::new(*wanted.ip(), listener.local_addr()?.port()));
        listeners.push(listener);
    }
    let control = tokio::net::TcpListener::bind((address(FIRST_MASTER), 0)).await?;
    let addresses = Addresses {
        masters: masters.iter().map(ToString::to_string).collect(),
        control: control.local_addr()?.to_string(),
    };

    let (reaper, client) = (Arc::new(Reaper::start()?), http_client()?);
    let agent =
        |index: u8| Agent::new(index.into(), address(index + 1), &flags, reaper.clone(), client.clone());
    let agents = (0..flags.agents).map(agent).collect::<Result<_>>()?;
    let (progress, mut steps) = tokio::sync::mpsc::unbounded_channel();
    let cluster = Arc::new(Mutex::new(Cluster::new(flags.clone(), masters, agents, progress)));
    let ports = listeners.into_iter().enumerate().map(|(index, on)| Port::open(index, on, cluster.clone()));
    let routes = control_routes(&cluster, ports.collect::<Result<_>>()?);
    tokio::spawn(axum::serve(control, routes).into_future());
    if flags.end_with_stdin {
        std::thread::spawn(|| {
            std::io::copy(&mut std::io::stdin(), &mut std::io::sink()).ok();
            std::process::exit(0)
        });
    }
    writeln!(std::io::stdout(), "{}", serde_json::to_string(&addresses)?)?;

    let mut clock = tokio::time::interval(TICK);
    clock.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = clock.tick() => cluster.lock().tick(),
            Some((task, step)) = steps.recv() => cluster.lock().progress(task, step),
        }
    }
}

fn control_routes(cluster: &Shared, ports: Arc<[Port]>) -> Router {
    let [observed, counted, cluster] = [(); 3].map(|()| cluster.clone());
    let inject = async move |Json(fault): Json<Fault>| {
        if let Fault::FailOver { election_ms, .. } = fault {
            let leader = cluster.lock().election.winner;
            let closed = ports[leader].close().await;
            let injected = cluster.lock().inject(&fault);
            closed.reopen_after(Duration::from_millis(election_ms)).await;
            return injected.map_err(bad_fault);
        }
        cluster.lock().inject(&fault).map_err(bad_fault)
    };
    Router::new()
        .route("/fault", post(inject))
        .route("/state", get(async move || Json(observed.lock().report())))
        .route("/started", get(async move || Json(counted.lock().started_tasks())))
}

fn bad_fault(error: anyhow::Error) -> (StatusCode, String) {
    (StatusCode::BAD_REQUEST, error.to_string())
}
