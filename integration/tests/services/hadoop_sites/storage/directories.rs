//! What a directory's policy and the client's settings decide about new files.

use std::fs;

use thalweg_connectors::storage::{
    FileSystem as _,
    hdfs::{self, conf::HadoopConf, retry::Timeouts},
};
use thalweg_integration::hadoop::Hdfs;
use thalweg_integration::{binary::binary, wait::until};

use super::{ADD_UP, FILL, Host, SUM, make_folder, shared, total_in_hadoop};

const RS_2_1: &str = "<configuration><layoutversion>1</layoutversion>
    <schemas><schema id='s'><codec>rs</codec><k>2</k><m>1</m></schema></schemas>
    <policies><policy><schema>s</schema><cellsize>65536</cellsize></policy></policies></configuration>";

fn make_striped_folder(path: &str, policy: &str) {
    make_folder(shared(), path);
    shared().tool(&["ec", "-enablePolicy", "-policy", policy]).unwrap();
    shared().tool(&["ec", "-setPolicy", "-path", path, "-policy", policy]).unwrap();
}

async fn only_file(folder: &str) -> String {
    let files = shared().client().ask(folder, "LISTSTATUS").await.unwrap();
    let [file] = &files["FileStatuses"]["FileStatus"].as_array().unwrap()[..] else { panic!("{files}") };
    format!("{folder}/{}", file["pathSuffix"].as_str().unwrap())
}

#[tokio::test]
async fn only_reed_solomon_parity_is_written() {
    let host = Host::new(shared(), &[]);
    make_striped_folder("/xor", "XOR-2-1-1024k");
    host.run("hdfs:///xor", FILL).assert_refused("the codec `xor`, and only `rs` can be written");
    assert_eq!(shared().client().files("/xor").await.unwrap(), []);
    shared().client().put("/xor/theirs", b"20\n22\n".into()).await.unwrap();
    host.run("hdfs:///xor", ADD_UP).assert_total(42);

    let policies = host.conf.path().join("policies.xml");
    fs::write(&policies, RS_2_1).unwrap();
    shared().tool(&["ec", "-addPolicies", "-policyFile", policies.to_str().unwrap()]).unwrap();
    make_striped_folder("/rs", "RS-2-1-64k");
    host.assert_writes_and_reads("hdfs:///rs");
    // The NameNode closes a file once it knows the data blocks, so the report of a parity block may come later.
    let file = only_file("/rs").await;
    let is_verified = async || {
        let verdict = shared().tool(&["debug", "verifyEC", "-file", &file])?;
        Ok(String::from_utf8(verdict)?.contains("All EC block group status: OK"))
    };
    until("Hadoop to accept the parity", is_verified).await.unwrap();
}

#[tokio::test]
async fn no_umask_applies_below_a_default_acl() {
    make_folder(shared(), "/acl");
    shared().client().set("/acl", "MODIFYACLENTRIES&aclspec=default:user:hive:rwx").await.unwrap();
    let script = "CREATE TABLE t (n INT, p STRING) PARTITIONED BY (p)
          WITH ('connector' = 'filesystem', 'path' = 'hdfs:///acl', 'format' = 'csv');
        INSERT INTO t VALUES (1, 'a');";
    let ran = Host::new(shared(), &[("fs.permissions.umask-mode", "077")]).run_script(script);
    assert!(ran.is_success, "{ran:?}");
    let hive = shared().client_as("hive");
    assert_eq!(hive.get(&only_file("/acl/p=a").await).await.unwrap(), b"1\n");
    hive.put("/acl/p=a/theirs", vec![]).await.unwrap();
}

#[tokio::test]
async fn the_clients_settings_decide_replication_blocks_and_checksums() {
    let settings = [
        ("dfs.replication", "2"),
        ("dfs.blocksize", "2m"),
        ("dfs.checksum.type", "CRC32"),
        ("dfs.bytes-per-checksum", "1024"),
    ];
    make_folder(shared(), "/settings");
    Host::new(shared(), &settings).assert_writes_and_reads("hdfs:///settings");
    let file = only_file("/settings").await;
    let status = &shared().client().ask(&file, "GETFILESTATUS").await.unwrap()["FileStatus"];
    assert_eq!([&status["replication"], &status["blockSize"]], [2, 2 << 20]);
    let checksum = String::from_utf8(shared().tool(&["dfs", "-checksum", &file]).unwrap()).unwrap();
    assert!(checksum.contains("MD5-of-1024CRC32\t"), "{checksum}");

    shared().tool(&["dfs", "-Ddfs.checksum.type=CRC32", "-cp", &file, "/settings/theirs"]).unwrap();
    Host::new(shared(), &[]).run("hdfs:///settings", ADD_UP).assert_total(2 * SUM);
    let refused = Host::new(shared(), &[("dfs.client.local.interfaces", "eth1")]);
    refused.run("hdfs:///settings", ADD_UP).assert_refused("`dfs.client.local.interfaces`");
}

#[tokio::test]
async fn a_file_that_is_open_for_writing_is_named() {
    make_folder(shared(), "/open");
    let conf = HadoopConf::load(Some(&shared().conf_dir())).unwrap();
    let file_system = hdfs::Hdfs::new(&shared().url, &conf, Timeouts::default(), None).unwrap();
    let mut writer = file_system.create("/open/unfinished").await.unwrap();
    writer.write("1\n".repeat(100_000).into()).await.unwrap();
    file_system.write_all(vec![("/open/empty".to_owned(), Vec::new())]).await.unwrap();
    shared().client().put("/open/whole", b"42\n".into()).await.unwrap();

    let host = Host::new(shared(), &[]);
    let ran = host.run("hdfs:///open", ADD_UP);
    ran.assert_total(42);
    assert!(
        ran.log.contains("/open/unfinished` is still open for writing") && !ran.log.contains("empty"),
        "{ran:?}"
    );
    writer.close().await.unwrap();
    let ran = host.run("hdfs:///open", ADD_UP);
    ran.assert_total(100_042);
    assert!(!ran.log.contains("still open"), "{ran:?}");
}

#[tokio::test]
async fn a_row_that_the_last_full_block_of_an_open_file_cuts_is_left_out() {
    make_folder(shared(), "/cut");
    let conf = HadoopConf::load(Some(&shared().conf_dir())).unwrap();
    let file_system = hdfs::Hdfs::new(&shared().url, &conf, Timeouts::default(), None).unwrap();
    let mut writer = file_system.create("/cut/unfinished").await.unwrap();
    writer.write("12345\n".repeat(200_000).into()).await.unwrap();
    let has_a_block = async || Ok(file_system.list("/cut").await?[0].bytes == 1 << 20);
    until("the first block", has_a_block).await.unwrap();
    let ran = Host::new(shared(), &[]).run("hdfs:///cut", ADD_UP);
    ran.assert_total((1 << 20) / 6 * 12_345);
    assert!(ran.log.contains("/cut/unfinished` is still open for writing"), "{ran:?}");
}

#[tokio::test]
async fn the_parents_of_a_new_file_have_the_umask() {
    make_folder(shared(), "/parents");
    let umask = [("fs.permissions.umask-mode".to_owned(), "077".to_owned())];
    let conf = HadoopConf::load(Some(&shared().conf_dir())).unwrap().overridden_by(&umask);
    let file_system = hdfs::Hdfs::new(&shared().url, &conf, Timeouts::default(), None).unwrap();
    file_system.write_all(vec![("/parents/job/state/file".to_owned(), Vec::new())]).await.unwrap();
    let listed = String::from_utf8(shared().tool(&["dfs", "-ls", "-R", "/parents"]).unwrap()).unwrap();
    let modes = Vec::from_iter(listed.lines().map(|line| &line[..10]));
    assert_eq!(modes, ["drwx------", "drwx------", "-rw-------"]);
}

#[test]
fn an_option_sets_a_property_and_a_value_that_the_namenode_refuses_fails_at_once() {
    make_folder(shared(), "/refused");
    for (name, value) in [("dfs.replication", "600"), ("dfs.blocksize", "1024")] {
        let script =
            "CREATE TABLE t WITH ('connector' = 'filesystem', 'path' = 'hdfs:///refused', 'format' = 'csv')
            AS SELECT 1 AS n";
        let mut command = binary().command();
        command.env("HADOOP_CONF_DIR", shared().conf_dir());
        let ran =
            command.args(["sql", &format!("-Dflink.hadoop.{name}={value}"), "-e", script]).output().unwrap();
        let log = String::from_utf8(ran.stderr).unwrap();
        assert!(
            !ran.status.success() && log.contains(&format!("`{name}`")) && !log.contains("restart"),
            "{log}"
        );
    }
}

#[tokio::test]
async fn a_full_quota_fails_the_job_without_a_restart() {
    make_folder(shared(), "/quota");
    shared().client().set_space_quota("/quota", 2 << 20).await.unwrap();
    let restarts =
        "SET 'restart-strategy.type' = 'fixed-delay'; SET 'restart-strategy.fixed-delay.delay' = '1 h';";
    let ran = Host::new(shared(), &[]).run("hdfs:///quota", &format!("{restarts} {FILL}"));
    ran.assert_refused("ask the administrator to raise the quota");
    assert!(ran.log.contains("DiskSpace quota of /quota") && !ran.log.contains("memory"), "{ran:?}");
}

#[test]
fn late_block_reports_are_waited_for() {
    let hdfs = Hdfs::start_with_late_reports().unwrap();
    make_folder(&hdfs, "/late");
    Host::new(&hdfs, &[("dfs.blocksize", "512k")]).assert_writes_and_reads("hdfs:///late");
    assert_eq!(total_in_hadoop(&hdfs, "/late"), SUM);
}
