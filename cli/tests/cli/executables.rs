//! How a session cluster takes, keeps and deletes executables. The files only begin like one, so they are small.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::TcpStream,
    path::Path,
};

use ::thalweg::{
    Options,
    remote::{Method, Rest},
};
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::site::{Site, wait_until};

const ELF: &[u8] = b"\x7fELF";

/// Calls a site's JobManager without the checks of a program's client.
pub struct Caller<'a> {
    site: &'a Site,
    rest: Rest,
    runtime: Runtime,
}

impl<'a> Caller<'a> {
    pub fn new(site: &'a Site) -> Self {
        let rest = Rest::new(&site.address(), &Options::default()).unwrap();
        Self { site, rest, runtime: Runtime::new().unwrap() }
    }

    pub fn ask(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value, String> {
        self.runtime.block_on(self.rest.ask(method, path, body)).map_err(|error| error.to_string())
    }

    /// Returns a field of each artifact, newest first.
    pub fn listed(&self, field: &str) -> Vec<String> {
        let listing = self.ask(Method::GET, "/jars", None).unwrap();
        let files = listing["files"].as_array().unwrap();
        files.iter().map(|file| file[field].as_str().unwrap().to_owned()).collect()
    }

    /// Sends a form that lacks its last `missing` bytes.
    fn send(&self, name: &str, content: &[u8], missing: usize) -> TcpStream {
        let head =
            format!("--b\r\ncontent-disposition: form-data; name=\"jarfile\"; filename=\"{name}\"\r\n\r\n");
        let form = [head.as_bytes(), content, b"\r\n--b--\r\n"].concat();
        let request = format!(
            "POST /jars/upload HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\
             content-type: multipart/form-data; boundary=b\r\ncontent-length: {}\r\n\r\n",
            form.len()
        );
        let mut stream = TcpStream::connect(self.site.address()).unwrap();
        stream.write_all(&[request.as_bytes(), &form[..form.len() - missing]].concat()).unwrap();
        stream
    }

    fn upload(&self, name: &str, content: &[u8]) -> Value {
        let mut response = String::new();
        self.send(name, content, 0).read_to_string(&mut response).unwrap();
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
    }

    /// Returns the URL of the executable.
    pub fn upload_as_client(&self, path: &Path) -> Result<String, String> {
        let uploaded = self.runtime.block_on(self.rest.upload_executable(path, |_| ()));
        uploaded.map(|(url, _)| url).map_err(|error| error.to_string())
    }
}

fn site_with(options: &str) -> Site {
    let site = Site::for_cluster();
    site.configure(&format!("user-code.upload.dir: $SITE/executables\n{options}"));
    site
}

fn entries(site: &Site) -> usize {
    fs::read_dir(site.path("executables")).map_or(0, Iterator::count)
}

#[test]
fn without_the_right_no_byte_is_stored() {
    let site = site_with("");
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let caller = Caller::new(&site);
    assert_eq!(caller.upload("alerts", ELF)["code"], "user-code-off");
    assert_eq!(caller.upload("alerts.sql", ELF)["code"], "user-code-off");
    let run = caller.ask(Method::POST, &format!("/jars/{}_alerts/run", "0".repeat(64)), None);
    assert!(run.unwrap_err().contains("`security.user-code.enabled`"));
    assert!(!site.path("executables").exists());
}

#[test]
fn an_upload_that_is_too_large_or_broken_off_leaves_nothing() {
    let site = site_with("security.user-code.enabled: true\nuser-code.upload.max-size: 1kb");
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let caller = Caller::new(&site);
    let large = [ELF, &[0; 1021]].concat();
    assert_eq!(caller.upload("alerts", &large)["code"], "body-too-large");
    fs::write(site.path("alerts"), &large).unwrap();
    assert!(
        caller.upload_as_client(&site.path("alerts")).unwrap_err().contains("`user-code.upload.max-size`")
    );
    wait_until("the removal of the large file", || entries(&site), |count| *count == 0);

    let unfinished = caller.send("alerts", &large[..500], 100);
    wait_until("the partial file", || entries(&site), |count| *count == 1);
    assert_eq!(caller.listed("name"), [""; 0]);
    drop(unfinished);
    wait_until("the removal of the partial file", || entries(&site), |count| *count == 0);

    assert_eq!(caller.upload("../alerts", &large[..1024])["status"], "success");
    assert_eq!(caller.listed("name"), ["alerts"]);
}

#[test]
fn old_executables_are_deleted_unless_a_schedule_names_them() {
    let site = site_with("security.user-code.enabled: true\nuser-code.upload.num-retained: 0");
    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let caller = Caller::new(&site);
    let upload = |name: &str| caller.upload(name, &[ELF, name.as_bytes()].concat())["filename"].clone();
    let scheduled = upload("scheduled");
    assert_eq!(upload("scheduled"), scheduled);
    site.write("uses.sql", &format!("INSERT INTO t VALUES ('{}')", caller.listed("url")[0]));
    site.stdout(&["schedule", "add", "nightly", "uses.sql", "--cron", "@yearly"]);
    upload("unused");
    upload("newest");
    let mut names = caller.listed("name");
    names.sort();
    assert_eq!(names, ["newest", "scheduled"]);

    let remove = || caller.ask(Method::DELETE, &format!("/jars/{}", scheduled.as_str().unwrap()), None);
    assert!(remove().unwrap_err().contains("is used by schedule `nightly`"));
    site.stdout(&["schedule", "remove", "nightly"]);
    remove().unwrap();
    assert!(remove().unwrap_err().contains("there is no artifact"));
    assert_eq!((caller.listed("name"), entries(&site)), (vec!["newest".to_owned()], 1));
}

#[test]
fn a_lone_job_manager_keeps_executables_with_its_state_and_says_which_are_no_programs() {
    let site = Site::new();
    let port = crate::site::free_port();
    site.configure(&format!(
        "rest.port: {port}\nsecurity.user-code.enabled: true\nsecurity.paths.allow: hdfs://"
    ));
    let job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let url = Caller::new(&site).upload_as_client(Path::new("/usr/bin/false")).unwrap();
    assert!(url.contains("/.local/state/thalweg/") && url.ends_with("/false"), "{url}");
    drop(job_manager);

    let _job_manager = site.start_server("jobmanager", &["jobmanager"]);
    let caller = Caller::new(&site);
    let run =
        || caller.ask(Method::POST, &format!("/jars/{}/run", caller.listed("id")[0]), None).unwrap_err();
    assert!(run().contains("must call `thalweg::program`"), "{}", run());
    fs::write(url.strip_prefix("file://").unwrap(), ELF).unwrap();
    assert!(run().contains("has changed since its upload"), "{}", run());
}
