//! Tests the errors for local files and directories that the user may not read or write.

use std::{
    fs::{self, Permissions},
    os::unix::{fs::PermissionsExt as _, process::CommandExt as _},
    path::{Path, PathBuf},
};

use thalweg::Client;
use thalweg_graph::Options;
use thalweg_integration::{
    binary::{Binary, binary},
    expect::{failure, text},
    local_tables::{create, files},
    processes::{Cluster, ClusterConfig},
};

/// The id of the user `nobody`. Tests running as root switch to it, because root bypasses permissions.
const NOBODY: u32 = 65_534;

fn is_root() -> bool {
    // SAFETY: geteuid has no preconditions and cannot fail.
    unsafe { libc::geteuid() == 0 }
}

/// Returns the binary. Root copies it to `folder`, because `nobody` may have no access to the build directory.
fn executable(folder: &Path) -> PathBuf {
    if !is_root() {
        return binary().path;
    }
    let copy = folder.join("thalweg");
    if !copy.exists() {
        fs::copy(binary().path, &copy).unwrap();
        for path in [folder, &copy] {
            fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
        }
    }
    copy
}

/// Runs a script as an unprivileged user, asserts that it fails and returns the error.
fn unprivileged_failure(folder: &Path, script: &str) -> String {
    let mut command = std::process::Command::new(executable(folder));
    command.args(["sql", "-e", script]).current_dir("/");
    command.env_remove("USER").env_remove("LOGNAME");
    if is_root() {
        command.uid(NOBODY).gid(NOBODY).env("HOME", "/");
    }
    let output = command.output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{error}");
    assert_eq!(error.matches("[ERROR]").count(), 1, "{error}");
    assert!(!error.contains("panicked"), "{error}");
    error
}

#[test]
fn permission_errors_name_the_path_and_action() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["unreadable", "closed"] {
        fs::create_dir(folder.path().join(name)).unwrap();
        fs::write(folder.path().join(name).join("a.csv"), "1\n").unwrap();
    }
    fs::set_permissions(folder.path().join("unreadable/a.csv"), Permissions::from_mode(0o000)).unwrap();
    fs::set_permissions(folder.path().join("closed"), Permissions::from_mode(0o000)).unwrap();
    let target = folder.path().join("target");
    fs::create_dir(&target).unwrap();
    fs::set_permissions(&target, Permissions::from_mode(0o555)).unwrap();
    for (table, statement, action) in [
        ("unreadable", "SELECT * FROM unreadable", "read"),
        ("closed", "SELECT * FROM closed", "list"),
        ("target", "INSERT INTO target SELECT 1", "create folder"),
    ] {
        let script = format!("{}; {statement}", create(table, "a INT", folder.path(), "csv"));
        let error = unprivileged_failure(folder.path(), &script);
        let path = folder.path().join(table);
        for words in ["the user of this process may not", action, &*path.to_string_lossy(), "permissions"] {
            assert!(error.contains(words), "`{words}` is not in: {error}");
        }
    }
    assert_eq!(files(&target), Vec::<PathBuf>::new());
    fs::set_permissions(folder.path().join("closed"), Permissions::from_mode(0o755)).unwrap();
}

/// Returns a command line that runs `thalweg` as an unprivileged user.
fn unprivileged_binary(folder: &Path) -> Binary {
    let mut words = ["-u", "USER", "-u", "LOGNAME", "-u", "HOME"].map(str::to_owned).to_vec();
    if is_root() {
        let user = [format!("--reuid={NOBODY}"), format!("--regid={NOBODY}"), "--clear-groups".to_owned()];
        words.extend(["setpriv".to_owned()].into_iter().chain(user));
    }
    words.push(executable(folder).display().to_string());
    Binary { path: "env".into(), prefix: words }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn permission_errors_on_a_worker_name_the_path_and_leave_no_files() {
    let folder = tempfile::tempdir().unwrap();
    let mut config = ClusterConfig::new(binary(), 1, 1);
    config.worker_binary = Some(unprivileged_binary(folder.path()));
    let cluster = Cluster::start(config).await.unwrap();
    let options: Options = [("restart-strategy.type", "none")].into_iter().collect();
    let mut client = Client::remote(&cluster.address, options).await.unwrap();
    for (name, mode) in [("unreadable", 0o755), ("target", 0o555)] {
        fs::create_dir(folder.path().join(name)).unwrap();
        fs::set_permissions(folder.path().join(name), Permissions::from_mode(mode)).unwrap();
        client.sql(&create(name, "a INT", folder.path(), "csv")).await.unwrap();
    }
    let file = folder.path().join("unreadable/a.csv");
    fs::write(&file, "1\n").unwrap();
    fs::set_permissions(&file, Permissions::from_mode(0o000)).unwrap();
    for (table, statement, action) in [
        ("unreadable", "SELECT * FROM unreadable", "read"),
        ("target", "INSERT INTO target SELECT 1", "create folder"),
    ] {
        let error = failure(&mut client, statement).await;
        let path = folder.path().join(table);
        for words in ["the user of this process may not", action, &*path.to_string_lossy(), "permissions"] {
            assert!(error.contains(words), "`{words}` is not in: {error}");
        }
    }
    assert_eq!(files(&folder.path().join("target")), Vec::<PathBuf>::new());
    assert_eq!(text(&client.sql("SELECT 1").await.unwrap()), "1");
}
