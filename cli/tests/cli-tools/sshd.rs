//! A real OpenSSH server on loopback, with keys of its own. Its logins get a site's home directory.

use std::{
    fs::{self, File},
    net::TcpStream,
    process::{Child, Command},
};

use crate::site::{Site, free_port, wait_until};

/// The addresses that it listens on. Each stands for a host, and none counts as `localhost`.
const HOSTS: [&str; 3] = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];

/// Dropping it ends the server.
pub struct Sshd(Child);

impl Sshd {
    /// Starts the server, and points the site's `env.ssh.opts` at it and at nothing of the user's.
    pub fn start(site: &Site) -> Self {
        let port = free_port();
        let listen = HOSTS.map(|host| format!("ListenAddress {host}:{port}")).join("\n");
        site.write(
            "ssh/server",
            &format!(
                "{listen}\nHostKey $SITE/ssh/host\nAuthorizedKeysFile $SITE/ssh/user.pub\nPidFile none\n\
                 AuthenticationMethods publickey\nStrictModes no\nPermitUserRC no\nDisableForwarding yes\n\
                 SetEnv HOME=$SITE/home TMPDIR=$SITE/tmp\n"
            ),
        );
        site.write(
            "ssh/client",
            &format!(
                "Port {port}\nIdentityFile $SITE/ssh/user\nIdentitiesOnly yes\nIdentityAgent none\n\
                 UserKnownHostsFile $SITE/ssh/known_hosts\nGlobalKnownHostsFile /dev/null\n"
            ),
        );
        site.configure("env.ssh.opts: -F $SITE/ssh/client");
        for key in ["ssh/host", "ssh/user"] {
            let flags = ["-q", "-t", "ed25519", "-N", "", "-f"];
            assert!(Command::new("ssh-keygen").args(flags).arg(site.path(key)).status().unwrap().success());
        }
        let key = fs::read_to_string(site.path("ssh/host.pub")).unwrap();
        site.write("ssh/known_hosts", &HOSTS.map(|host| format!("[{host}]:{port} {key}")).concat());
        // As root, sshd insists on this empty directory, which only its service creates.
        fs::create_dir_all("/run/sshd").ok();
        let mut command = Command::new("/usr/sbin/sshd");
        command.args(["-D", "-e", "-f"]).arg(site.path("ssh/server"));
        command.stderr(File::create(site.path("ssh/log")).unwrap());
        let server = Self(command.spawn().expect("the package `openssh-server` is installed"));
        let listens = || HOSTS.iter().all(|host| TcpStream::connect((*host, port)).is_ok());
        let look = || (listens(), fs::read_to_string(site.path("ssh/log")).unwrap());
        wait_until("sshd to listen", look, |(listens, _)| *listens);
        server
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}
