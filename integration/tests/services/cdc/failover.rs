//! Moves a job's address from a primary to its replica, whose binlog has other files and offsets.

use thalweg_integration::{
    mysql::{MySql, Product},
    wait,
};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::watch,
};

use super::{Kind, Server, command};

/// Forwards each connection to the current target, as a virtual address does. Returns its port.
async fn forward(target: watch::Receiver<String>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let address = target.borrow().clone();
            tokio::spawn(async move {
                copy_bidirectional(&mut client, &mut TcpStream::connect(address).await?).await
            });
        }
    });
    port
}

async fn check(kind: Kind, product: Product) {
    let start = |id: &str| {
        let database = MySql::start(product, &[id, "binlog-format=ROW", "log-slave-updates=ON"]).unwrap();
        (database.server.clone(), Server { kind, database: Box::new(database) })
    };
    let (primary_address, primary) = start("server-id=1");
    let (replica_address, replica) = start("server-id=2");
    let port = primary_address.split_once(':').unwrap().1;
    let follow = if product == Product::MySql {
        format!(
            "RESET BINARY LOGS AND GTIDS; SET GLOBAL gtid_purged = '{}';
             CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = {port}, SOURCE_USER = 'alice',
               SOURCE_PASSWORD = 'alice-secret', SOURCE_SSL = 1, SOURCE_AUTO_POSITION = 1;",
            primary.run("SELECT @@GLOBAL.gtid_executed").await
        )
    } else {
        format!(
            "RESET MASTER; SET GLOBAL gtid_slave_pos = '{}';
             CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {port}, MASTER_USER = 'alice',
               MASTER_PASSWORD = 'alice-secret', MASTER_USE_GTID = slave_pos;",
            primary.run("SELECT @@gtid_binlog_pos").await
        )
    };
    replica.run(&format!("{follow} FLUSH LOCAL BINARY LOGS; START REPLICA")).await;
    primary.create("moved", "id int PRIMARY KEY, v int").await;
    primary.run("INSERT INTO moved VALUES (1, 1), (2, 2)").await;

    let address = watch::Sender::new(primary_address.clone());
    let forwarded = forward(address.subscribe()).await;
    let target = Server::shared(Kind::Postgres);
    let totals = format!("failover_{product}");
    target.create(&totals, "k int PRIMARY KEY, n bigint, total bigint").await;
    let folder = tempfile::tempdir().unwrap();
    let script = format!(
        "SET 'restart-strategy.type' = 'exponential-delay'; SET 'execution.checkpointing.interval' = '200 ms';
         SET 'execution.checkpointing.dir' = 'file://{}'; {} {}
         INSERT INTO totals SELECT 1, COUNT(*), CAST(SUM(v) AS BIGINT) FROM t",
        folder.path().display(),
        primary.captured("t", "", "moved", "").replace(&format!("'{port}'"), &format!("'{forwarded}'")),
        target.scanned("totals", "", &totals, ", 'sink.delivery-guarantee' = 'exactly-once'")
    );
    let _job = command(&script).spawn().unwrap();
    let total = format!("SELECT n, total FROM {totals}");
    await_answer(target, &total, "2,3").await;
    primary.run("UPDATE moved SET v = v + 1; INSERT INTO moved VALUES (3, 3)").await;
    await_answer(target, &total, "3,8").await;
    await_answer(&replica, "SELECT MAX(id) FROM moved", "3").await;

    // A new snapshot would have the row that is not logged.
    replica
        .run(
            "STOP REPLICA; UPDATE moved SET v = v * 10; DELETE FROM moved WHERE id = 1;
             SET sql_log_bin = 0; INSERT INTO moved VALUES (4, 4)",
        )
        .await;
    address.send_replace(replica_address);
    primary.database.kill().unwrap();
    await_answer(target, &total, "2,60").await;
}

async fn await_answer(server: &Server, query: &str, expected: &str) {
    let has_answer = async || Ok(server.database.sql(query).await.is_ok_and(|answer| answer == expected));
    wait::until(&format!("{expected} from {query}"), has_answer).await.unwrap();
}

#[tokio::test]
async fn postgres_is_read_again_after_a_column_was_widened() {
    let server = Server::shared(Kind::Postgres);
    server.create("widened", "id int PRIMARY KEY, v int").await;
    server.create("widened_copy", "id int PRIMARY KEY, v bigint").await;
    server.run("INSERT INTO widened VALUES (1, 1)").await;
    let folder = tempfile::tempdir().unwrap();
    let script = format!(
        "SET 'restart-strategy.type' = 'exponential-delay'; SET 'execution.checkpointing.interval' = '200 ms';
         SET 'execution.checkpointing.dir' = 'file://{}'; {} {} INSERT INTO copied SELECT * FROM t",
        folder.path().display(),
        server.captured("t", "", "widened", ", 'slot.name' = 'widened'"),
        server.scanned("copied", "", "widened_copy", ", 'sink.delivery-guarantee' = 'exactly-once'")
    );
    let _job = command(&script).spawn().unwrap();
    await_answer(server, "SELECT v FROM widened_copy", "1").await;
    server.run("ALTER TABLE widened ALTER v TYPE bigint; UPDATE widened SET v = 2").await;
    await_answer(server, "SELECT v FROM widened_copy", "2").await;
    server
        .run("SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = 'widened'")
        .await;
    server.run("UPDATE widened SET v = 3").await;
    await_answer(server, "SELECT v FROM widened_copy", "3").await;
}

#[tokio::test]
async fn in_mysql() {
    check(Kind::MySql, Product::MySql).await;
}

#[tokio::test]
async fn in_mariadb() {
    check(Kind::MariaDb, Product::MariaDb).await;
}
