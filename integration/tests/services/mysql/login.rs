//! Tests logins, privileges and TLS.

use std::fs;

use thalweg_integration::{
    certificates::{Authority, Validity},
    jdbc::Database as _,
    mysql::{MySql, Product},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use super::{PRODUCTS, Session};

/// Declares the table `guarded` as `t`, with all of its URL.
fn declaration(url: &str) -> String {
    format!(
        "DROP TABLE IF EXISTS t; CREATE TABLE t (n INT) WITH ('connector' = 'jdbc', 'url' = '{url}',
           'table-name' = 'guarded', 'connection.max-retry-timeout' = '10 s');"
    )
}

async fn open(product: Product, users: &str) -> Session<'static> {
    let table =
        "CREATE TABLE IF NOT EXISTS guarded (n INT PRIMARY KEY); INSERT IGNORE INTO guarded VALUES (1)";
    Session::open(MySql::shared(product), &format!("{table}; {users}")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_ssl_mode_checks_what_it_says() {
    let users = "CREATE USER encrypted IDENTIFIED BY 'secret' REQUIRE SSL; GRANT SELECT ON guarded TO encrypted;
                 CREATE USER certified IDENTIFIED BY 'secret' REQUIRE X509; GRANT SELECT ON guarded TO certified";
    let folder = tempfile::tempdir().unwrap();
    let stranger = Authority::new().unwrap().issue(folder.path(), Validity::Valid).unwrap().ca;
    for product in PRODUCTS {
        let mut session = open(product, users).await;
        let files = session.server.folder.display().to_string();
        let (ca, stranger) =
            (format!("serverSslCert={files}/ca.pem"), format!("serverSslCert={}", stranger.display()));
        let identity = format!("sslCert={files}/client.pem&sslKey={files}/client.key");
        // The certificate names only the address.
        let (address, name) =
            (session.server.base_url(), session.server.base_url().replace("127.0.0.1", "localhost"));
        for (base, user, parameters, error) in [
            (&address, "encrypted", "sslMode=DISABLED", Some("log in")),
            (&address, "encrypted", "sslMode=PREFERRED", None),
            (&address, "encrypted", "sslMode=REQUIRED&useCompression=true", None),
            (&address, "encrypted", "sslMode=VERIFY_CA", Some("`serverSslCert`")),
            (&address, "encrypted", &format!("sslMode=VERIFY_CA&{stranger}"), Some("not trusted")),
            (&name, "encrypted", &format!("sslMode=VERIFY_CA&{ca}"), None),
            (&name, "encrypted", &format!("sslMode=VERIFY_IDENTITY&{ca}"), Some("localhost")),
            (&address, "encrypted", &format!("sslMode=VERIFY_IDENTITY&{ca}"), None),
            (&address, "encrypted", &format!("serverSslCert={files}/client.key"), Some("no certificates")),
            (&address, "certified", &ca, Some("log in")),
            (&address, "certified", &format!("{ca}&{identity}"), None),
        ] {
            let table = declaration(&format!("{base}/shop?{parameters}&user={user}&password=secret"));
            let script = format!("{table} SELECT MIN(n) FROM t");
            match error {
                Some(error) => session.fails(&script, &[error]).await,
                None => session.reads(&script, "1").await,
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_needs_only_the_privilege_of_the_statement() {
    let users = "CREATE USER reader IDENTIFIED BY 'secret'; GRANT SELECT ON guarded TO reader;
                 CREATE USER writer IDENTIFIED BY 'secret'; GRANT INSERT ON guarded TO writer";
    for product in PRODUCTS {
        let mut session = open(product, users).await;
        // Nothing listens on the first address. Without TLS, MySQL's first login takes the server's RSA key.
        let closed = thalweg_integration::processes::free_port();
        let base = session.server.base_url().replace("//", &format!("//127.0.0.1:{closed},"));
        let table = |user: &str, password: &str| {
            declaration(&format!("{base}/shop?useSSL=false&user={user}&password={password}"))
        };
        session.reads(&format!("{} SELECT MIN(n) FROM t", table("reader", "secret")), "1").await;
        session.fails("INSERT INTO t VALUES (2)", &["`reader`", "guarded", "INSERT command denied"]).await;
        session.run(&format!("{} INSERT INTO t VALUES (2)", table("writer", "secret"))).await;
        session.fails("SELECT * FROM t", &["`writer`", "SELECT command denied"]).await;
        session
            .fails(&format!("{} SELECT * FROM t", table("reader", "wrong")), &["`reader`", "`password`"])
            .await;
        let elsewhere = table("alice", "alice-secret").replace("/shop", "/shpo");
        session.fails(&format!("{elsewhere} SELECT * FROM t"), &["Unknown database 'shpo'"]).await;
    }
}

async fn send(socket: &mut TcpStream, sequence: u8, payload: &[u8]) {
    let header = (payload.len() as u32 | u32::from(sequence) << 24).to_le_bytes();
    socket.write_all(&[&header, payload].concat()).await.unwrap();
}

async fn receive(socket: &mut TcpStream) {
    let length = socket.read_u32_le().await.unwrap() & 0xff_ffff;
    socket.read_exact(&mut vec![0; length as usize]).await.unwrap();
}

/// Plays a server without TLS up to the client's answer to its greeting (protocol version 10).
async fn greet(listener: &TcpListener) -> TcpStream {
    let (mut socket, _) = listener.accept().await.unwrap();
    let greeting: [&[u8]; 4] = [
        b"\x0a8.0.0\0\x01\0\0\x0012345678\0",
        b"\x8f\xa2\x2d\x02\0\x0f\x01\x15",
        &[0; 10],
        b"123456789012\0mysql_native_password\0",
    ];
    send(&mut socket, 0, &greeting.concat()).await;
    receive(&mut socket).await;
    socket
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_gets_neither_a_local_file_nor_a_clear_password() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "private").unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!(
        "jdbc:mysql://{}/shop?useSSL=false&allowLoadLocalInfile=true&user=u&password=private",
        listener.local_addr().unwrap()
    );
    let mut session = Session::open(MySql::shared(Product::MariaDb), "").await;
    let script = format!("{} INSERT INTO t VALUES (1)", declaration(&url));
    for (plugin, error) in [
        (None, "local file"),
        (Some("mysql_clear_password"), "clear text"),
        (Some("client_ed25519"), "`ed25519`"),
    ] {
        let serve = async {
            loop {
                let mut socket = greet(&listener).await;
                if let Some(plugin) = plugin {
                    send(&mut socket, 2, &[b"\xfe", plugin.as_bytes(), b"\0", &[b'x'; 32]].concat()).await;
                } else {
                    send(&mut socket, 2, b"\0\0\0\x02\0\0\0").await;
                    receive(&mut socket).await;
                    send(&mut socket, 1, &[b"\xfb", file.path().to_str().unwrap().as_bytes()].concat()).await;
                }
                let mut rest = Vec::new();
                let _ = socket.read_to_end(&mut rest).await;
                assert!(!String::from_utf8_lossy(&rest).contains("private"), "{error}");
            }
        };
        let parts = [error];
        tokio::select! {
            biased;
            () = serve => {}
            () = session.fails(&script, &parts) => {}
        }
    }
}
