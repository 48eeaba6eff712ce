//! RecordIO, JSON and protobuf. The protobuf is written here by number, so that it checks the schema table.

use serde_json::{Value, json};
use thalweg_test_mesos::{Chunks, Fault, wire::Encoding};

use crate::scheduler::{End, Events, Mesos, framework, resource};

const PROTOBUF: &str = "application/x-protobuf";

fn key(number: u32, wire_type: u32) -> Vec<u8> {
    let mut bytes = Vec::new();
    prost::encoding::encode_varint((number << 3 | wire_type).into(), &mut bytes);
    bytes
}

fn number(field: u32, value: u8) -> Vec<u8> {
    [key(field, 0), vec![value]].concat()
}

fn double(field: u32, value: f64) -> Vec<u8> {
    [key(field, 1), value.to_le_bytes().to_vec()].concat()
}

fn nested(field: u32, parts: &[&[u8]]) -> Vec<u8> {
    let (mut bytes, body) = (key(field, 2), parts.concat());
    prost::encoding::encode_varint(body.len() as u64, &mut bytes);
    [bytes, body].concat()
}

fn id(field: u32, value: &str) -> Vec<u8> {
    nested(field, &[&nested(1, &[value.as_bytes()])])
}

fn contains(record: &[u8], part: &[u8]) -> bool {
    record.windows(part.len()).any(|window| window == part)
}

#[tokio::test]
async fn a_task_is_launched_in_protobuf() {
    let mesos = Mesos::start("").await;
    let post = |parts: &[&[u8]]| mesos.post(0).header("Content-Type", PROTOBUF).body(parts.concat());
    let unknown_field = number(99, 1);
    let info = nested(1, &[&nested(1, &[b"svc"]), &nested(2, &[b"engine"]), &id(3, "F"), &unknown_field]);
    let subscribe = post(&[&id(1, "F"), &number(2, 1), &nested(3, &[&info])]).header("Accept", PROTOBUF);
    let mut events = Events::new(subscribe.send().await.unwrap());
    assert_eq!(events.response.headers()["Content-Type"], PROTOBUF);
    let subscribed = events.record().await.unwrap();
    assert!(
        subscribed.starts_with(&number(1, 1))
            && contains(&subscribed, &[id(1, "F"), double(2, 15.0)].concat())
    );
    assert_eq!(events.record().await.unwrap(), number(1, 8), "a heartbeat follows at once");

    let cpus = |count| [nested(1, &[b"cpus"]), number(2, 0), nested(3, &[&double(1, count)])].concat();
    let offers = events.record().await.unwrap();
    assert!(offers.starts_with(&number(1, 2)) && contains(&offers, &cpus(4.0)));
    let offer = &Encoding::Protobuf.decode("scheduler.Event", &offers).unwrap()["offers"]["offers"][0];
    let [offer, agent] = ["id", "agent_id"].map(|field| offer[field]["value"].as_str().unwrap());
    let command = nested(7, &[&nested(3, &[b"true"])]);
    let task =
        nested(1, &[&nested(1, &[b"n"]), &id(2, "t"), &id(3, agent), &nested(4, &[&cpus(0.5)]), &command]);
    let accept = nested(4, &[&id(1, offer), &nested(2, &[&number(1, 1), &nested(2, &[&task])])]);
    let accept = post(&[&id(1, "F"), &number(2, 3), &accept]).header("Mesos-Stream-Id", &events.stream_id);
    assert_eq!(accept.send().await.unwrap().status(), 202);
    loop {
        let event = events.record().await.unwrap();
        if event.starts_with(&number(1, 4)) {
            break assert!(contains(&event, &[id(1, "t"), number(2, 0)].concat()), "TASK_STARTING is 0");
        }
    }
}

#[test]
fn both_encodings_carry_maps_bytes_and_large_numbers() {
    let task = json!({"name": "n", "task_id": {"value": "t"}, "agent_id": {"value": "a"}, "data": "AP8=",
        "max_completion_time": {"nanoseconds": i64::MIN}, "limits": {"cpus": {"value": "Infinity"}}});
    for encoding in Encoding::ALL {
        assert_eq!(encoding.decode("TaskInfo", &encoding.encode("TaskInfo", &task)).unwrap(), task);
    }
    let lenient = br#"{"begin": "1", "end": 2.0, "other": []}"#;
    assert_eq!(Encoding::Json.decode("Value.Range", lenient).unwrap(), json!({"begin": 1, "end": 2}));
    assert!(Encoding::Protobuf.decode("Value.Range", &number(1, 1)).is_err(), "`end` is required");
}

#[tokio::test]
async fn only_old_frameworks_see_the_role_field() {
    let mesos = Mesos::start("").await;
    let mut old = mesos.subscribe(json!({"user": "svc", "name": "old"})).await;
    assert_eq!(resource(&old.offer().await, "cpus")["role"], "*");
    drop(old);
    let cpus = json!({"name": "cpus", "type": "SCALAR", "scalar": {"value": 4.0},
        "allocation_info": {"role": "etl"}});
    assert_eq!(resource(&mesos.subscribe(framework()).await.offer().await, "cpus"), &cpus);
}

#[tokio::test]
async fn records_are_split_over_chunks_or_share_one() {
    let mesos = Mesos::start("").await;
    let call = json!({"type": "SUBSCRIBE", "subscribe": {"framework_info": framework()}});
    let first_chunk = async |mode| {
        mesos.inject(Fault::Chunks { mode }).await;
        mesos.post(0).json(&call).send().await.unwrap().chunk().await.unwrap().unwrap()
    };
    assert!(matches!(first_chunk(Chunks::Split).await[..], [digit] if digit.is_ascii_digit()));
    assert!(first_chunk(Chunks::Whole).await.ends_with(b"}}}}"));
    assert!(contains(&first_chunk(Chunks::Merge).await, b"}}}}20\n{\"type\":\"HEARTBEAT\"}"));
    mesos.inject(Fault::Chunks { mode: Chunks::Split }).await;
    mesos.subscribe(framework()).await.offer().await;
}

#[tokio::test]
async fn a_stream_falls_silent_or_breaks_inside_a_record() {
    let mesos = Mesos::start("--heartbeat-interval-ms=1 --agents=0").await;
    let mut scheduler = mesos.subscribe(framework()).await;
    for _ in 0..3 {
        scheduler.events.next("HEARTBEAT").await;
    }
    mesos.inject(Fault::Heartbeats { on: false }).await;
    scheduler.sent("HEARTBEAT").await;
    // Every fault makes the master look at its subscriptions, as its clock does.
    for _ in 0..20 {
        mesos.inject(Fault::Rescind).await;
    }
    assert!(scheduler.sent("HEARTBEAT").await.is_empty());
    mesos.inject(Fault::DropStream { mid_record: true }).await;
    assert_eq!(scheduler.events.end().await, End::Broken { mid_record: true });
    assert_eq!(scheduler.try_call("REVIVE", Value::Null).await.0, 403);
}
