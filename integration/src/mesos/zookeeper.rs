//! A real ZooKeeper, from the jars that Hadoop brings. Its own shell writes what masters would.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Result, ensure};
use serde_json::json;
use tokio::net::TcpStream;

use super::cluster::free_address;
use crate::{checkout, logs::WithLogs as _, node::Node, wait::until};

/// A standalone server. It ends on drop, or with the test's process.
#[derive(Debug)]
pub struct ZooKeeper {
    pub address: String,
    class_path: String,
    folder: PathBuf,
    server: Node,
}

impl ZooKeeper {
    /// Starts it with its data in `folder`, and waits until it listens.
    pub async fn start(folder: &Path) -> Result<Self> {
        let fetched = Command::new(checkout::integration("services/hadoop/fetch.sh")).output()?;
        ensure!(fetched.status.success(), "fetch.sh: {}", String::from_utf8_lossy(&fetched.stderr));
        let class_path = format!("{}/*", String::from_utf8(fetched.stdout)?.trim());
        let free = free_address()?;
        let (host, port) = (free.ip(), free.port());
        fs::create_dir_all(folder)?;
        let settings = format!(
            "dataDir={}\nclientPortAddress={host}\nclientPort={port}\nadmin.enableServer=false\nforceSync=no\n",
            folder.display()
        );
        fs::write(folder.join("zoo.cfg"), settings)?;
        let mut command = java(&class_path, "org.apache.zookeeper.server.ZooKeeperServerMain");
        let server = Node::start(command.arg(folder.join("zoo.cfg")), folder.join("log"))?;
        let zookeeper = Self { address: format!("{host}:{port}"), class_path, folder: folder.into(), server };
        let listens = async || Ok(TcpStream::connect(&zookeeper.address).await.map(|_| true)?);
        until("ZooKeeper", listens).await.with_logs(|| zookeeper.server.log_tail())?;
        Ok(zookeeper)
    }

    /// Runs commands of `zkCli`, such as `create /mesos`.
    pub async fn run(&self, commands: &[String]) -> Result<()> {
        let script = self.folder.join("commands");
        fs::write(&script, commands.join("\n") + "\nquit\n")?;
        let mut shell =
            tokio::process::Command::from(java(&self.class_path, "org.apache.zookeeper.ZooKeeperMain"));
        shell.args(["-server", &self.address, "-waitforconnection"]).stdin(File::open(script)?);
        let output = shell.kill_on_drop(true).output().await?;
        ensure!(output.status.success(), "zkCli: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    /// Returns the command with which the master at `address` joins the election under `path`.
    pub fn contend(path: &str, address: &str) -> String {
        let (host, port) = address.rsplit_once(':').unwrap_or_default();
        let port: u16 = port.parse().unwrap_or_default();
        let info = json!({
            "id": address, "hostname": host, "port": port, "pid": format!("master@{address}"), "version": "1.11.0",
            "address": {"hostname": host, "ip": host, "port": port}, "capabilities": [{"type": "QUOTA_V2"}],
        });
        format!("create -s {path}/json.info_ '{info}'")
    }
}

fn java(class_path: &str, class: &str) -> Command {
    let mut command = Command::new("java");
    command.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx128m", "-cp", class_path, class]);
    command
}
