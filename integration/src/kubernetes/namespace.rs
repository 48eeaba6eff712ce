//! A namespace for one test, with a shell in which `thalweg`, `kubectl` and `helm` are set up to use it.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;
use tempfile::{NamedTempFile, TempDir};
use tokio::sync::SemaphorePermit;

use super::cluster::{Kubernetes, NAMESPACES_MAX};
use crate::{
    node::Node,
    yarn::{Output, stripped},
};

/// Options with which many pods fit on one small node.
pub const SMALL_PODS: [&str; 4] = [
    "kubernetes.jobmanager.cpu.amount=0.01",
    "kubernetes.jobmanager.cpu.limit-factor=0",
    "kubernetes.taskmanager.cpu.amount=0.01",
    "kubernetes.taskmanager.cpu.limit-factor=0",
];
/// Generous, because the whole cluster may share few cores with other tests.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);

/// A namespace that is deleted on drop. The logs of its pods are printed first.
#[derive(Debug)]
pub struct Namespace<'a> {
    pub cluster: &'a Kubernetes,
    pub name: String,
    /// The image of the binary under test.
    pub image: String,
    /// The whole environment of commands. Nothing is inherited, so they cannot find another cluster.
    /// `THALWEG_OPTIONS` has the image and [`SMALL_PODS`].
    pub environment: BTreeMap<String, String>,
    binary: PathBuf,
    home: TempDir,
    shared: TempDir,
    _room: SemaphorePermit<'a>,
}

impl<'a> Namespace<'a> {
    /// Creates a namespace whose name starts with `test`, for a test of `binary`.
    pub async fn new(cluster: &'a Kubernetes, test: &str, binary: &Path) -> Result<Self> {
        Self::create(cluster, test, binary, 1).await
    }

    /// Like [`Self::new`], for a test that disturbs the whole cluster. It waits until this process has no other
    /// namespace, and new ones wait for it. So no test may hold two.
    pub async fn alone(cluster: &'a Kubernetes, test: &str, binary: &Path) -> Result<Self> {
        Self::create(cluster, test, binary, NAMESPACES_MAX).await
    }

    async fn create(cluster: &'a Kubernetes, test: &str, binary: &Path, room: u32) -> Result<Self> {
        let _room = cluster.room.acquire_many(room).await?;
        let name = format!("{test}-{:06x}", rand::random::<u32>() >> 8);
        let binary = stripped(&binary.canonicalize()?)?;
        let image = cluster.image(&binary)?;
        let home = tempfile::Builder::new().prefix("thalweg-home-").tempdir()?;
        let shared = tempfile::Builder::new().prefix(&name).rand_bytes(0).tempdir_in(&cluster.shared)?;
        fs::set_permissions(&shared, Permissions::from_mode(0o777))?;

        let kubeconfig = home.path().join("kubeconfig");
        let administrator = fs::read_to_string(cluster.kubeconfig())?;
        fs::write(
            &kubeconfig,
            administrator.replace("user: admin}", &format!("user: admin, namespace: {name}}}")),
        )?;
        fs::set_permissions(&kubeconfig, Permissions::from_mode(0o600))?;
        let options = format!("kubernetes.container.image.ref={image}\n{}\n", SMALL_PODS.join("\n"));
        let environment = [
            ("HOME", home.path().display().to_string()),
            ("PATH", format!("{}:{}", cluster.folder.join("bin").display(), env::var("PATH")?)),
            ("KUBECONFIG", kubeconfig.display().to_string()),
            ("KUBECACHEDIR", cluster.folder.join("kubectl").display().to_string()),
            ("THALWEG_OPTIONS", options),
        ];
        let environment = environment.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();

        let namespace = Self { cluster, name, image, environment, binary, home, shared, _room };
        namespace.kubectl(&["create", "namespace", &namespace.name]).await?;
        Ok(namespace)
    }

    /// Returns the home directory, which is also the working directory of commands.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Returns the administrator's kubeconfig, with this namespace as the default.
    pub fn kubeconfig(&self) -> PathBuf {
        self.home().join("kubeconfig")
    }

    /// Returns a folder that every container has at the same path, and in which any user may write.
    pub fn shared(&self) -> &Path {
        self.shared.path()
    }

    /// Writes a file in the home directory.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        Ok(fs::write(self.home().join(name), content)?)
    }

    /// Returns the command `thalweg ARGUMENTS`.
    pub fn command(&self, arguments: &[&str]) -> Command {
        self.program(&self.binary, arguments)
    }

    /// Starts `thalweg` in the background.
    pub fn spawn(&self, arguments: &[&str]) -> Result<Node> {
        Node::start(&self.command(arguments), NamedTempFile::new_in(self.home())?.keep()?.1)
    }

    /// Runs `thalweg` to its end. Fails if that takes too long.
    pub async fn run(&self, arguments: &[&str]) -> Result<Output> {
        finish(self.command(arguments), arguments).await
    }

    /// Runs `thalweg`, which must succeed.
    pub async fn succeed(&self, arguments: &[&str]) -> Result<Output> {
        let output = self.run(arguments).await?;
        ensure!(output.success, "{arguments:?} failed: {}", output.stderr);
        Ok(output)
    }

    /// Runs `thalweg`, which must fail without a panic, and returns its standard error.
    pub async fn fail(&self, arguments: &[&str]) -> Result<String> {
        let Output { success, stderr, .. } = self.run(arguments).await?;
        ensure!(!success, "{arguments:?} succeeded: {stderr}");
        ensure!(!stderr.contains("panicked"), "{arguments:?}: {stderr}");
        Ok(stderr)
    }

    /// Runs `kubectl`, and returns its standard output. The error has its standard error.
    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.tool("kubectl", arguments).await
    }

    /// Runs `helm` as [`Self::kubectl`] runs `kubectl`.
    pub async fn helm(&self, arguments: &[&str]) -> Result<String> {
        self.tool("helm", arguments).await
    }

    /// Applies objects that are given as YAML or JSON.
    pub async fn apply(&self, objects: &str) -> Result<()> {
        let file = NamedTempFile::new_in(self.home())?;
        fs::write(&file, objects)?;
        self.kubectl(&["apply", "--filename", &file.path().to_string_lossy()]).await.map(drop)
    }

    /// Returns one object, such as `pod/thalweg-1`.
    pub async fn get(&self, object: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.kubectl(&["get", object, "--output=json"]).await?)?)
    }

    /// Returns the objects of `kinds`, such as `pods,secrets`, that match a label selector. That may be empty.
    pub async fn list(&self, kinds: &str, selector: &str) -> Result<Vec<Value>> {
        let list = self.kubectl(&["get", kinds, "--selector", selector, "--output=json"]).await?;
        Ok(serde_json::from_value(serde_json::from_str::<Value>(&list)?["items"].take())?)
    }

    /// Returns the state of the pods, the warnings about them and the end of each one's log.
    pub fn logs(&self) -> String {
        let selector = "--selector=app.kubernetes.io/name=thalweg";
        [
            self.ask(&["get", "pods", "--output=wide"]),
            self.ask(&["events", "--types=Warning"]),
            self.ask(&["logs", selector, "--prefix", "--tail=40", "--ignore-errors"]),
        ]
        .join("\n")
    }

    async fn tool(&self, name: &str, arguments: &[&str]) -> Result<String> {
        let output = finish(self.program(Path::new(name), arguments), arguments).await?;
        ensure!(output.success, "{name} {arguments:?} failed: {}", output.stderr);
        Ok(output.stdout)
    }

    /// Runs `kubectl` where nothing can be awaited, and returns whatever it prints.
    fn ask(&self, arguments: &[&str]) -> String {
        let mut command = self.program(Path::new("kubectl"), arguments);
        match command.arg("--request-timeout=30s").stdin(Stdio::null()).output() {
            Ok(output) => String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
            Err(error) => error.to_string(),
        }
    }

    fn program(&self, program: &Path, arguments: &[&str]) -> Command {
        // With `env`, the directory and the environment survive being wrapped in another command.
        let mut command = Command::new("env");
        command.args(["--ignore-environment", "--chdir"]).arg(self.home());
        command.args(self.environment.iter().map(|(name, value)| format!("{name}={value}")));
        command.arg(program).args(arguments);
        command
    }
}

impl Drop for Namespace<'_> {
    fn drop(&mut self) {
        // The test harness shows this only if the test has failed.
        eprintln!("--- namespace {}\n{}", self.name, self.logs());
        self.ask(&["delete", "namespace", &self.name, "--wait=false"]);
    }
}

async fn finish(command: Command, arguments: &[&str]) -> Result<Output> {
    let (stdout, stderr) = (NamedTempFile::new()?, NamedTempFile::new()?);
    let mut command = tokio::process::Command::from(command);
    command.stdin(Stdio::null()).stdout(stdout.reopen()?).stderr(stderr.reopen()?).kill_on_drop(true);
    let status = tokio::time::timeout(COMMAND_TIMEOUT, command.status()).await;
    let (stdout, stderr) = (fs::read_to_string(stdout)?, fs::read_to_string(stderr)?);
    let Ok(status) = status else { bail!("{arguments:?} hangs: {stderr}") };
    Ok(Output { success: status.context("cannot run `env`")?.success(), stdout, stderr })
}
