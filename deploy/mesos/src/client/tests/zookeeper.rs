//! What a real ZooKeeper, which the integration tests use, cannot be made to do on cue.

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use super::server::*;
use crate::client::Recovery;

fn buffer(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes(), bytes].concat()
}

fn reply(xid: i32, code: i32, body: &[u8]) -> Vec<u8> {
    buffer(&[&xid.to_be_bytes()[..], &[0; 8], &code.to_be_bytes(), body].concat())
}

fn children(names: &[&str]) -> Vec<u8> {
    let names: Vec<_> = names.iter().map(|name| buffer(name.as_bytes())).collect();
    reply(1, 0, &[(names.len() as u32).to_be_bytes().into(), names.concat()].concat())
}

/// Opens one session, answers its requests with `replies`, and hangs up. Returns a `mesos.master`.
async fn ensemble(replies: Vec<Vec<u8>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("zk://{}/mesos", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await?;
        for reply in [buffer(&[0; 37])].into_iter().chain(replies) {
            let mut request = vec![0; socket.read_u32().await? as usize];
            socket.read_exact(&mut request).await?;
            socket.write_all(&reply).await?;
        }
        std::io::Result::Ok(())
    });
    url
}

#[tokio::test]
async fn a_leader_that_ends_between_two_reads_is_passed_over() {
    let master = Server::answering_calls(answer("202 Accepted", "")).await;
    // An old master has no `address`, only the packed `ip`.
    let port = master.address.rsplit(':').next().unwrap();
    let node = buffer(format!(r#"{{"id":"M","ip":16777343,"port":{port}}}"#).as_bytes());
    let names = children(&["json.info_0000000002", "json.info_0000000001"]);
    let url = ensemble(vec![names, reply(2, -101, &[]), reply(3, 0, &node)]).await;
    assert_eq!(subscribe(&client(&url)).await.unwrap().master, master.address);
}

#[tokio::test]
async fn nonsense_is_not_trusted() {
    let one = || children(&["json.info_0000000001"]);
    let not_zookeeper = "it does not answer as ZooKeeper does";
    for (replies, reason) in [
        (vec![], "zk://"),
        (vec![b"HTTP/1.1 400 Bad Request\r\n".to_vec()], not_zookeeper),
        (vec![buffer(&[1])], not_zookeeper),
        (vec![reply(7, 0, &[0; 4])], not_zookeeper),
        (vec![reply(1, 0, &i32::MAX.to_be_bytes())], not_zookeeper),
        (vec![one(), reply(2, 0, &i32::MAX.to_be_bytes())], not_zookeeper),
        (vec![one(), reply(2, 0, &[0xff; 4])], "does not describe a master"),
        (vec![one(), reply(2, 0, &buffer(b"{}"))], "does not describe a master"),
        (vec![reply(1, -4, &[])], "it answers with error -4"),
    ] {
        assert_fails(subscribe(&client(&ensemble(replies).await)).await, Recovery::Retry, &[reason]);
    }
}
