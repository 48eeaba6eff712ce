//! A scheduler that does only what a test tells it.

use std::{
    collections::VecDeque,
    path::Path,
    time::{Duration, Instant},
};

use reqwest::{RequestBuilder, Response};
use serde_json::{Value, json};
use thalweg_test_mesos::{Fault, Report, TestMaster, wire::Fields as _};

const TIMEOUT: Duration = Duration::from_secs(180);
pub const ROLE: &str = "etl";

pub struct Mesos {
    pub master: TestMaster,
    pub folder: tempfile::TempDir,
    pub client: reqwest::Client,
}

impl Mesos {
    /// Unless `flags` say otherwise, there is one agent, and no update is repeated and no offer is late.
    pub async fn start(flags: &str) -> Self {
        let defaults = [
            "--agents=1",
            "--resources=cpus:4;mem:1024;disk:100",
            "--allocation-interval-ms=20",
            "--retry-interval-ms=600000",
            "--offer-deadline-ms=600000",
        ];
        let defaults = defaults.into_iter().filter(|flag| !flags.contains(flag.split('=').next().unwrap()));
        let flags: Vec<_> = defaults.chain(flags.split_whitespace()).collect();
        let (binary, folder) = (Path::new(env!("CARGO_BIN_EXE_mesos-master")), tempfile::tempdir().unwrap());
        let master = TestMaster::start(binary, folder.path(), &flags).await.unwrap();
        let client = reqwest::Client::builder().no_proxy().redirect(reqwest::redirect::Policy::none());
        Self { master, folder, client: client.build().unwrap() }
    }

    pub fn post(&self, master: usize) -> RequestBuilder {
        self.client.post(format!("http://{}/api/v1/scheduler", self.master.masters[master]))
    }

    pub async fn subscribe(&self, info: Value) -> Scheduler<'_> {
        self.subscribe_with(0, json!({"framework_info": info})).await
    }

    pub async fn subscribe_with(&self, master: usize, body: Value) -> Scheduler<'_> {
        let call =
            json!({"type": "SUBSCRIBE", "framework_id": body["framework_info"]["id"], "subscribe": body});
        let mut events = Events::new(self.post(master).json(&call).send().await.unwrap());
        let mut info = body["framework_info"].clone();
        info["id"] = events.next("SUBSCRIBED").await["framework_id"].clone();
        Scheduler { mesos: self, master, info, events }
    }

    pub async fn operator(&self, master: usize, kind: &str) -> Value {
        let request = self.client.post(format!("http://{}/api/v1", self.master.masters[master]));
        let answer: Value = request.json(&json!({"type": kind})).send().await.unwrap().json().await.unwrap();
        answer[kind.to_lowercase()].clone()
    }

    pub async fn inject(&self, fault: Fault) {
        self.master.inject(fault).await.unwrap();
    }

    pub async fn report(&self) -> Report {
        self.master.report().await.unwrap()
    }
}

pub struct Events {
    pub stream_id: String,
    pub response: Response,
    buffer: Vec<u8>,
    /// Events that were read while another type was awaited.
    pub skipped: VecDeque<Value>,
}

impl Events {
    pub fn new(response: Response) -> Self {
        assert_eq!(response.status(), 200);
        let stream_id = response.headers()["Mesos-Stream-Id"].to_str().unwrap().to_owned();
        Self { stream_id, response, buffer: Vec::new(), skipped: VecDeque::new() }
    }

    /// Returns the next record, or at the stream's end an error that tells whether a record was cut.
    pub async fn record(&mut self) -> Result<Vec<u8>, End> {
        loop {
            if let Some(newline) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let end =
                    newline + 1 + str::from_utf8(&self.buffer[..newline]).unwrap().parse::<usize>().unwrap();
                if self.buffer.len() >= end {
                    return Ok(self.buffer.drain(..end).skip(newline + 1).collect());
                }
            }
            match tokio::time::timeout(TIMEOUT, self.response.chunk()).await.expect("the stream is silent") {
                Ok(Some(chunk)) => self.buffer.extend(chunk),
                Ok(None) => return Err(End::Orderly),
                Err(_) => return Err(End::Broken { mid_record: !self.buffer.is_empty() }),
            }
        }
    }

    /// Returns the body of the oldest event of this type that no one has asked for.
    pub async fn next(&mut self, kind: &str) -> Value {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(index) = self.skipped.iter().position(|event| event["type"] == kind) {
                return self.skipped.remove(index).unwrap()[kind.to_lowercase()].clone();
            }
            let record = self.record().await.ok().filter(|_| Instant::now() < deadline);
            let record = record.unwrap_or_else(|| panic!("no {kind} came, but {:?}", self.skipped));
            self.skipped.push_back(serde_json::from_slice(&record).unwrap());
        }
    }

    pub async fn end(&mut self) -> End {
        loop {
            if let Err(end) = self.record().await {
                return end;
            }
        }
    }
}

#[derive(Debug, PartialEq)]
pub enum End {
    Orderly,
    Broken { mid_record: bool },
}

pub struct Scheduler<'a> {
    mesos: &'a Mesos,
    master: usize,
    /// The `FrameworkInfo`, with its id.
    pub info: Value,
    pub events: Events,
}

impl Scheduler<'_> {
    pub async fn try_call(&self, kind: &str, body: Value) -> (u16, String) {
        let call = json!({"type": kind, "framework_id": self.info["id"], kind.to_lowercase(): body});
        answer(self.mesos.post(self.master).header("Mesos-Stream-Id", &self.events.stream_id).json(&call))
            .await
    }

    pub async fn call(&self, kind: &str, body: Value) {
        assert_eq!(self.try_call(kind, body).await, (202, String::new()));
    }

    pub async fn offer(&mut self) -> Value {
        self.events.next("OFFERS").await["offers"][0].clone()
    }

    pub async fn accept(&self, offer: &Value, operations: &[Value]) {
        let filters = json!({"refuse_seconds": 0});
        self.call(
            "ACCEPT",
            json!({"offer_ids": [offer["id"]], "operations": operations, "filters": filters}),
        )
        .await;
    }

    /// Launches a task with one core on the next offer. `more` replaces fields of its `TaskInfo`.
    pub async fn launch(&mut self, id: &str, script: &str, more: Value) {
        let offer = self.offer().await;
        self.accept(&offer, &[launch(&[with(task(&offer, id, script), more)])]).await;
    }

    /// Launches a task that runs until it is killed, and returns its acknowledged TASK_RUNNING.
    pub async fn start(&mut self, id: &str) -> Value {
        self.launch(id, "exec sleep 600", json!({})).await;
        self.expect(&["TASK_STARTING", "TASK_RUNNING"]).await
    }

    pub async fn update(&mut self) -> Value {
        self.events.next("UPDATE").await["status"].clone()
    }

    pub async fn acknowledge(&self, status: &Value) {
        self.call("ACKNOWLEDGE", status.clone()).await;
    }

    /// Reads and acknowledges updates with exactly these states, and returns the last.
    pub async fn expect(&mut self, states: &[&str]) -> Value {
        let mut status = Value::Null;
        for state in states {
            status = self.update().await;
            assert_eq!(status["state"], *state, "{status}");
            if status.has("uuid") {
                self.acknowledge(&status).await;
            }
        }
        status
    }

    /// Returns the events of this type that were sent up to now and not read. The answer to a question about an
    /// unknown task marks "now", so that a test of absence needs no sleep.
    pub async fn sent(&mut self, kind: &str) -> Vec<Value> {
        let marker = json!({"task_id": {"value": "marker"}, "agent_id": {"value": "none"}});
        self.call("RECONCILE", json!({"tasks": [marker]})).await;
        loop {
            let event: Value = serde_json::from_slice(&self.events.record().await.unwrap()).unwrap();
            if event["update"]["status"]["task_id"].id() == "marker" {
                let (found, others): (Vec<_>, _) =
                    self.events.skipped.drain(..).partition(|e| e["type"] == kind);
                self.events.skipped = others.into();
                return found;
            }
            self.events.skipped.push_back(event);
        }
    }
}

pub fn framework() -> Value {
    let capabilities = ["MULTI_ROLE", "PARTITION_AWARE", "RESERVATION_REFINEMENT", "TASK_KILLING_STATE"];
    json!({"user": "svc", "name": "engine", "failover_timeout": 604800.0, "checkpoint": true, "roles": [ROLE],
        "capabilities": capabilities.map(|name| json!({"type": name}))})
}

pub fn task(offer: &Value, id: &str, script: &str) -> Value {
    json!({"name": id, "task_id": {"value": id}, "agent_id": offer["agent_id"],
        "resources": [scalar("cpus", 1.0)], "command": {"value": script}})
}

pub fn launch(tasks: &[Value]) -> Value {
    json!({"type": "LAUNCH", "launch": {"task_infos": tasks}})
}

pub fn scalar(name: &str, value: f64) -> Value {
    json!({"name": name, "type": "SCALAR", "scalar": {"value": value}})
}

/// Returns an offer's first resource with this name.
pub fn resource<'a>(offer: &'a Value, name: &str) -> &'a Value {
    offer["resources"].items().iter().find(|resource| resource["name"] == name).unwrap()
}

/// Replaces fields of an object.
pub fn with(mut object: Value, fields: Value) -> Value {
    object.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    object
}

pub async fn answer(request: RequestBuilder) -> (u16, String) {
    let response = request.send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds().await {
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Returns the letter of a process's state, or nothing if it has ended.
pub fn process_state(pid: u32) -> Option<char> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.chars().next().filter(|state| *state != 'Z')
}
