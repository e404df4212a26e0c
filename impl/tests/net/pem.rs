//! PEM files that are malformed or joined.

use std::fs;

use quorate::tcp::{Tls, TlsError};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tracing::subscriber::{NoSubscriber, with_default};
use tracing::{Dispatch, Level};
use tracing_subscriber::fmt::format::FmtSpan;

use crate::rig::Authority;

fn read(authority: &str, chain: &str, key: &str) -> Result<Tls, TlsError> {
    Tls::from_pem(authority.as_bytes(), chain.as_bytes(), key.as_bytes())
}

/// Whether the files have every certificate between the node's own and its authority.
fn is_trusted(authority: &str, chain: &str, key: &str) -> bool {
    read(authority, chain, key).expect("the files are accepted").expires().is_some()
}

#[test]
fn no_error_quotes_a_malformed_key_in_any_file() {
    let authority = Authority::new();
    let root = authority.root_pem();
    let (chain, key) = authority.pem(1, 4000);
    let running = read(&root, &chain, &key).expect("the files match");
    assert_eq!(format!("{running:?}"), "Tls { .. }");

    let one_line =
        "the file is damaged or truncated. BEGIN and END must each stand on a line of their own";
    let damaged = "the text between BEGIN and END is damaged or encrypted";
    for (malformed, cause) in [
        (key.replace('\n', " "), one_line),
        (key.replace('\n', "\\n"), one_line),
        (key.replacen('\n', "", 1), one_line),
        (key[..100].to_owned(), one_line),
        (chain.clone() + &key.replace('\n', ""), one_line),
        (key.replacen('\n', "\n!", 1), damaged),
    ] {
        for (file, [root, chain, key]) in [
            ("file of the authority", [&malformed, &chain, &key]),
            ("file of the certificate", [&root, &malformed, &key]),
            ("file of the private key", [&root, &chain, &malformed]),
        ] {
            let expected = Err(TlsError::Pem { file, error: cause.to_owned() });
            assert_eq!(read(root, chain, key).map(drop), expected);
            assert_eq!(running.reload(root.as_bytes(), chain.as_bytes(), key.as_bytes()), expected);
        }
    }
}

#[test]
fn an_error_names_the_authority_that_has_lost_a_line() {
    let authority = Authority::new();
    let (chain, key) = authority.pem(1, 4000);
    let other = Authority::new().root_pem();
    let damaged = other.replace(other.lines().nth(3).expect("the certificate is longer"), "");

    let error = "certificate 2 is damaged or unsupported: copy it again, or replace it".to_owned();
    let expected = Err(TlsError::Pem { file: "file of the authority", error });
    assert_eq!(read(&(authority.root_pem() + &damaged), &chain, &key).map(drop), expected);
}

#[test]
fn every_part_of_a_joined_file_is_read() -> Result<(), rcgen::Error> {
    let authority = |name: &str| {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        params
    };
    let root = CertifiedIssuer::self_signed(authority("root"), KeyPair::generate()?)?;
    let middle = CertifiedIssuer::signed_by(authority("middle"), KeyPair::generate()?, &root)?;
    let key = KeyPair::generate()?;
    let own = CertificateParams::default().signed_by(&key, &middle)?.pem();
    let key = key.serialize_pem();
    let other = Authority::new().root_pem();
    assert!(!is_trusted(&root.pem(), &own, &key));

    for between in ["", " ", "\u{feff}", "\r\n\u{feff}", "\n"] {
        let roots = [other.trim_end(), &root.pem()].join(between);
        let all = [own.trim_end(), middle.pem().trim_end(), &key].join(between);
        assert!(is_trusted(&roots, &all, &all), "{between:?}");
    }
    Ok(())
}

#[test]
fn a_damaged_part_that_was_joined_refuses_nothing_and_hides_no_other_part() {
    let authority = Authority::new();
    let other = Authority::new().root_pem();
    let (chain, key) = authority.pem(1, 4000);

    for content in ["\n!\n", "\nAAAA\n", " AAAA "] {
        let damaged = format!("-----BEGIN CERTIFICATE-----{content}-----END CERTIFICATE-----");
        let roots = [other.trim_end(), &damaged, &authority.root_pem()].concat();
        let chain = [chain.trim_end(), &damaged].concat();
        assert!(is_trusted(&roots, &chain, &key), "{content:?}");

        // On lines of its own, the same damage is an error.
        assert!(read(&(authority.root_pem() + &damaged), &chain, &key).is_err(), "{content:?}");
    }
}

#[test]
fn an_authority_in_a_comment_is_not_trusted() {
    let authority = Authority::new();
    let (chain, key) = authority.pem(1, 4000);
    let other = Authority::new().root_pem();

    for between in [
        "\n# ",
        "\n  ",
        "\n——",
        "\n-----",
        "\r-----",
        "\n# ------",
        "\n----- OLD ----- ",
        "\n# \u{feff}",
        "\n\u{feff}-----",
        "\n# -----END CERTIFICATE-----",
        "\n----------END CERTIFICATE-----",
        "\n# -----BEGIN CERTIFICATE----- AAAA -----END CERTIFICATE-----",
        "-",
        "-----",
        " # -----",
        " # -----END CERTIFICATE-----",
    ] {
        let roots = [other.trim_end(), &authority.root_pem()].join(between);
        assert!(!is_trusted(&roots, &chain, &key), "{between:?}");
    }
}

#[test]
fn a_disabled_part_hides_no_part_after_it() {
    let authority = Authority::new();
    let (old_chain, old_key) = authority.pem(1, 4000);
    let (chain, key) = authority.pem(1, 4000);
    let other = Authority::new().root_pem();

    for between in ["", "\n", "\n# ------\n"] {
        let replace = |old: &str, new: &str| format!("-----{}{between}{new}", old.trim_end());
        let roots = replace(&other, &authority.root_pem());
        assert!(is_trusted(&roots, &replace(&old_chain, &chain), &key), "{between:?}");
        assert!(is_trusted(&roots, &chain, &replace(&old_key, &key)), "{between:?}");
    }
}

#[test]
fn a_first_part_on_one_line_hides_no_part_that_was_joined_to_it() {
    let authority = Authority::new();
    let (chain, key) = authority.pem(1, 4000);
    let roots = Authority::new().root_pem().replace('\n', " ") + &authority.root_pem();
    assert!(is_trusted(&roots, &chain, &key));
}

/// What reading these files logs. As with tracing's feature `log`, each new span is a line too.
fn warnings([authority, chain, key]: &[String; 3]) -> Vec<String> {
    // With only one subscriber, a test without any could disable a warning for all threads.
    let _second = Dispatch::new(NoSubscriber::new());

    let log = tempfile::NamedTempFile::new().expect("a temporary file can be created");
    let lines =
        tracing_subscriber::fmt().with_max_level(Level::WARN).with_span_events(FmtSpan::NEW);
    let subscriber = lines.with_writer(log.reopen().expect("the file opens")).finish();
    with_default(subscriber, || read(authority, chain, key)).expect("the files are accepted");

    fs::read_to_string(log).expect("the log is text").lines().map(str::to_owned).collect()
}

#[test]
fn healthy_files_cause_no_warning_and_each_warning_names_its_file() {
    let authority = Authority::new();
    let (chain, key) = authority.pem(1, 4000);
    let healthy = [authority.root_pem(), chain, key];
    assert_eq!(warnings(&healthy), Vec::<String>::new());

    let disabled = format!("# {}", authority.root_pem());
    let revocations = "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----\n";
    for (position, name, addition) in [
        (0, "file of the authority", revocations),
        (0, "file of the authority", &disabled),
        (1, "file of the certificate", &disabled),
        (2, "file of the private key", &disabled),
    ] {
        let mut files = healthy.clone();
        files[position] += addition;

        let lines = warnings(&files);
        assert!(lines.len() == 1 && lines[0].contains(name), "{lines:?}");
    }
}
