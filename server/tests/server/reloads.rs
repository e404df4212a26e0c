//! What a node takes from its files after SIGHUP, and what it logs about them.

use std::fs;

use crate::access::certify_until;
use crate::client::Client;
use crate::cluster::{Cluster, eventually, text};

/// A node whose `--authority` has its own certificate, and then a text that the test chooses.
struct TrustingNode {
    cluster: Cluster,
    /// The files of the node's certificate, and of an operator's certificate and key.
    own: String,
    operator: [String; 2],
}

impl TrustingNode {
    fn start() -> TrustingNode {
        let mut cluster = Cluster::plan_founding("trust", &[1]);
        let [own, key] = certify_until(&cluster, "node-1.trust.quorate", 2100);
        let operator = certify_until(&cluster, "operator.trust.quorate", 2100);
        let authority = cluster.folder.path().join("authority.pem");
        fs::copy(&own, &authority).unwrap();

        cluster.add_arguments(1, &["--authority", text(&authority)]);
        cluster.add_arguments(1, &["--certificate", &own, "--key", &key]);
        cluster.start(1);
        eventually("the node runs", || cluster.log(1).find("the node runs"));
        TrustingNode { cluster, own, operator }
    }

    /// The node's certificate without its last line end, this text, and the operator's certificate.
    fn bundle(&self, between: &str) -> String {
        let own = fs::read_to_string(&self.own).unwrap();
        let operator = fs::read_to_string(&self.operator[0]).unwrap();
        [own.trim_end(), between, &operator].concat()
    }

    /// Reloads with this content of `--authority`, and returns the log of that reload.
    fn trust(&self, content: impl AsRef<[u8]>) -> String {
        fs::write(self.cluster.folder.path().join("authority.pem"), content).unwrap();
        let log = self.cluster.reload(1);
        assert!(log.contains("reloaded the authority"), "{log}");
        log
    }

    fn status_arguments(&self) -> [&str; 7] {
        let [certificate, key] = &self.operator;
        ["status", "--authority", &self.own, "--certificate", certificate, "--key", key]
    }

    fn assert_admits_the_operator(&self) {
        self.cluster.operate(1, &self.status_arguments());
    }

    fn assert_refuses_the_operator(&self) {
        let refusals = || self.cluster.log(1).matches("refused an operator").count();
        let before = refusals();

        assert!(self.cluster.quorate(1, &self.status_arguments()).is_err());
        eventually("the node logs its refusal", || (refusals() > before).then_some(()));
    }
}

#[test]
fn a_disabled_authority_admits_no_operator_and_gets_one_warning() {
    let node = TrustingNode::start();

    for between in ["\n//", "\r\n  # ------", "\n# -----END CERTIFICATE-----", "\n# "] {
        let log = node.trust(node.bundle(between));
        node.assert_refuses_the_operator();

        assert_eq!(log.matches("is commented out").count(), 1, "{between:?}: {log}");
        assert!(log.contains("file of the authority"), "{log}");
    }
}

#[test]
fn an_authority_counts_without_a_warning_however_it_was_saved() {
    let node = TrustingNode::start();
    let plain = node.bundle("\n");
    let utf_16: Vec<u8> =
        format!("\u{feff}{plain}").encode_utf16().flat_map(u16::to_le_bytes).collect();

    let joined = ["", "\u{feff}", "\n# ------ für den Betrieb ------\n"].map(|it| node.bundle(it));
    let indented = ["\r\n\t", "\n\u{a0} "].map(|it| plain.replace('\n', it));
    for content in joined.into_iter().chain(indented).map(String::into_bytes).chain([utf_16]) {
        let log = node.trust(content);
        node.assert_admits_the_operator();
        assert!(!log.contains("PEM") && !log.contains("revocation"), "{log}");
    }
}

#[test]
fn an_authority_between_other_marks_refuses_the_file_at_a_reload_and_at_a_start() {
    let mut node = TrustingNode::start();

    for (open, close) in [("\n/*\n", "*/"), ("\n<!--\n", "-->"), ("\n——", ""), ("\nстарый ", "")]
    {
        let authority = node.cluster.folder.path().join("authority.pem");
        fs::write(authority, node.bundle(open) + close).unwrap();
        let log = node.cluster.reload(1);
        assert!(log.contains("cannot reload the authority") && log.contains("has a mark"), "{log}");
        node.assert_refuses_the_operator();
    }

    node.cluster.stop(1);
    let error = crate::damage::refusal(&mut node.cluster);
    assert!(error.contains("has a mark") && error.contains("authority.pem"), "{error}");
}

#[test]
fn a_command_with_the_wrong_authority_names_that_flag() {
    let node = TrustingNode::start();
    node.trust(node.bundle("\n"));

    let [certificate, key] = &node.operator;
    let wrong = ["status", "--authority", certificate, "--certificate", certificate, "--key", key];
    let error = node.cluster.quorate(1, &wrong).unwrap_err();
    assert!(error.contains("Check --authority"), "{error}");
}

#[test]
fn a_chain_whose_later_certificate_has_lost_a_line_is_refused() {
    let mut cluster = Cluster::plan_founding("chains", &[1]);
    let [authority, own_key] = certify_until(&cluster, "node-1.chains.quorate", 2100);
    let [for_clients, key] = certify_until(&cluster, "localhost", 2100);
    let [other, _] = certify_until(&cluster, "other", 2100);
    let own = text(&cluster.folder.path().join("own.pem")).to_owned();
    fs::copy(&authority, &own).unwrap();

    cluster.add_arguments(1, &["--authority", &authority]);
    cluster.add_arguments(1, &["--certificate", &own, "--key", &own_key]);
    cluster.add_arguments(1, &["--clients-certificate", &for_clients, "--clients-key", &key]);
    cluster.start(1);
    eventually("the node runs", || cluster.log(1).find("the node runs"));

    let intact = fs::read_to_string(other).unwrap();
    let damaged = intact.replace(intact.lines().nth(3).unwrap(), "");
    for file in [&own, &for_clients] {
        let first = fs::read_to_string(file).unwrap();

        fs::write(file, [&first[..], &intact, &damaged].concat()).unwrap();
        let log = cluster.reload(1);
        let warnings: Vec<_> = log.lines().filter(|line| line.contains("damaged")).collect();
        assert_eq!(warnings.len(), 1, "{log}");
        assert!(warnings[0].contains("cannot reload") && warnings[0].contains(file), "{log}");

        fs::write(file, first + &intact).unwrap();
        let log = cluster.reload(1);
        assert!(!log.contains("damaged"), "{log}");
    }
}

#[test]
fn a_reload_without_files_says_so_and_asks_for_a_restart() {
    let mut cluster = Cluster::plan_founding("none", &[1]);
    let settings = cluster.folder.path().join("quorate.toml");
    fs::write(&settings, "").unwrap();
    cluster.add_arguments(1, &["--config", text(&settings)]);
    cluster.start_all();

    let password = cluster.folder.path().join("password");
    fs::write(&password, "word").unwrap();
    fs::write(&settings, format!("password-file = '{}'", text(&password))).unwrap();
    let log = cluster.reload(1);
    assert!(log.contains("no file to reload") && !log.contains("reloaded"), "{log}");
    assert!(log.contains("Changed settings need a restart"), "{log}");
    Client::new(cluster.port(1)).check(&[("PING", "+PONG")]);

    cluster.stop(1);
    cluster.give_password(1, "word");
    cluster.start_all();
    Client::new(cluster.port(1)).check(&[("PING", "-NOAUTH")]);
}

#[test]
fn a_reload_names_only_the_files_that_now_count() {
    let mut cluster = Cluster::plan_founding("files", &[1]);
    let [own, own_key] = certify_until(&cluster, "node-1.files.quorate", 2100);
    let [chain, key] = certify_until(&cluster, "localhost", 2100);
    let [settings, password, first, second] = ["quorate.toml", "password", "1.pem", "2.pem"]
        .map(|name| text(&cluster.folder.path().join(name)).to_owned());
    fs::write(&password, "word").unwrap();
    fs::copy(&own, &first).unwrap();
    fs::copy(&own, &second).unwrap();
    fs::write(&settings, format!("authority = '{first}'")).unwrap();

    cluster.add_arguments(1, &["--config", &settings, "--password-file", &password]);
    cluster.add_arguments(1, &["--certificate", &own, "--key", &own_key]);
    cluster.add_arguments(1, &["--clients-certificate", &chain, "--clients-key", &key]);
    cluster.start(1);
    eventually("the node runs", || cluster.log(1).find("the node runs"));

    let reloaded = || -> Vec<&String> {
        let log = cluster.reload(1);
        assert!(!log.contains("no file to reload"), "{log}");

        let lines: String = log.lines().filter(|line| line.contains("reloaded")).collect();
        let files = [&settings, &password, &chain, &key, &first, &second, &own, &own_key];
        files.into_iter().filter(|file| lines.contains(file.as_str())).collect()
    };

    fs::write(&settings, format!("authority = '{second}'")).unwrap();
    assert_eq!(reloaded(), [&password, &chain, &key, &first, &own, &own_key]);

    // An expired certificate replaces no valid one.
    certify_until(&cluster, "localhost", 2020);
    assert_eq!(reloaded(), [&password, &first, &own, &own_key]);

    fs::write(&own_key, "").unwrap();
    assert_eq!(reloaded(), [&password, &first]);

    fs::write(&password, "").unwrap();
    fs::write(&first, "").unwrap();
    assert_eq!(reloaded(), Vec::<&String>::new());
}
