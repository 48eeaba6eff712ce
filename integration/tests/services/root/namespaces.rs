//! Tests the virtual network on which the network drill relies.

use std::{
    io::{BufRead as _, BufReader, ErrorKind},
    net::{SocketAddr, TcpListener, TcpStream},
    process::{Command, Stdio},
    time::Duration,
};

use thalweg_integration::{
    checkout,
    namespaces::{CLIENT, Direction, Namespaces},
};

/// The timeout for connections that are expected to get no response.
const SHORT_TIMEOUT: Duration = Duration::from_millis(300);
/// The timeout for connections that should get a response, even on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);

fn connect(address: SocketAddr, timeout: Duration) -> std::io::Result<TcpStream> {
    TcpStream::connect_timeout(&address, timeout)
}

/// Connects from inside `node` and returns the exit code: 0 on success, 124 on timeout.
fn connect_from(namespaces: &Namespaces, node: &str, address: SocketAddr, timeout: Duration) -> Option<i32> {
    let mut command = Command::new("timeout");
    let script = format!("exec 3<>/dev/tcp/{}/{}", address.ip(), address.port());
    let timeout = timeout.as_secs_f64().to_string();
    command.args([&timeout, "bash", "-c", &script]).stderr(Stdio::null());
    namespaces.inside(node, &command).unwrap().status().unwrap().code()
}

fn reaches(namespaces: &Namespaces, node: &str, address: SocketAddr) -> bool {
    connect_from(namespaces, node, address, TIMEOUT) == Some(0)
}

fn times_out(namespaces: &Namespaces, node: &str, address: SocketAddr) -> bool {
    connect_from(namespaces, node, address, SHORT_TIMEOUT) == Some(124)
}

#[test]
fn a_partition_drops_packets_until_it_is_healed() {
    let namespaces = Namespaces::start(&["a".to_owned(), "b".to_owned()]).unwrap();
    let listener = TcpListener::bind((namespaces.address(CLIENT).unwrap(), 0)).unwrap();
    let here = listener.local_addr().unwrap();
    assert!(reaches(&namespaces, "a", here) && reaches(&namespaces, "b", here));

    let cut = namespaces.cut(&["a"], &[CLIENT], Direction::Both).unwrap();
    assert!(times_out(&namespaces, "a", here) && reaches(&namespaces, "b", here));
    let closed_port: SocketAddr = format!("{}:9", namespaces.address("a").unwrap()).parse().unwrap();
    assert_eq!(
        connect(closed_port, SHORT_TIMEOUT).unwrap_err().kind(),
        ErrorKind::TimedOut,
        "expected a timeout, not a refused connection"
    );
    cut.heal().unwrap();
    assert_eq!(connect(closed_port, TIMEOUT).unwrap_err().kind(), ErrorKind::ConnectionRefused);

    // With a one-way partition, packets from `b` arrive but the replies are dropped.
    let cut = namespaces.cut(&[CLIENT], &["b"], Direction::OneWay).unwrap();
    assert!(times_out(&namespaces, "b", here));
    drop(cut);
    assert!(reaches(&namespaces, "b", here));
}

#[test]
fn namespaces_are_removed_on_drop_or_by_the_next_run() {
    let namespaces = Namespaces::start(&["a".to_owned()]).unwrap();
    let router = namespaces.router.clone();
    let list = || {
        let output = Command::new("ip").args(["netns", "list"]).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(list().contains(&router));
    drop(namespaces);
    assert!(!list().contains(&router));

    let script = checkout::integration("services/network/run.sh");
    let mut guard =
        Command::new(script).arg("a").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut line = String::new();
    BufReader::new(guard.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let killed = line.trim().strip_prefix("router ").unwrap().to_owned();
    guard.kill().unwrap();
    guard.wait().unwrap();
    assert!(list().contains(&killed), "a killed script cannot clean up");
    drop(Namespaces::start(&["a".to_owned()]).unwrap());
    assert!(!list().contains(&killed), "the next run removes the leftovers");
}
