//! Variables that are misspelt or belong to others, and settings files as editors save them.

use std::fs;
use std::process::Command;

use crate::cluster::{Cluster, QUORATE, text};

#[test]
fn a_misspelt_variable_stops_the_command_and_names_the_right_one() {
    let folder = tempfile::tempdir().unwrap();
    for (command, wrong, right) in [
        ("serve", "QUORATE_PASWORD", "QUORATE_PASSWORD"),
        ("serve", "QUORATE_REQUIREPASS", "QUORATE_PASSWORD"),
        ("serve", "QUORATE_DAAT", "QUORATE_DATA"),
        ("serve", "QUORATE_max_memory", "QUORATE_MAX_MEMORY"),
        ("serve", "QUORATE_MAXMEMORY", "QUORATE_MAX_MEMORY"),
        ("serve", "QUORATE_SENTINELS", "QUORATE_SENTINEL"),
        ("backup file --admin 127.0.0.1:0", "QUORATE_PASWORD", "QUORATE_PASSWORD"),
        ("members remove 1 --admin 127.0.0.1:0", "QUORATE_CONFG", "QUORATE_CONFIG"),
        ("status --admin 127.0.0.1:0", "QUORATE_CLUSTR", "QUORATE_CLUSTER"),
    ] {
        let mut quorate = Command::new(QUORATE);
        quorate.args(command.split(' ')).env(wrong, "s3cret").current_dir(&folder);
        let output = quorate.output().unwrap();

        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(error.contains(&format!("{wrong} sets nothing. Rename it to {right},")), "{error}");
        assert!(!error.contains("s3cret"), "{error}");
    }
}

#[test]
fn a_variable_that_is_near_no_setting_of_this_command_does_not_stop_it() {
    let mut cluster = Cluster::plan_founding("team", &[1]);
    cluster.set_shell(1, "export QUORATE_BACKUP_PASSPHRASE=s3cret QUORATE_TIMEOUTS=5");
    cluster.start_all();
    assert!(!cluster.log(1).contains("QUORATE_PASSWORD") && !cluster.log(1).contains("s3cret"));

    let file = cluster.folder.path().join("backup");
    let mut backup = cluster.command(1, &["backup", text(&file)]);
    backup.envs(
        ["SENTINELS", "BACKUP_PASSPHRASE", "MEMBER"].map(|it| (format!("QUORATE_{it}"), "a")),
    );
    let output = backup.output().unwrap();
    assert!(output.status.success() && file.exists(), "{output:?}");
}

#[test]
fn the_variables_of_kubernetes_and_of_other_programs_do_no_harm() {
    let mut cluster = Cluster::plan_founding("variables", &[1]);
    let mut variables = "export QUORATE_IP=127.0.0.1 QUORATE_DAAT=".to_owned();
    for service in ["QUORATE", "QUORATE_0", "QUORATE_ADMIN", "QUORATE_PASSIVE"] {
        for rest in [
            "SERVICE_HOST=127.0.0.1",
            "SERVICE_PORT=6379",
            "SERVICE_PORT_CLIENTS=6379",
            "PORT=tcp://127.0.0.1:6379",
            "PORT_6379_TCP=tcp://127.0.0.1:6379",
            "PORT_6379_TCP_PORT=6379",
            "PORT_6379_TCP_ADDR=127.0.0.1",
        ] {
            variables += &format!(" {service}_{rest}");
        }
    }
    cluster.set_shell(1, &variables);
    cluster.start_all();

    let log = cluster.log(1);
    let warned = |name: &str| log.contains(&format!("variable=\"{name}"));
    assert!(warned("QUORATE_IP"), "{log}");
    assert!(
        !["PORT", "SERVICE", "0", "ADMIN", "DAAT"]
            .iter()
            .any(|it| warned(&format!("QUORATE_{it}")))
    );
}

#[test]
fn a_settings_file_counts_in_utf_16_and_with_a_comment_in_another_encoding() {
    let mut cluster = Cluster::plan_founding("encodings", &[1]);
    let file = cluster.folder.path().join("quorate.toml");
    cluster.add_arguments(1, &["--config", text(&file)]);

    // The flag `--clients` makes `port` harmless.
    let settings = "max-memory = ' 8MiB'\r\nport = 1\r\nlog-format = 'TEXT'\r\n";
    let utf_16 = format!("\u{feff}{settings}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for content in [utf_16, [b"# f\xfcr alle\n", settings.as_bytes()].concat()] {
        fs::write(&file, content).unwrap();
        cluster.start_all();
        assert_eq!(cluster.metric(1, "quorate_max_memory_bytes"), Some(8_388_608.0));
        cluster.stop(1);
    }

    fs::write(&file, b"data = 'f\xfcr alle'").unwrap();
    let error = crate::damage::refusal(&mut cluster);
    assert!(error.contains("line 1: the value is not UTF-8"), "{error}");
}
