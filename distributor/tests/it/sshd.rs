//! OpenSSH's server, started for each connection to a port of the test, with keys from `ssh-keygen`.

use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::process::Command;

const SSHD: &str = "/usr/sbin/sshd";

pub(crate) struct Sshd {
    dir: TempDir,
    port: u16,
    user: String,
}

async fn output(command: &mut Command) -> String {
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
    // `ssh-keyscan` prints its comments to one or the other, depending on its version.
    String::from_utf8([output.stderr, output.stdout].concat()).unwrap()
}

impl Sshd {
    /// A server with an Ed25519, an ECDSA and an RSA key.
    pub(crate) async fn start() -> Self {
        assert!(Path::new(SSHD).exists(), "{SSHD} is missing (Debian package openssh-server)");
        let user = output(Command::new("id").arg("-un")).await.trim().to_owned();
        if user == "root" {
            // As root, sshd needs the folder that its service would make.
            std::fs::create_dir_all("/run/sshd").unwrap();
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (dir, port) = (tempfile::tempdir().unwrap(), listener.local_addr().unwrap().port());
        let server = Self { dir, port, user };
        std::fs::create_dir(server.home()).unwrap();
        let dir = server.dir.path().display();
        let mut config = format!(
            "AuthorizedKeysFile {dir}/authorized\nStrictModes no\nUsePAM no\nPasswordAuthentication no\n\
             Subsystem sftp internal-sftp\nForceCommand internal-sftp -d {dir}/home\n"
        );
        for kind in ["ed25519", "ecdsa", "rsa"] {
            config += &format!("HostKey {}\n", server.keygen(kind, &["-t", kind]).await.display());
        }
        let file = server.dir.path().join("config");
        std::fs::write(&file, config).unwrap();
        tokio::spawn(async move {
            loop {
                let socket = listener.accept().await.unwrap().0.into_std().unwrap();
                socket.set_nonblocking(false).unwrap();
                let (input, output) = (OwnedFd::from(socket.try_clone().unwrap()), OwnedFd::from(socket));
                let mut sshd = Command::new(SSHD);
                sshd.args(["-i", "-e", "-f"]).arg(&file).stdin(input).stdout(output);
                let mut sshd = sshd.stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
                tokio::spawn(async move { sshd.wait().await });
            }
        });
        server
    }

    /// Applies lines of `sshd_config` to later connections. They go first, because the first value counts.
    pub(crate) fn configure(&self, lines: &str) {
        let file = self.dir.path().join("config");
        let earlier = std::fs::read_to_string(&file).unwrap();
        std::fs::write(file, format!("{lines}\n{earlier}")).unwrap();
    }

    async fn keygen(&self, name: &str, options: &[&str]) -> PathBuf {
        let file = self.dir.path().join(name);
        output(Command::new("ssh-keygen").args(["-q", "-N", "", "-f"]).arg(&file).args(options)).await;
        file
    }

    /// Makes a key with these options of `ssh-keygen`, and lets it log in. Returns its private part.
    pub(crate) async fn user_key(&self, options: &[&str]) -> String {
        let file = self.keygen(&format!("user{}", options.concat()), options).await;
        let authorized = self.dir.path().join("authorized");
        let known = std::fs::read_to_string(&authorized).unwrap_or_default();
        std::fs::write(authorized, known + &std::fs::read_to_string(file.with_extension("pub")).unwrap()).unwrap();
        std::fs::read_to_string(file).unwrap()
    }

    /// All that `ssh-keyscan` prints with these options.
    pub(crate) async fn scan(&self, options: &[&str]) -> String {
        let port = self.port.to_string();
        output(Command::new("ssh-keyscan").args(options).args(["-T", "60", "-p", &port, "127.0.0.1"])).await
    }

    /// The folder in which sessions begin.
    pub(crate) fn home(&self) -> PathBuf {
        self.dir.path().join("home")
    }

    /// The body that registers it.
    pub(crate) fn destination(&self, name: &str, path: &str, host_key: &str, private_key: &str) -> Value {
        let endpoint = format!("sftp://{}@127.0.0.1:{}{path}", self.user, self.port);
        json!({ "name": name, "protocol": "SFTP",
            "configuration": { "endpoint": endpoint, "host_key": host_key, "private_key": private_key } })
    }

    /// The files below the home, with their paths from there.
    pub(crate) fn files(&self) -> Vec<(String, Vec<u8>)> {
        let (mut folders, mut files) = (vec![self.home()], Vec::new());
        while let Some(folder) = folders.pop() {
            for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
                if path.is_dir() {
                    folders.push(path);
                } else {
                    let name = path.strip_prefix(self.home()).unwrap().display().to_string();
                    files.push((name, std::fs::read(path).unwrap()));
                }
            }
        }
        files
    }
}
