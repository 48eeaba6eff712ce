//! Tests single file system calls on a real HDFS: lost answers, replaced files and permissions.

use std::{collections::HashSet, io, sync::Arc};

use bytes::Bytes;
use datafusion::object_store::ObjectStoreExt as _;
use parking_lot::Mutex;
use thalweg_connectors::{
    Error,
    storage::{
        FileSystem,
        hdfs::{self, conf::HadoopConf, retry::Timeouts},
    },
};
use thalweg_integration::hadoop::Hdfs;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

const MUTATIONS: [&str; 6] = ["create", "addBlock", "complete", "mkdirs", "rename2", "delete"];

/// The requests whose answer was lost, from the method's name on.
type Lost = Arc<Mutex<HashSet<Vec<u8>>>>;

fn name_node() -> &'static str {
    Hdfs::shared().url.trim_start_matches("hdfs://")
}

fn connect(address: &str, umask: &str) -> Box<dyn FileSystem> {
    let conf = HadoopConf([("fs.permissions.umask-mode".to_owned(), umask.to_owned())].into());
    Box::new(hdfs::Hdfs::new(&format!("hdfs://{address}"), &conf, Timeouts::default(), None).unwrap())
}

/// Starts a proxy for the NameNode that closes the connection instead of passing on the first answer to each
/// mutation. Returns its address.
async fn lossy_proxy(lost: Lost) -> String {
    let (listener, target) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), name_node());
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(forward(client, TcpStream::connect(target).await.unwrap(), Arc::clone(&lost)));
        }
    });
    address
}

async fn forward(mut client: TcpStream, mut server: TcpStream, lost: Lost) -> io::Result<()> {
    let (mut request, mut answer, mut loses) = (vec![0; 1 << 16], vec![0; 1 << 16], false);
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let request @ [_, ..] = &request[..read?] else { return Ok(()) };
                let find = |name: &&str| request.windows(name.len()).position(|at| at == name.as_bytes());
                let method = MUTATIONS.iter().find_map(find);
                loses |= method.is_some_and(|start| lost.lock().insert(request[start..].to_vec()));
                server.write_all(request).await?;
            }
            read = server.read(&mut answer) => match read? {
                length if length == 0 || loses => return Ok(()),
                length => client.write_all(&answer[..length]).await?,
            },
        }
    }
}

#[tokio::test]
async fn calls_whose_answers_are_lost_take_effect_once() {
    let lost = Lost::default();
    let file_system = connect(&lossy_proxy(Arc::clone(&lost)).await, "022");
    file_system.create_dirs("/lost/a").await.unwrap();
    file_system.create_if_absent("/lost/a/file", Bytes::from("rows")).await.unwrap();
    file_system.rename("/lost/a", "/lost/b").await.unwrap();
    assert_eq!(Hdfs::shared().client().get("/lost/b/file").await.unwrap(), b"rows");

    file_system.create_if_absent("/lost/other", Bytes::from("other rows")).await.unwrap();
    let onto_existing = file_system.rename("/lost/other", "/lost/b/file").await;
    assert!(matches!(onto_existing, Err(Error::AlreadyExists { .. })), "{onto_existing:?}");
    let of_missing = file_system.rename("/lost/a", "/lost/c").await;
    assert!(matches!(of_missing, Err(Error::NotFound { .. })), "{of_missing:?}");
    file_system.delete("/lost/other").await.unwrap();
    assert_eq!(Hdfs::shared().client().files("/lost").await.unwrap().len(), 1);

    for name in MUTATIONS {
        assert!(lost.lock().iter().any(|request| request.starts_with(name.as_bytes())), "{name}");
    }
}

#[tokio::test]
async fn a_write_that_a_rival_replaces_can_be_retried() {
    let mut first = connect(name_node(), "022").create("/rivals/file").await.unwrap();
    Hdfs::shared().client().put("/rivals/file", "second".into()).await.unwrap();
    let error = first.close().await.unwrap_err();
    assert!(matches!(error, Error::Io { .. }), "{error:?}");
}

#[tokio::test]
async fn a_replaced_file_is_read_from_its_new_blocks() {
    let (file_system, client) = (connect(name_node(), "022"), Hdfs::shared().client());
    for content in ["old", "new"] {
        client.put("/replaced/file", content.into()).await.unwrap();
        let read = file_system.object_store().get_range(&"replaced/file".into(), 0..3).await;
        assert_eq!(read.unwrap(), content);
        client.rename("/replaced/file", &format!("/replaced/{content}")).await.unwrap();
    }
}

#[tokio::test]
async fn the_umask_decides_who_can_read_and_write() {
    let stranger = Hdfs::shared().client_as("stranger");
    for (umask, reads, writes) in [("077", false, false), ("022", true, false), ("000", true, true)] {
        let file_system = connect(name_node(), umask);
        let (file, directory) = (format!("/umask-file-{umask}"), format!("/umask-{umask}"));
        file_system.create_if_absent(&format!("{file}/a"), Bytes::from("rows")).await.unwrap();
        file_system.create_dirs(&directory).await.unwrap();
        assert_eq!(stranger.get(&format!("{file}/a")).await.is_ok(), reads, "{umask}");
        assert_eq!(stranger.put(&format!("{directory}/a"), vec![1]).await.is_ok(), writes, "{umask}");
    }
}
