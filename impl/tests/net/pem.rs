//! PEM files that are malformed, joined, commented out, or saved in unusual ways.

use std::fs;

use quorate::tcp::{Tls, TlsError};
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

    let lines = chain.lines().count();
    for (malformed, line) in [
        (key.replace('\n', "\\n"), 1),
        (key[..100].to_owned(), 1),
        (key[..100].to_owned() + &chain, 1),
        (chain.clone() + &key[..15], lines + 1),
        (chain.clone() + &key[..8], lines + 1),
        (chain.clone() + key.split_once('\n').expect("it has lines").1, lines + 1),
        (key.replacen('\n', "\n!", 1), 1),
    ] {
        let cause = format!("the block at line {line} is damaged or truncated: copy it again");
        for (file, [root, chain, key]) in [
            ("file of the authority", [&malformed, &chain, &key]),
            ("file of the certificate", [&root, &malformed, &key]),
            ("file of the private key", [&root, &chain, &malformed]),
        ] {
            let expected = Err(TlsError::Pem { file, error: cause.clone() });
            assert_eq!(read(root, chain, key).map(drop), expected);
            assert_eq!(running.reload(root.as_bytes(), chain.as_bytes(), key.as_bytes()), expected);
        }
    }
}

#[test]
fn an_error_names_the_certificate_that_has_lost_a_line() {
    let authority = Authority::new();
    let root = authority.root_pem();
    let (chain, key) = authority.pem(1, 4000);
    let other = Authority::new().root_pem();
    let damaged = other.replace(other.lines().nth(3).expect("the certificate is longer"), "");

    for (first, refused) in [
        (&root, read(&(root.clone() + &damaged), &chain, &key)),
        (&chain, read(&root, &(chain.clone() + &damaged), &key)),
    ] {
        let expected = format!("the block at line {} is damaged", first.lines().count() + 1);
        assert!(refused.is_err_and(|error| error.to_string().contains(&expected)));
    }
}

#[test]
fn every_part_of_a_joined_file_is_read() {
    let root = Authority::new();
    let middle = root.intermediate(50);
    let (own, key) = middle.pem(1, 4000);
    let other = Authority::new().root_pem();
    assert!(!is_trusted(&root.root_pem(), &own, &key));

    for between in [
        "",
        " ",
        "\u{feff}",
        "\r\n\u{feff}",
        "\n",
        "\r",
        " # the old one\n",
        "\n# ------ für den Betrieb ------\n",
        "\n\nOur root (2031)\n===============\n",
        "\n---\n 1 s:CN = *.example\n   i:CN = shop\n",
        "\nBag Attributes: <No Attributes>\nsubject=/CN=shop\n",
        "\nCertificate:\n  Signature Algorithm: a\n    ..0/*.\n<EMPTY>\n  Signature Algorithm: a\n  30:45\n",
    ] {
        let roots = [other.trim_end(), &root.root_pem()].join(between);
        let all = [own.trim_end(), middle.root_pem().trim_end(), &key].join(between);
        assert!(is_trusted(&roots, &all, &all), "{between:?}");
    }
}

#[test]
fn a_file_counts_however_its_lines_and_letters_were_saved() {
    let authority = Authority::new();
    let (chain, key) = authority.pem(1, 4000);
    let files = [Authority::new().root_pem() + &authority.root_pem(), chain, key];
    let is_read = |save: &dyn Fn(&String) -> Vec<u8>| {
        let [roots, chain, key] = files.each_ref().map(save);
        Tls::from_pem(&roots, &chain, &key).is_ok_and(|tls| tls.expires().is_some())
    };

    for end in ["\r\n", "\r", "\r\r\n", "\n\n", " \n", "\n\t", "\n\u{a0} ", " ", ""] {
        assert!(is_read(&|text| text.replace('\n', end).into_bytes()), "{end:?}");
    }
    for order in [u16::to_le_bytes, u16::to_be_bytes] {
        assert!(is_read(&|text| format!("\u{feff}{text}")
            .encode_utf16()
            .flat_map(order)
            .collect()));
    }
    assert!(is_read(&|text| [b"# f\xfcr alle\n", text.as_bytes()].concat()));
}

#[test]
fn a_block_behind_a_line_comment_does_not_count_and_hides_no_other() {
    let authority = Authority::new();
    let root = authority.root_pem();
    let (chain, key) = authority.pem(1, 4000);
    let other = Authority::new().root_pem();
    let (old_chain, old_key) = Authority::new().pem(1, 4000);

    for mark in ["#", "# ", "  # ------", "//", "; ", "# \u{feff}"] {
        let first_line = |block: &str| format!("{mark}{block}");
        let all_lines = |block: &str| block.split_inclusive('\n').map(first_line).collect();

        for disable in [&first_line as &dyn Fn(&str) -> String, &all_lines] {
            assert!(!is_trusted(&(other.clone() + &disable(&root)), &chain, &key), "{mark:?}");
            let roots = disable(&other) + &root;
            let chain = disable(&old_chain) + &chain;
            let key = disable(&old_key) + &key;
            assert!(is_trusted(&roots, &chain, &key), "{mark:?}");
        }
    }
}

#[test]
fn any_other_mark_around_a_block_is_refused_with_its_line() {
    let authority = Authority::new();
    let root = authority.root_pem();
    let (chain, key) = authority.pem(1, 4000);
    let other = Authority::new().root_pem();
    let line = format!("line {} ", other.lines().count() + 1);

    let brackets = [
        ("/*", "*/"),
        ("/* old", "end */"),
        ("old /*", "end */"),
        ("<!--", "-->"),
        ("<#", "#>"),
        ("(*", "*)"),
        ("{-", "-}"),
        ("--[[", "]]"),
        ("\"\"\"", "\"\"\""),
        ("=begin", "=end"),
        ("#if 0", "#endif"),
        (": <<'END'", "END"),
    ];
    let on_own_lines = brackets.map(|(open, close)| format!("{open}\n{root}{close}\n"));
    let on_its_lines = brackets.map(|(open, close)| format!("{open} {} {close}", root.trim_end()));
    let before_begin = ["-", "-----", "——", "-- ", "% ", "REM ", "старый ", " ", "\t"];

    let all = on_own_lines.into_iter().chain(on_its_lines);
    for disabled in all.chain(before_begin.map(|mark| format!("{mark}{root}"))) {
        let error =
            read(&(other.clone() + &disabled), &chain, &key).expect_err(&disabled).to_string();
        assert!(
            error.contains(&line) && error.contains("Delete that block"),
            "{disabled}: {error}"
        );
    }
}

#[test]
fn a_second_key_and_a_block_of_an_unknown_kind_are_refused() {
    let authority = Authority::new();
    let root = authority.root_pem();
    let (chain, key) = authority.pem(1, 4000);

    let two_keys = read(&root, &chain, &(key.clone() + &authority.pem(1, 4000).1));
    assert!(two_keys.is_err_and(|error| error.to_string().contains("several private keys")));
    let unknown = read(&(root.clone() + &root.replace("CERT", "TRUSTED CERT")), &chain, &key);
    assert!(unknown.is_err_and(|error| error.to_string().contains("convert it")));
}

#[test]
fn a_part_in_der_or_in_bare_base64_is_refused_wherever_it_stands() {
    let authority = Authority::new();
    let root = authority.root_pem();
    let (chain, key) = authority.pem(1, 4000);
    let error_of = |parts: &[&[u8]]| {
        let read = Tls::from_pem(&parts.concat(), chain.as_bytes(), key.as_bytes());
        read.expect_err("a part is not PEM").to_string()
    };

    for block in [authority.list(&[2], 4000), Authority::new().root_pem(), key.clone()] {
        let der = pem::parse(&block).expect("it is PEM").into_contents();
        for before in ["", &root, &format!("{root}# The list: ")] {
            for after in ["", &format!("\n{root}")] {
                let error = error_of(&[before.as_bytes(), &der, after.as_bytes()]);
                assert!(error.contains("binary data"), "{error}");
            }
        }

        let base64 = block.lines().nth(1).expect("it has content");
        for width in [60, 64] {
            let error = error_of(&[root.as_bytes(), &base64.as_bytes()[..width]]);
            assert!(error.contains("is damaged"), "{error}");
        }
    }
    assert!(is_trusted(
        &format!("MyCompanyRootCertificateAuthorityOfTheYear2031\n{root}"),
        &chain,
        &key
    ));
}

#[test]
fn the_description_of_a_list_is_refused_without_its_block() {
    let authority = Authority::new();
    let root = authority.root_pem();
    let list = authority.list(&[2], 4000);
    let (chain, key) = authority.pem(1, 4000);
    let text = "Certificate Revocation List (CRL):\nRevoked Certificates:\n    Serial Number: 02\n";

    assert!(is_trusted(&[&root, text, &list, text, &list].concat(), &chain, &key));
    for parts in [&[&root, text][..], &[text, &root, &list], &[&root, text, text, &list]] {
        let refused = read(&parts.concat(), &chain, &key);
        assert!(refused.is_err_and(|error| error.to_string().contains("its block is missing")));
    }
}

/// What reading these files logs. As with tracing's feature `log`, each new span is a line too.
pub(crate) fn warnings([authority, chain, key]: &[String; 3]) -> Vec<String> {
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
    let list = authority.list(&[], 4000);
    let request = authority.root_pem().replace("CERTIFICATE", "CERTIFICATE REQUEST");
    for (position, name, addition) in [
        (1, "file of the certificate", &list),
        (2, "file of the private key", &list),
        (1, "file of the certificate", &request),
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
