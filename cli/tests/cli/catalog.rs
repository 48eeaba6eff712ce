//! Lasting catalogs: in a folder, on a cluster that restarts, and in a quorum whose leader dies.

mod allowlists;
mod embedded;
#[cfg(feature = "jdbc")]
mod drivers;
mod cluster;
mod fencing;
mod functions;
mod models;
mod replay;
mod table_as;

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::{SocketAddr, TcpListener},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    thread,
};

use crate::site::Site;

const PASSWORD: &str = "hunter2-never-shown";

/// Returns the `WITH` clause of a table of CSV files in the site's folder `name`.
fn files(site: &Site, name: &str) -> String {
    format!("WITH ('connector' = 'filesystem', 'path' = '{}', 'format' = 'csv')", site.path(name).display())
}

/// Starts a server that gives one answer to every request, after it has passed the request's first line to `inspect`.
fn serve(status: String, body: String, inspect: impl Fn(&str) + Clone + Send + 'static) -> SocketAddr {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();
    let response =
        format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    thread::spawn(move || {
        for mut client in server.incoming().map(Result::unwrap) {
            let inspect = inspect.clone();
            let response = response.clone();
            thread::spawn(move || {
                let lines = BufReader::new(&client).lines().map_while(Result::ok);
                let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
                inspect(head.first().map_or("", String::as_str));
                client.write_all(response.as_bytes())
            });
        }
    });
    address
}

/// Returns the DDL of a table with a password. No test connects to it.
fn with_password(name: &str) -> String {
    format!(
        "CREATE TABLE {name} (id INT) WITH ('connector' = 'jdbc', 'url' = 'jdbc:postgresql://127.0.0.1:1/shop',
           'table-name' = 't', 'username' = 'alice', 'password' = '{PASSWORD}');"
    )
}

fn write_key(site: &Site, key: &str) {
    site.write("key", key);
    fs::set_permissions(site.path("key"), fs::Permissions::from_mode(0o600)).unwrap();
}

/// A way to start `thalweg sql`: embedded, or with the address of a cluster.
struct Shell<'a> {
    site: &'a Site,
    flags: Vec<&'a str>,
}

impl Shell<'_> {
    /// Runs a script in a new process, and returns the rows of its only result.
    fn rows(&self, script: &str) -> Vec<String> {
        let stdout = self.site.stdout(&[&["sql", "-o", "csv", "-e", script], &self.flags[..]].concat());
        stdout.lines().skip(1).map(str::to_owned).collect()
    }

    /// Runs a script that must fail with `reason`.
    fn refuses(&self, script: &str, reason: &str) {
        let ran = self.site.run(&[&["sql", "-e", script], &self.flags[..]].concat());
        assert!(ran.code == 1 && ran.stderr.contains(reason), "{script}\n{}{}", ran.stdout, ran.stderr);
    }

    /// Runs eight processes at once, each of which adds a column to one table.
    fn assert_no_change_is_lost(&self) {
        let add = |number| {
            self.rows(&format!(
                "USE CATALOG thalweg; CREATE TABLE IF NOT EXISTS wide (id INT); ALTER TABLE wide ADD c{number} INT;"
            ))
        };
        std::thread::scope(|scope| (0..8).for_each(|number| drop(scope.spawn(move || add(number)))));
        assert_eq!(self.rows("DESCRIBE wide").len(), 9);
    }
}

/// Asserts that no file below `folder` has the password.
fn assert_hidden_in(folder: &Path) {
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            assert_hidden_in(&path);
        } else if let Ok(bytes) = fs::read(&path) {
            let mut windows = bytes.windows(PASSWORD.len());
            assert!(!windows.any(|window| window == PASSWORD.as_bytes()), "{} has it", path.display());
        }
    }
}
