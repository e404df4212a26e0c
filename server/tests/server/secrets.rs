//! No message holds a key or a password, wherever the operator has put it by mistake.

use std::fs;
use std::process::Command;

use crate::access::certify_until;
use crate::cluster::{Cluster, QUORATE, eventually, text};

const PEM_FLAGS: [&str; 5] =
    ["authority", "certificate", "key", "clients-certificate", "clients-key"];
/// It is also valid TOML.
const PASSWORD: &str = "correct-horse-battery=1";

/// A node that has not started. Each of [`PEM_FLAGS`] has a valid file with the flag's name.
struct SecretFiles {
    cluster: Cluster,
    certificate: String,
    key: String,
}

impl SecretFiles {
    fn new() -> SecretFiles {
        let cluster = Cluster::plan_founding("secrets", &[1]);
        let paths = certify_until(&cluster, "node-1.secrets.quorate", 2100);
        let [certificate, key] = paths.map(|path| fs::read_to_string(path).unwrap());

        let files = SecretFiles { cluster, certificate, key };
        PEM_FLAGS.iter().for_each(|flag| files.repair(flag));
        files
    }

    fn write(&self, name: &str, content: &str) {
        fs::write(self.cluster.folder.path().join(name), content).unwrap();
    }

    fn repair(&self, flag: &str) {
        self.write(flag, if flag.ends_with("key") { &self.key } else { &self.certificate });
    }

    fn malformed(&self) -> [String; 6] {
        [
            format!("/* {} */", self.key),
            self.key.replace('\n', "\\n"),
            self.key.replacen('\n', "!", 1),
            self.key[..150].to_owned(),
            self.certificate.clone() + &self.key[20..],
            PASSWORD.to_owned(),
        ]
    }

    /// The key without its lines BEGIN and END.
    fn base64(&self) -> String {
        self.key.lines().filter(|line| !line.starts_with('-')).collect()
    }

    /// `quorate serve` with all settings in variables. It ends even if they are right, because it
    /// cannot create its directory.
    fn serve(&self) -> Command {
        let mut command = Command::new(QUORATE);
        command.arg("serve").current_dir(&self.cluster.folder);
        command.env("QUORATE_ID", "1").env("QUORATE_MEMBERS", "1=127.0.0.1:0");
        command.env("QUORATE_CLIENTS", "127.0.0.1:0").env("QUORATE_ADMIN", "127.0.0.1:0");
        command.env("QUORATE_CLUSTER", "secrets").env("QUORATE_DATA", "key/data");
        command.envs(PEM_FLAGS.map(|flag| (variable(flag), flag)));
        command
    }

    /// What a command prints. It must fail, and print no secret.
    fn error_of(&self, command: &mut Command) -> String {
        let output = command.output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(matches!(output.status.code(), Some(1 | 2)), "{command:?}: {printed}");
        self.assert_no_secret(&printed);
        printed
    }

    fn assert_no_secret(&self, printed: &str) {
        for secret in [&self.base64(), PASSWORD] {
            for piece in secret.as_bytes().as_chunks::<12>().0 {
                let letters = str::from_utf8(piece).unwrap();
                let numbers = format!("{piece:?}").replace(['[', ']'], "");
                assert!(!printed.contains(letters) && !printed.contains(&numbers), "{printed}");
            }
        }
    }
}

fn variable(flag: &str) -> String {
    format!("QUORATE_{}", flag.to_uppercase().replace('-', "_"))
}

#[test]
fn a_start_names_a_malformed_file_and_does_not_quote_it() {
    let files = SecretFiles::new();
    let wrong = files.cluster.folder.path().join("wrong-file");

    for content in files.malformed() {
        files.write("wrong-file", &content);
        for flag in PEM_FLAGS.iter().chain(&["config"]) {
            let error = files.error_of(files.serve().env(variable(flag), &wrong));
            assert!(error.contains("wrong-file"), "{flag}: {error}");
        }
        files.error_of(files.serve().env("QUORATE_PASSWORD_FILE", &wrong));
        files.error_of(files.serve().env("QUORATE_PASSWORD", &content));
        files.error_of(&mut files.cluster.command(1, &["restore", text(&wrong)]));
    }
}

#[test]
fn a_truncated_file_is_called_damaged_and_a_file_of_the_wrong_kind_is_not() {
    let files = SecretFiles::new();

    for flag in PEM_FLAGS {
        let (right, wrong) = match flag.ends_with("key") {
            true => (&files.key, &files.certificate),
            false => (&files.certificate, &files.key),
        };

        // The file ends within BEGIN, within the content, or within END.
        for length in [15, 150, right.len() - 4] {
            files.write(flag, &[&files.certificate[..], &right[..length]].concat());
            let error = files.error_of(&mut files.serve());
            assert!(error.contains("is damaged"), "{flag}: {error}");
        }

        files.write(flag, wrong);
        let error = files.error_of(&mut files.serve());
        let is_missing = error.contains("no certificate") || error.contains("no unencrypted");
        assert!(is_missing && !error.contains("damaged"), "{flag}: {error}");
        files.repair(flag);
    }
}

#[test]
fn a_reload_quotes_no_malformed_file() {
    let mut files = SecretFiles::new();
    files.write("password-file", PASSWORD);
    for flag in PEM_FLAGS.iter().chain(&["password-file"]) {
        let file = files.cluster.folder.path().join(flag);
        files.cluster.add_arguments(1, &[&format!("--{flag}"), text(&file)]);
    }
    files.cluster.add_arguments(1, &["--log", "debug"]);
    files.cluster.start(1);
    eventually("the node runs", || files.cluster.log(1).find("the node runs"));

    let count = |words: &str| files.cluster.log(1).matches(words).count();
    let reloads = || count("Changed settings need a restart");
    let reload = |flag: &str, content: &str| {
        let before = reloads();
        files.write(flag, content);
        files.cluster.signal(1, "HUP");
        eventually("the node has read all files", || (reloads() > before).then_some(()));
    };
    for flag in PEM_FLAGS {
        files.malformed().iter().for_each(|content| reload(flag, content));
        files.repair(flag);
    }
    reload("password-file", &files.key);

    assert_eq!(count("cannot reload"), reloads());
    files.assert_no_secret(&files.cluster.log(1));
}

#[test]
fn pem_text_is_not_repeated_from_a_flag_a_variable_or_the_settings_file() {
    let files = SecretFiles::new();
    let others = ["password-file", "config", "cluster", "members", "admin", "id", "log"];
    let json = format!("{:?}", files.key);

    for value in [&files.key, &json, &(files.certificate.clone() + &files.key)] {
        for flag in PEM_FLAGS.iter().chain(&others) {
            files.error_of(files.serve().arg(format!("--{flag}")).arg(value));
            files.error_of(files.serve().arg(format!("--{flag}={value}")));
            files.error_of(files.serve().env(variable(flag), value));

            files.write("settings", &format!("{flag} = {value:?}"));
            files.error_of(files.serve().env_remove(variable(flag)).arg("--config=settings"));
        }
        files.error_of(&mut files.cluster.command(1, &["restore", value]));
    }
}

#[test]
fn no_flag_variable_or_key_repeats_the_password_of_a_url() {
    let files = SecretFiles::new();
    let help = Command::new(QUORATE).args(["serve", "--help"]).output().unwrap().stdout;
    let help = String::from_utf8(help).unwrap();
    let flags = help.lines().filter_map(|line| line.trim().strip_prefix("--")?.split_once(" <"));
    let flags: Vec<&str> = flags.map(|(flag, _)| flag).collect();
    assert!(flags.contains(&"data") && flags.contains(&"cluster"), "{help}");

    for front in ["rediss://:", "valkey://:", "http://user:", "1=http://user:", "default:"] {
        let url = format!("{front}{PASSWORD}@127.0.0.1:0");
        for flag in &flags {
            files.error_of(files.serve().arg(format!("--{flag}")).arg(&url));
            files.error_of(files.serve().env(variable(flag), &url));

            files.write("settings", &format!("{flag} = {url:?}"));
            files.error_of(files.serve().env_remove(variable(flag)).arg("--config=settings"));
        }
    }

    let error = files.error_of(files.serve().arg(format!("--clients=redis://:{PASSWORD}@host:1")));
    assert!(error.contains("--clients") && error.contains("write HOST:PORT"), "{error}");
}

#[test]
fn no_command_repeats_a_misplaced_password() {
    let files = SecretFiles::new();
    let url = format!("valkey://:{PASSWORD}@127.0.0.1:0");
    let mistakes = [
        PASSWORD.to_owned(),
        format!("-- {PASSWORD}"),
        format!("--{PASSWORD}"),
        format!("-a{PASSWORD}"),
        format!("--password {PASSWORD}"),
        format!("--requirepass={PASSWORD}"),
        format!("--json={PASSWORD}"),
        format!("--log {PASSWORD}"),
        format!("--log-format {PASSWORD}"),
        format!("--timeout {PASSWORD}"),
        format!("--config {PASSWORD}"),
        format!("--cluster {PASSWORD}"),
        format!("--admin {PASSWORD}"),
        format!("--admin {url}"),
        url,
    ];

    for command in [
        "",
        "help",
        "serve",
        "dev --port 65000",
        "status",
        "members",
        "members add",
        "members remove 1",
        "transfer",
        "may-stop",
        "snapshot",
        "backup file",
        "restore",
        "recover file",
        "forget",
        "readmit",
    ] {
        for mistake in &mistakes {
            let mut quorate = Command::new(QUORATE);
            quorate.args(command.split_whitespace()).args(mistake.split(' '));
            let admin = format!("127.0.0.1:{}", files.cluster.admin_port(1));
            files.error_of(quorate.env("QUORATE_ADMIN", admin).current_dir(&files.cluster.folder));
        }
    }
}

#[test]
fn a_wrong_argument_is_named_by_its_position_and_by_the_flag_that_it_resembles() {
    let files = SecretFiles::new();

    let error = files.error_of(files.serve().args(["--id", "1", "1"]));
    assert!(error.contains("argument number 4"), "{error}");
    let error = files.error_of(files.serve().args(["--max-memroy", "1GiB"]));
    assert!(error.contains("number 2") && error.contains("`--max-memory`"), "{error}");
    let error = files.error_of(files.serve().arg("\u{2013}join"));
    assert!(error.contains("U+2013"), "{error}");
    let error = files.error_of(files.serve().arg("--log-format=xml"));
    assert!(error.contains("--log-format") && error.contains("text, json"), "{error}");
}

#[test]
fn a_settings_file_does_not_repeat_a_password_as_a_key_or_a_value() {
    let files = SecretFiles::new();
    for line in [
        PASSWORD.to_owned(),
        format!("requirepass {PASSWORD}"),
        format!("requirepass = {PASSWORD:?}"),
        format!("max-memory = {PASSWORD:?}"),
        format!("[{PASSWORD:?}]"),
        format!("{PASSWORD}\n{PASSWORD}"),
    ] {
        files.write("settings", &format!("verify = true\n{line}"));
        let error = files.error_of(files.serve().arg("--config=settings"));
        assert!(error.contains("settings, line "), "{error}");
    }
}

#[test]
fn a_missing_file_is_named_only_as_far_as_its_path_exists() {
    let files = SecretFiles::new();
    let folder = text(files.cluster.folder.path());

    for flag in PEM_FLAGS.iter().chain(&["password-file", "config"]) {
        for name in [PASSWORD, &files.base64(), &format!("/{PASSWORD}"), &format!("{PASSWORD}.abc")]
        {
            let error = files.error_of(files.serve().env(variable(flag), name));
            assert!(error.contains("not its content"), "{flag}: {error}");
            assert!(error.contains("hidden, because it may be a secret"), "{flag}: {error}");
        }

        let error =
            files.error_of(files.serve().env(variable(flag), format!("{folder}/{PASSWORD}")));
        assert!(error.contains(&format!("{folder}/<hidden>: No such file")), "{flag}: {error}");
        let error = files.error_of(files.serve().env(variable(flag), folder));
        assert!(error.contains(&format!("{folder}: Is a directory")), "{flag}: {error}");
    }
}

#[test]
fn a_file_whose_name_looks_like_pem_text_is_read() {
    let mut cluster = Cluster::plan_founding("named", &[1]);
    let file = cluster.folder.path().join("-----BEGIN PRIVATE KEY-----");
    fs::write(&file, "word").unwrap();
    cluster.add_arguments(1, &[&format!("--password-file={}", text(&file))]);
    cluster.start_all();
    crate::client::Client::new(cluster.port(1)).check(&[("PING", "-NOAUTH"), ("AUTH word", "+OK")]);
}
