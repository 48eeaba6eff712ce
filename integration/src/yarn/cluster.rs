//! Starts Hadoop with YARN on two nodes, and acts as its administrator.

use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;
use tokio::sync::{Mutex, MutexGuard};

use super::container::Container;
use crate::{
    hadoop::{self, Hdfs},
    namespaces::{CLIENT, Namespaces},
    node,
};

/// The Kerberos realm of [`Yarn::secure`].
pub const REALM: &str = "THALWEG.TEST";

/// YARN requires the key to last more than three times the expiry interval.
const QUICK_KEY_ROLL_OVER: [&str; 2] = [
    "yarn.am.liveness-monitor.expiry-interval-ms 30000",
    "yarn.resourcemanager.am-rm-tokens.master-key-rolling-interval-secs 91",
];

/// A running cluster. `integration/services/README.md` describes its nodes, queues and users.
#[derive(Debug)]
pub struct Yarn {
    /// Also kills and restarts YARN's daemons.
    pub hdfs: Hdfs,
}

impl Yarn {
    /// Returns the cluster for tests that neither kill daemons nor fill it.
    pub fn shared() -> &'static Self {
        static SHARED: LazyLock<Yarn> = LazyLock::new(|| Yarn::for_tests("THALWEG_YARN", &["yarn"], &[]));
        &SHARED
    }

    /// Returns the cluster with Kerberos.
    pub fn secure() -> &'static Self {
        static SECURE: LazyLock<Yarn> =
            LazyLock::new(|| Yarn::for_tests("THALWEG_YARN_SECURE", &["yarn", "secure"], &[]));
        &SECURE
    }

    /// Waits for sole use of a cluster with two ResourceManagers, and repairs what its last user broke.
    pub async fn exclusive() -> MutexGuard<'static, Self> {
        static EXCLUSIVE: LazyLock<Mutex<Yarn>> = LazyLock::new(|| {
            Mutex::new(Yarn::for_tests("THALWEG_YARN_EXCLUSIVE", &["yarn-ha"], &QUICK_KEY_ROLL_OVER))
        });
        let yarn = EXCLUSIVE.lock().await;
        yarn.hdfs.restart().expect("killed daemons restart");
        yarn.label_node(None).await.expect("labels can be removed");
        yarn
    }

    /// Uses the running cluster whose directory `variable` names, or else starts one.
    fn for_tests(variable: &str, features: &[&str], properties: &[&str]) -> Self {
        let hdfs = match env::var_os(variable) {
            Some(folder) => Hdfs::open(folder.into(), None),
            None => Hdfs::run(start_command(features, properties)),
        };
        Self { hdfs: hdfs.unwrap_or_else(|error| panic!("YARN did not start: {error:#}")) }
    }

    /// Starts a cluster with extra Hadoop properties, each given as `key value`.
    pub fn start(properties: &[&str]) -> Result<Self> {
        Ok(Self { hdfs: Hdfs::run(start_command(&["yarn"], properties))? })
    }

    /// Starts a cluster in a mount namespace of its own, in which its NodeManagers keep their files on a
    /// `noexec` file system at `directory`.
    pub fn start_with_noexec(directory: &Path) -> Result<Self> {
        let local =
            format!("yarn.nodemanager.local-dirs {}/${{yarn.nodemanager.hostname}}", directory.display());
        let start = start_command(&["yarn"], &[&local]);
        let mut command = Command::new("unshare");
        command.args([
            "--map-root-user",
            "--mount",
            "sh",
            "-c",
            r#"mount -t tmpfs -o noexec none "$0" && exec "$@""#,
        ]);
        command.arg(directory).arg(start.get_program()).args(start.get_args());
        command.envs(start.get_envs().filter_map(|(name, value)| Some((name, value?))));
        Ok(Self { hdfs: Hdfs::run(command)? })
    }

    /// Starts a cluster whose nodes are in network namespaces. The masters stay with this process.
    pub fn start_in(network: &Namespaces, nodes: &[String; 2], properties: &[&str]) -> Result<Self> {
        let describe = |node| anyhow::Ok(format!("{}={}", network.namespace(node)?, network.address(node)?));
        let mut command = start_command(&["yarn"], properties);
        command
            .env("THALWEG_HADOOP_NAMESPACES", format!("{} {}", describe(&nodes[0])?, describe(&nodes[1])?));
        command.env(hadoop::HOST_VARIABLE, network.address(CLIENT)?);
        Ok(Self { hdfs: Hdfs::run(command)? })
    }

    /// Returns the environment of `alice`, an ordinary user.
    pub fn environment(&self) -> Vec<(String, String)> {
        let variable = |name: &str, path: PathBuf| (name.to_owned(), path.display().to_string());
        let mut environment = vec![variable("HADOOP_CONF_DIR", self.hdfs.conf_dir())];
        if self.has_kerberos() {
            environment.push(variable("KRB5_CONFIG", self.kerberos_file("krb5.conf")));
            environment.push(variable("KRB5CCNAME", self.kerberos_file("alice.tickets")));
        } else {
            environment.push(("HADOOP_USER_NAME".to_owned(), "alice".to_owned()));
        }
        environment
    }

    pub(super) fn has_kerberos(&self) -> bool {
        self.kerberos_file("krb5.conf").exists()
    }

    /// Returns the path of `krb5.conf`, `USER.keytab` or `USER.tickets`.
    pub fn kerberos_file(&self, name: &str) -> PathBuf {
        self.hdfs.folder.join("kerberos").join(name)
    }

    /// Returns the host name of node 1 or 2.
    pub fn host(&self, node: usize) -> Result<&str> {
        let address = self.hdfs.endpoint(&format!("nodemanager{node}"))?.trim_start_matches("http://");
        Ok(address.split_once(':').context("expected `host:port`")?.0)
    }

    /// Returns the running containers of all applications.
    pub fn containers(&self) -> Vec<Container> {
        Container::list(&self.hdfs.folder)
    }

    /// Reads a daemon's log.
    pub fn log(&self, role: &str) -> Result<String> {
        Ok(fs::read_to_string(self.hdfs.folder.join(format!("logs/{role}.log")))?)
    }

    /// Returns the end of the logs of the NameNode, the KDC and the KMS.
    pub fn log_tails(&self) -> String {
        let tail = |role: &str| node::log_tail(&self.hdfs.folder.join(format!("logs/{role}.log")));
        ["namenode", "kdc", "kms"].map(|role| format!("--- {role}\n{}\n", tail(role))).concat()
    }

    /// Returns the role of the active ResourceManager.
    pub async fn active(&self) -> Result<&'static str> {
        for (role, web) in self.resource_managers() {
            let is_active = |info: Value| info["clusterInfo"]["haState"] == "ACTIVE";
            if role == "resourcemanager"
                || json(self.rest_command(web, "GET", "/info", &Value::Null)).await.is_ok_and(is_active)
            {
                return Ok(role);
            }
        }
        bail!("no ResourceManager is active")
    }

    /// Kills the active ResourceManager and activates the other.
    pub async fn fail_over(&self) -> Result<()> {
        let active = self.active().await?;
        self.hdfs.kill(active)?;
        self.hdfs.activate(if active.ends_with('1') { "rm2" } else { "rm1" })
    }

    /// Gives the label `fast` to the node on `host`, and takes it from all others.
    pub async fn label_node(&self, host: Option<&str>) -> Result<()> {
        for node in items(&self.get("/nodes?states=RUNNING").await?["nodes"]["node"]) {
            let id = node["id"].as_str().context("a node has no id")?;
            let query = if node["nodeHostName"].as_str() == host { "?labels=fast" } else { "" };
            self.send("POST", &format!("/nodes/{id}/replace-labels{query}"), &Value::Null).await?;
        }
        Ok(())
    }

    /// Gets a path below `/ws/v1/cluster` from the active ResourceManager.
    pub async fn get(&self, path: &str) -> Result<Value> {
        self.send("GET", path, &Value::Null).await
    }

    /// Sends a request to a path below `/ws/v1/cluster`. Null stands for no body, in both directions.
    pub async fn send(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let web = self.hdfs.endpoint(self.active().await?)?;
        json(self.rest_command(web, method, path, body)).await.with_context(|| format!("{method} {path}"))
    }

    /// Gets a page from any of the cluster's web servers, following redirects.
    pub async fn page(&self, url: &str) -> Result<String> {
        text(self.curl(url)).await
    }

    /// Gets a page as another user, on a cluster without Kerberos.
    pub async fn page_as(&self, user: &str, url: &str) -> Result<String> {
        text(self.curl_as(user, url)).await
    }

    /// Returns the names in an HDFS directory. A missing directory counts as empty.
    pub async fn list(&self, directory: &str) -> Result<Vec<String>> {
        let listing = match json(self.hdfs_command(directory, "LISTSTATUS")).await {
            Err(error) if error.to_string().contains("FileNotFoundException") => return Ok(Vec::new()),
            listing => listing?,
        };
        let statuses = items(&listing["FileStatuses"]["FileStatus"]).iter();
        Ok(statuses.filter_map(|status| status["pathSuffix"].as_str()).map(str::to_owned).collect())
    }

    /// Returns the sorted lines of the visible files in an HDFS directory.
    pub async fn lines(&self, directory: &str) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for name in self.list(directory).await?.iter().filter(|name| !name.starts_with(['.', '_'])) {
            lines.extend(self.read(&format!("{directory}/{name}")).await?.lines().map(str::to_owned));
        }
        lines.sort();
        Ok(lines)
    }

    /// Creates an HDFS directory with an owner, and octal permissions such as `700`.
    pub async fn make_directory(&self, path: &str, owner: &str, permission: &str) -> Result<()> {
        for operation in [format!("MKDIRS&permission={permission}"), format!("SETOWNER&owner={owner}")] {
            self.set(path, &operation).await?;
        }
        Ok(())
    }

    /// Changes a path in HDFS, such as with `SETPERMISSION&permission=600`.
    pub async fn set(&self, path: &str, operation: &str) -> Result<()> {
        let mut curl = self.hdfs_command(path, operation);
        curl.args(["--request", "PUT"]);
        text(curl).await.map(drop)
    }

    /// Returns the sorted, distinct owners of everything below an HDFS directory.
    pub async fn owners(&self, directory: &str) -> Result<Vec<String>> {
        let mut owners = BTreeSet::new();
        let mut directories = vec![directory.to_owned()];
        while let Some(directory) = directories.pop() {
            let listing = json(self.hdfs_command(&directory, "LISTSTATUS")).await?;
            for status in items(&listing["FileStatuses"]["FileStatus"]) {
                owners.extend(status["owner"].as_str().map(str::to_owned));
                let name = status["pathSuffix"].as_str().filter(|_| status["type"] == "DIRECTORY");
                directories.extend(name.map(|name| format!("{directory}/{name}")));
            }
        }
        Ok(Vec::from_iter(owners))
    }

    pub(super) async fn read(&self, file: &str) -> Result<String> {
        text(self.hdfs_command(file, "OPEN")).await
    }

    /// Returns the role and web address of each ResourceManager.
    pub(super) fn resource_managers(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let roles = ["resourcemanager", "resourcemanager1", "resourcemanager2"].into_iter();
        roles.filter_map(|role| Some((role, self.hdfs.endpoint(role).ok()?)))
    }

    pub(super) fn rest_command(&self, web: &str, method: &str, path: &str, body: &Value) -> Command {
        let mut curl = self.curl(&format!("{web}/ws/v1/cluster{path}"));
        curl.args(["--request", method]);
        if !body.is_null() {
            curl.args(["--header", "Content-Type: application/json", "--data", &body.to_string()]);
        }
        curl
    }

    fn hdfs_command(&self, path: &str, operation: &str) -> Command {
        self.curl(&format!("{}/webhdfs/v1{path}?op={operation}", self.hdfs.web))
    }

    fn curl(&self, url: &str) -> Command {
        self.curl_as(&hadoop::superuser(), url)
    }

    /// Requests go through curl because it speaks SPNEGO, with other tickets than those of this process.
    fn curl_as(&self, user: &str, url: &str) -> Command {
        let mut curl = Command::new("curl");
        curl.args([
            "-sSL",
            "--fail-with-body",
            "--max-time",
            "30",
            "--noproxy",
            "*",
            "--negotiate",
            "-u",
            ":",
        ]);
        curl.env("KRB5_CONFIG", self.kerberos_file("krb5.conf"));
        curl.env("KRB5CCNAME", self.kerberos_file("admin.tickets"));
        let separator = if url.contains('?') { '&' } else { '?' };
        curl.arg(format!("{url}{separator}user.name={user}"));
        curl
    }
}

/// Returns the elements of a JSON array. Hadoop leaves an empty one out.
pub fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn start_command(features: &[&str], properties: &[&str]) -> Command {
    let mut command = hadoop::command(&["2"]);
    command.args(features).env("THALWEG_HADOOP_PROPERTIES", properties.join("\n"));
    command
}

async fn json(curl: Command) -> Result<Value> {
    let text = text(curl).await?;
    if text.is_empty() { Ok(Value::Null) } else { serde_json::from_str(&text).context(text) }
}

async fn text(curl: Command) -> Result<String> {
    let output = tokio::process::Command::from(curl).output().await.context("cannot run curl")?;
    let body = String::from_utf8(output.stdout)?;
    ensure!(output.status.success(), "{}{body}", String::from_utf8_lossy(&output.stderr));
    Ok(body)
}
