//! Tests conditional writes against a server on the loopback interface.

use bytes::Bytes;
use thalweg_connector_core::storage::objects::bucket::Bucket as _;
use thalweg_plan::warning_log::WarningLog;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpListener,
};

use crate::settings::given;

/// Answers one request without a body for each status.
async fn serve(listener: TcpListener, statuses: [u16; 3]) {
    for status in statuses {
        let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
        while !lines.next_line().await.unwrap().unwrap().is_empty() {}
        let answer =
            format!("HTTP/1.1 {status} X\r\netag: 1\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        lines.get_mut().write_all(answer.as_bytes()).await.unwrap();
    }
}

#[tokio::test]
async fn a_server_that_ignores_the_condition_is_warned_of() {
    for (second_put, warnings) in [(200, 1), (412, 0)] {
        let log = WarningLog::start();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let words = format!("s3.access-key=a s3.secret-key=b s3.endpoint=http://{address}");
        let (process, variables) = given::parse(&words);
        let bucket = super::open("logs", &process, variables).unwrap();
        tokio::spawn(serve(listener, [404, 200, second_put]));
        bucket.put_if_absent("/f", Bytes::new()).await.unwrap();
        assert_eq!(log.count("ignores `If-None-Match`"), warnings);
    }
}
