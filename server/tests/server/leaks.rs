//! Follows "After a leak" in `docs/operate/tls-and-passwords.md`, while the old credentials are in use.

use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned, crypto};

use crate::access::certify_until;
use crate::client::Client;
use crate::cluster::{Cluster, eventually, has, has_openssl_3, text};
use crate::load::Load;
use crate::page::examples;

/// The name in the manual's certificates.
const CLUSTER: &str = "shop-4f1c09";
const VOTERS: [u64; 3] = [1, 2, 3];
/// A learner whose key has leaked. It keeps running with that key. The test removes it last, as if an
/// intruder had added it after the manual's first step.
const STOLEN: u64 = 4;

#[test]
fn a_leaked_password_can_do_nothing_after_the_steps_of_the_manual() {
    let mut cluster = Cluster::plan_founding(CLUSTER, &VOTERS);
    let file = cluster.folder.path().join("password");
    fs::write(&file, "leaked").unwrap();
    for id in VOTERS {
        cluster.add_arguments(id, &["--password-file", text(&file)]);
    }
    cluster.start_all();
    let mut open = VOTERS.map(|id| log_in(&cluster, id, "leaked"));

    fs::write(&file, "renewed").unwrap();
    for (id, client) in VOTERS.into_iter().zip(&mut open) {
        set(client, &format!("before-{id}"));
        assert!(cluster.reload(id).contains("reloaded the password"));
        set(&mut log_in(&cluster, id, "renewed"), &format!("during-{id}"));
    }

    for (id, mut client) in VOTERS.into_iter().zip(open) {
        let sent = client.stream().write_all(b"FLUSHALL\r\n");
        assert!(sent.and_then(|()| client.try_reply()).is_err());
        Client::new(cluster.port(id))
            .check(&[("AUTH leaked", "-WRONGPASS"), ("FLUSHALL", "-NOAUTH")]);

        let all = "EXISTS before-1 before-2 before-3 during-1 during-2 during-3";
        assert_eq!(log_in(&cluster, id, "renewed").insist(all), ":6\r\n");
    }
}

#[test]
fn leaked_keys_of_an_operator_and_a_node_can_do_nothing_after_the_steps_of_the_manual() {
    if !(has("redis-cli", "redis-tools") && has_openssl_3()) {
        return;
    }
    let mut cluster = Cluster::plan_founding(CLUSTER, &VOTERS);
    let old = KeyFolder::issue(&cluster, "old");
    let new = KeyFolder::issue(&cluster, "new");
    let installed = KeyFolder(cluster.folder.path().to_owned());
    installed.take_authority(&old);
    installed.take_certificates(&old);

    // The holder of the old keys trusts both CAs, so that every refusal is the cluster's.
    old.append_authority(&new);
    start_with_stolen_node(&mut cluster, &installed, &old);
    let mut through_stolen = Client::new(cluster.port(STOLEN));
    set(&mut through_stolen, "before");
    let open = VOTERS.map(|id| old.connect(&cluster, id, "operator").unwrap().keep_asking());
    let load = Load::start(1, VOTERS.map(|id| cluster.port(id)).to_vec());
    eventually("the load writes", || through_stolen.insist("EXISTS w0:1").find(":1"));

    // No node restarts. The stolen node is still a member, so only its certificate keeps it out.
    change_the_authority(&cluster, &installed, &new);
    open.iter().for_each(assert_closes);
    assert_refuses(&cluster, &old);
    for id in VOTERS {
        new.wait_until_ready(&cluster, id);
        set(&mut Client::new(cluster.port(id)), &format!("during-{id}"));
    }
    let acknowledged = load.stop()[0].len();

    eventually("the stolen node is cut off", || {
        through_stolen.call("GET before").find("reaches no majority")
    });
    let reply = through_stolen.call("SET after 1");
    assert!(reply.contains("reaches no majority"), "{reply}");

    new.operate(&cluster, 1, &["members", "remove", &STOLEN.to_string()]);
    let keys: Vec<String> = (0..acknowledged).map(|number| format!("w0:{number}")).collect();
    for id in VOTERS {
        let mut client = Client::new(cluster.port(id));
        let found = client.insist(&format!("EXISTS before {}", keys.join(" ")));
        assert_eq!(found, format!(":{}\r\n", 1 + acknowledged));
        assert_eq!(client.insist("EXISTS during-1 during-2 during-3"), ":3\r\n");
        assert_eq!(client.insist("EXISTS after"), ":0\r\n");
    }
}

#[test]
fn a_revoked_operator_and_node_are_cut_off_at_a_reload_that_fails_in_part() {
    if !has_openssl_3() {
        return;
    }
    let mut cluster = Cluster::plan_founding(CLUSTER, &VOTERS);
    let keys = KeyFolder::issue(&cluster, "keys");
    let stolen = KeyFolder(cluster.folder.path().to_owned());
    for file in keys.files("operator").into_iter().chain(keys.files("node-4")) {
        fs::copy(&file, stolen.0.join(file.file_name().unwrap())).unwrap();
    }
    let [chain, key] = certify_until(&cluster, "localhost", 2100);
    cluster.add_arguments(1, &["--clients-certificate", &chain, "--clients-key", &key]);
    start_with_stolen_node(&mut cluster, &keys, &stolen);

    let mut through_stolen = Client::new(cluster.port(STOLEN));
    set(&mut through_stolen, "before");
    let revoked = stolen.connect(&cluster, 1, "operator").unwrap().keep_asking();
    let trusted = keys.connect(&cluster, 1, "node-1").unwrap().keep_asking();

    // The second run appends a second list.
    for holder in ["operator", "node-4"] {
        keys.run("ca.conf", |command| command.replace("operator.pem", &format!("{holder}.pem")));
    }
    fs::remove_file(&key).unwrap();
    fs::remove_file(keys.0.join("node-1.key")).unwrap();
    for id in VOTERS {
        let log = cluster.reload(id);
        assert!(
            log.contains("reloaded the authority") && !log.contains("revocation list"),
            "{log}"
        );
        assert_eq!(log.matches("cannot reload").count(), if id == 1 { 2 } else { 0 }, "{log}");
    }

    assert_closes(&revoked);
    assert!(stolen.connect(&cluster, 1, "operator").unwrap().ask("/status").is_err());
    eventually("the node logs the closing", || {
        cluster.log(1).find("closed an operator's connection")
    });
    eventually("the stolen node learns why", || cluster.log(STOLEN).find("it is revoked"));
    eventually("the stolen node is cut off", || {
        through_stolen.call("GET before").find("reaches no majority")
    });

    trusted.try_iter().for_each(drop);
    assert_eq!(trusted.iter().take(2).count(), 2, "a trusted connection has closed");
    set(&mut Client::new(cluster.port(2)), "after");
}

#[test]
fn the_text_that_openssl_writes_around_blocks_is_accepted() {
    if !has_openssl_3() {
        return;
    }
    let mut cluster = Cluster::plan_founding(CLUSTER, &[1]);
    let keys = KeyFolder::issue(&cluster, "keys");
    keys.run("ca.conf", |command| command.replace("operator.pem", "node-2.pem"));
    keys.start(&mut cluster, 1);

    for script in [
        "(openssl x509 -text -fingerprint -subject -dates; openssl crl -text -in authority.pem) < authority.pem > new
         mv new authority.pem",
        "openssl pkcs12 -export -in node-1.pem -inkey node-1.key -name one -passout pass: |
         openssl pkcs12 -nodes -passin pass: > new; cp new node-1.pem; cp new node-1.key",
        "openssl pkey -text -in node-1.key > new; mv new node-1.key",
        "(openssl ecparam -name prime256v1; openssl ec -text -in node-1.key) > new; mv new node-1.key",
    ] {
        keys.shell(script);
        let log = cluster.reload(1);
        assert!(log.matches("reloaded").count() == 2 && !log.contains("PEM"), "{script}: {log}");
    }
    keys.operate(&cluster, 1, &["status"]);
}

/// Waits until the node has closed a connection of [`AdminConnection::keep_asking`].
fn assert_closes(answers: &mpsc::Receiver<String>) {
    eventually("the operator's connection closes", || {
        answers.try_iter().for_each(drop);
        (answers.try_recv() == Err(mpsc::TryRecvError::Disconnected)).then_some(())
    });
}

fn log_in(cluster: &Cluster, id: u64, password: &str) -> Client {
    let mut client = Client::new(cluster.port(id));
    assert_eq!(client.call(&format!("AUTH {password}")), "+OK\r\n");
    client
}

fn set(client: &mut Client, key: &str) {
    assert_eq!(client.insist(&format!("SET {key} 1")), "+OK\r\n");
}

fn start_with_stolen_node(cluster: &mut Cluster, installed: &KeyFolder, old: &KeyFolder) {
    for id in VOTERS {
        installed.start(cluster, id);
    }
    old.operate(cluster, 1, &["init"]);
    let address = cluster.plan(STOLEN);
    old.start(cluster, STOLEN);

    old.operate(cluster, 1, &["members", "add", "--learner", &address]);
    for id in 1..=STOLEN {
        old.wait_until_ready(cluster, id);
    }
}

/// The three steps of "Change the CA".
fn change_the_authority(cluster: &Cluster, installed: &KeyFolder, new: &KeyFolder) {
    let steps: [fn(&KeyFolder, &KeyFolder); 3] =
        [KeyFolder::append_authority, KeyFolder::take_certificates, KeyFolder::take_authority];

    for step in steps {
        step(installed, new);
        for id in VOTERS {
            let log = cluster.reload(id);
            assert!(
                log.contains("reloaded the authority") && !log.contains("cannot reload"),
                "{log}"
            );
        }
    }
}

/// A voter's admin interface takes neither the operator's key from this folder, nor its own.
fn assert_refuses(cluster: &Cluster, keys: &KeyFolder) {
    for id in VOTERS {
        for holder in ["operator", &format!("node-{id}")] {
            let mut connection = keys.connect(cluster, id, holder).unwrap();
            let from = format!("from={} ", connection.0.get_ref().sock.local_addr().unwrap());

            let answer = connection.ask("/status");
            assert!(answer.is_err(), "{holder} at node {id}: {answer:?}");

            // A timeout is an error too. The manual takes only this line of the log as proof.
            let proof = ["refused an operator", &from, "invalid peer certificate"];
            let is_proof = |line: &str| proof.iter().all(|part| line.contains(part));
            eventually("the node refuses the certificate", || {
                cluster.log(id).lines().position(is_proof)
            });
        }
    }
}

/// A folder with the files of "Make the certificates".
struct KeyFolder(PathBuf);

impl KeyFolder {
    /// Runs the manual's commands in a new folder, for one more node.
    fn issue(cluster: &Cluster, name: &str) -> KeyFolder {
        let keys = KeyFolder(cluster.folder.path().join(name));
        fs::create_dir(&keys.0).unwrap();

        keys.run("-nodes -days", |command| command.replace("node-3", "node-3 node-4"));
        keys
    }

    /// Runs the manual's commands that have these words, after a change.
    fn run(&self, words: &str, change: impl Fn(&str) -> String) {
        let examples = examples(include_str!("../../../docs/operate/tls-and-passwords.md"));
        for example in examples.iter().filter(|it| it.command.contains(words)) {
            self.shell(&change(&example.command));
        }
    }

    fn shell(&self, script: &str) {
        let output =
            Command::new("bash").args(["-ec", script]).current_dir(&self.0).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    }

    fn authority(&self) -> PathBuf {
        self.0.join("authority.pem")
    }

    /// The files of the authority, and of this holder's certificate and key.
    fn files(&self, holder: &str) -> [PathBuf; 3] {
        let stem = self.0.join(holder);
        [self.authority(), stem.with_extension("pem"), stem.with_extension("key")]
    }

    fn append_authority(&self, other: &KeyFolder) {
        let both = [self, other].map(|folder| fs::read(folder.authority()).unwrap());
        fs::write(self.authority(), both.concat()).unwrap();
    }

    fn take_authority(&self, other: &KeyFolder) {
        fs::copy(other.authority(), self.authority()).unwrap();
    }

    fn take_certificates(&self, other: &KeyFolder) {
        for id in VOTERS {
            for name in [format!("node-{id}.pem"), format!("node-{id}.key")] {
                fs::copy(other.0.join(&name), self.0.join(&name)).unwrap();
            }
        }
    }

    fn start(&self, cluster: &mut Cluster, id: u64) {
        cluster.add_arguments(id, &flags(&self.files(&format!("node-{id}"))));
        cluster.start(id);
    }

    fn operate(&self, cluster: &Cluster, id: u64, arguments: &[&str]) {
        let files = self.files("operator");
        cluster.operate(id, &[arguments, &flags(&files)[..]].concat());
    }

    fn wait_until_ready(&self, cluster: &Cluster, id: u64) {
        eventually(&format!("node {id} is ready"), || {
            self.connect(cluster, id, "operator").ok()?.ask("/ready?peers").ok()?.find("200 OK")
        });
    }

    /// The handshake follows with the first request.
    fn connect(&self, cluster: &Cluster, id: u64, holder: &str) -> io::Result<AdminConnection> {
        let [authority, chain, key] = self.files(holder);
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(certificates(&authority));
        let key = PrivateKeyDer::from_pem_file(key).unwrap();

        #[allow(deprecated, reason = "the provider that nodes use")]
        let config =
            ClientConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap();
        let config = config.with_root_certificates(roots);
        let config = config.with_client_auth_cert(certificates(&chain), key).unwrap();

        let name = format!("node-{id}.{CLUSTER}.quorate");
        let tls = ClientConnection::new(Arc::new(config), name.try_into().unwrap()).unwrap();
        let socket = TcpStream::connect(("127.0.0.1", cluster.admin_port(id)))?;
        socket.set_read_timeout(Some(Duration::from_secs(120)))?;
        Ok(AdminConnection(BufReader::new(StreamOwned::new(tls, socket))))
    }
}

fn flags(files: &[PathBuf; 3]) -> [&str; 6] {
    let [authority, chain, key] = files;
    ["--authority", text(authority), "--certificate", text(chain), "--key", text(key)]
}

fn certificates(file: &Path) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_file_iter(file).unwrap().map(Result::unwrap).collect()
}

/// One connection to `--admin`, for any number of requests.
struct AdminConnection(BufReader<StreamOwned<ClientConnection, TcpStream>>);

impl AdminConnection {
    /// The head of the answer.
    fn ask(&mut self, path: &str) -> io::Result<String> {
        let request = format!("HEAD {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        self.0.get_mut().write_all(request.as_bytes())?;

        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if self.0.read_line(&mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(head)
    }

    /// Asks until the connection ends, because a node closes an idle one. Returns the answers.
    fn keep_asking(mut self) -> mpsc::Receiver<String> {
        assert!(self.ask("/status").unwrap().contains("200 OK"));

        let (sender, answers) = mpsc::channel();
        std::thread::spawn(move || {
            while self.ask("/status").is_ok_and(|head| sender.send(head).is_ok()) {
                std::thread::sleep(Duration::from_millis(50));
            }
        });
        answers
    }
}
