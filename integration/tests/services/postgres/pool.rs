//! Tests the connector behind PgBouncer, where clients share server connections.

use std::{env, fs, os::unix::fs::MetadataExt as _};

use thalweg_integration::{deployment::Deployment, expect::text, flume::free_port, postgres::Postgres, wait};
use tokio::{net::TcpStream, process::Command};

use super::{STREAMING, numbers, table};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_outlasts_a_transaction() {
    let postgres = Postgres::shared();
    let ddl = "CREATE SCHEMA pooled; CREATE TYPE pooled.side AS ENUM ('a');
        CREATE TABLE pooled.keyed (n bigint PRIMARY KEY, s pooled.side); CREATE TABLE pooled.appended (n bigint)";
    postgres.sql(ddl).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pgbouncer.ini");
    let port = free_port();
    // The reset makes each transaction start as on another server connection, whose names are taken.
    let taken = "DO $$BEGIN EXECUTE 'DEALLOCATE ALL'; RESET ALL; EXECUTE 'PREPARE s0 AS SELECT'; END$$";
    for (mode, reset, is_qualified) in [
        ("transaction", "DISCARD ALL", false),
        ("transaction", taken, false),
        ("statement", "DISCARD ALL", false),
        ("statement", "DISCARD ALL", true),
    ] {
        let settings = format!(
            "[databases]\nshop = host={} user=alice password=alice-secret\n[pgbouncer]\nlisten_addr = 127.0.0.1\n\
             listen_port = {port}\nunix_socket_dir =\nauth_type = any\npool_mode = {mode}\n\
             server_reset_query_always = 1\nserver_reset_query = {reset}\n",
            postgres.server.replace(':', " port=")
        );
        fs::write(&file, settings).unwrap();
        let mut command = Command::new("pgbouncer");
        command.env("PATH", env::var("PATH").unwrap() + ":/usr/sbin").kill_on_drop(true);
        // It refuses to run as root.
        if file.metadata().unwrap().uid() == 0 {
            command.args(["-u", "nobody"]);
        }
        let mut pool = command.arg("-q").arg(&file).spawn().unwrap();
        let address = format!("127.0.0.1:{port}");
        wait::until("the pool", async || Ok(TcpStream::connect(&address).await.is_ok())).await.unwrap();

        let tables = ["keyed", "appended"].map(|name| table(name, "", "").replace("()", "")).concat();
        let tables = tables.replace(&postgres.server, &address);
        let tables = match is_qualified {
            true => tables.replace("'keyed'", "'pooled.keyed'").replace("'appended'", "'pooled.appended'"),
            false => tables.replace("/shop'", "/shop?currentSchema=pooled'"),
        };
        let script = format!(
            "{tables} {} INSERT INTO keyed SELECT n, 'a' FROM numbers; INSERT OVERWRITE appended SELECT n FROM keyed;
             {STREAMING} SELECT SUM(k.n) FROM (SELECT n, PROCTIME() AS p FROM appended) AS a
             JOIN keyed FOR SYSTEM_TIME AS OF a.p AS k ON a.n = k.n",
            numbers(100, "")
        );
        // Scans and writes need transactions.
        if mode == "transaction" {
            assert_eq!(text(&Deployment::Embedded(2).client().await.sql(&script).await.unwrap()), "5050");
        }
        // Many batches are pending at once. The key `b` fails the first query of each.
        let pipelined = format!(
            "{tables} {STREAMING} {} SELECT COUNT(*)
             FROM (SELECT n % 100 + 1 AS n, IF(n % 2 = 0, 'a', 'b') AS s, pt FROM numbers) AS a
             JOIN keyed FOR SYSTEM_TIME AS OF a.pt AS k ON a.n = k.n AND a.s = k.s",
            numbers(100_000, "")
        );
        assert_eq!(text(&Deployment::Embedded(2).client().await.sql(&pipelined).await.unwrap()), "50000");
        pool.kill().await.unwrap();
    }
}
