//! Passwords and TLS for Redis clients, and the address for monitoring.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;

use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{self, ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::client::{Client, request};
use crate::cluster::{Cluster, eventually, free_port, has_openssl_3, text};

#[test]
fn a_client_can_do_nothing_before_the_password_which_no_log_shows() {
    let mut cluster = Cluster::plan_founding("password", &[1]);
    let file = cluster.folder.path().join("password");
    std::fs::write(&file, "\u{feff}s3cret\r\n").expect("the folder is writable");
    cluster.add_arguments(1, &["--password-file", text(&file), "--log", "debug"]);
    cluster.start_all();
    let mut client = Client::new(cluster.port(1));
    client.check(&[
        (
            "SET a 1\r\nMULTI\r\nEVAL return(1) 0\r\nINFO",
            &"-NOAUTH Authentication required.\r\n".repeat(4),
        ),
        ("HELLO 3", "-NOAUTH"),
        ("AUTH s3cre", "-WRONGPASS"),
        ("AUTH other s3cret", "-WRONGPASS"),
        ("HELLO 3 AUTH default s3cret!", "-WRONGPASS"),
        ("AUTH s3cret\r\nGET a", "+OK\r\n$-1"),
        ("RESET\r\nGET a", "+RESET\r\n-NOAUTH"),
        ("HELLO 3 AUTH default s3cret", "%7"),
    ]);
    let long = request(["SET", "a", &"x".repeat(100_000)]);
    let (mut eager, mut stranger) = (Client::new(cluster.port(1)), Client::new(cluster.port(1)));
    eager.send([&b"AUTH s3cret\r\n"[..], &long].concat());
    assert_eq!([eager.reply(), eager.reply()], ["+OK\r\n"; 2]);
    stranger.send(&long[..5_000]);
    assert!(stranger.reply().contains("has not given the password"));

    std::fs::write(&file, "renewed").expect("the folder is writable");
    cluster.signal(1, "HUP");
    eventually("the new password counts", || {
        (Client::new(cluster.port(1)).call("AUTH renewed") == "+OK\r\n").then_some(())
    });
    assert!(client.try_reply().is_err(), "the connection of the old password is open");
    Client::new(cluster.port(1)).check(&[("AUTH s3cret", "-WRONGPASS")]);
    assert!(!cluster.log(1).contains("s3cre") && !cluster.log(1).contains("renewed"));
}

#[test]
fn both_passwords_count_during_a_change() {
    let mut cluster = Cluster::plan_founding("change", &[1]);
    let file = cluster.folder.path().join("password");
    std::fs::write(&file, "old\n").unwrap();
    cluster.add_arguments(1, &["--password-file", text(&file)]);
    cluster.start_all();
    let admits =
        |word: &str| Client::new(cluster.port(1)).call(&format!("AUTH {word}")) == "+OK\r\n";
    let reload = |passwords: &str| {
        std::fs::write(&file, passwords).unwrap();
        cluster.signal(1, "HUP");
    };
    reload("old\r\n\r\nnew\r\n");
    eventually("the new password counts", || {
        assert!(admits("old"));
        admits("new").then_some(())
    });
    assert!(!admits("") && !admits("other"));
    reload("old\nnew\nthird");
    eventually("three are refused", || cluster.log(1).find("has 3 passwords, but at most 2"));
    assert!(admits("old") && !admits("third"));
    reload("new");
    eventually("the old password ends", || {
        assert!(admits("new"));
        (!admits("old")).then_some(())
    });
}

#[test]
fn connections_without_the_password_hold_little_memory_and_keep_no_client_out() {
    let mut cluster = Cluster::plan_founding("strangers", &[1]);
    cluster.set_shell(1, "ulimit -n 100; export QUORATE_PASSWORD=word");
    cluster.start_all();
    let flood = "PING\r\n".repeat(1 << 20);
    let connect = |_| {
        let stranger = Client::new(cluster.port(1));
        stranger.stream().set_nonblocking(true).expect("the socket is open");
        // The node stops reading, or closes the connection.
        let _ = stranger.stream().write_all(
            if stranger.stream().local_addr().is_ok_and(|it| it.port() % 16 == 0) {
                flood.as_bytes()
            } else {
                b"*9"
            },
        );
        stranger
    };
    let _strangers: Vec<Client> = (0..80).map(connect).collect();
    Client::new(cluster.port(1)).check(&[("AUTH word\r\nSET a 1", "+OK\r\n+OK")]);
    let held = cluster.metric(1, "quorate_client_bytes").expect("the node answers");
    assert!(held < 50.0 * 9e3, "strangers hold {held} bytes");
}

/// Writes a new certificate and its key, and returns the certificate.
fn certify(cluster: &Cluster) -> CertificateDer<'static> {
    let made =
        rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("the name is valid");
    for (name, pem) in
        [("clients.pem", made.cert.pem()), ("clients.key", made.signing_key.serialize_pem())]
    {
        std::fs::write(cluster.folder.path().join(name), pem).expect("the folder is writable");
    }
    made.cert.der().clone()
}

/// Sends the requests and `QUIT` over TLS, and returns all replies.
fn over_tls(
    port: u16,
    trusted: &CertificateDer<'static>,
    requests: &[u8],
) -> std::io::Result<String> {
    over_version(&rustls::version::TLS13, (port, "localhost"), trusted, requests)
}

fn over_version(
    version: &'static rustls::SupportedProtocolVersion,
    (port, name): (u16, &'static str),
    trusted: &CertificateDer<'static>,
    requests: &[u8],
) -> std::io::Result<String> {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).expect("the certificate is valid");
    #[allow(deprecated, reason = "the provider that nodes use")]
    let config =
        ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = config.with_protocol_versions(&[version]).expect("ring has it");
    let config = Arc::new(config.with_root_certificates(roots).with_no_client_auth());
    let connection = ClientConnection::new(config, name.try_into().expect("it is a name"));
    let mut stream = StreamOwned::new(
        connection.map_err(std::io::Error::other)?,
        TcpStream::connect(("127.0.0.1", port))?,
    );
    stream.write_all(&[requests, b"QUIT\r\n"].concat())?;
    std::io::read_to_string(stream)
}

#[test]
fn clients_use_tls_and_the_certificate_can_be_renewed() {
    let mut cluster = Cluster::plan_founding("rediss", &[1]);
    let (first, folder, port) =
        (certify(&cluster), cluster.folder.path().to_owned(), cluster.port(1));
    let (chain, key) = (folder.join("clients.pem"), folder.join("clients.key"));
    cluster.add_arguments(1, &["--clients-certificate", text(&chain), "--clients-key", text(&key)]);
    cluster.start_all();
    let value = "x".repeat(3 << 20);
    let replies =
        over_tls(port, &first, &[request(["SET", "a", &value]), request(["GET", "a"])].concat());
    assert!(replies.is_ok_and(|it| it == format!("+OK\r\n${}\r\n{value}\r\n+OK\r\n", value.len())));
    let mut plain = Client::new(port);
    plain.send("PING\r\n");
    assert!(!plain.try_reply().is_ok_and(|reply| reply.contains("PONG")));

    let second = certify(&cluster);
    cluster.signal(1, "HUP");
    eventually("the new certificate counts", || over_tls(port, &second, b"").ok());
    assert!(over_tls(port, &first, b"").is_err());
}

#[test]
fn the_address_for_monitoring_serves_nothing_else() {
    let (mut cluster, port) = (Cluster::plan_founding("monitor", &[1]), free_port());
    cluster.add_arguments(1, &["--monitor", &format!("127.0.0.1:{port}")]);
    cluster.start_all();
    let routes = [
        "GET /metrics",
        "GET /health",
        "GET /ready",
        "GET /backup",
        "GET /status",
        "POST /snapshot",
    ];
    let statuses = routes.map(|route| {
        let (mut client, mut head) = (Client::new(port), [0; 12]);
        client.send(format!("{route} HTTP/1.1\r\nHost: node-1.example\r\n\r\n"));
        client.stream().read_exact(&mut head).expect("the node answers");
        String::from_utf8_lossy(&head[9..]).into_owned()
    });
    assert_eq!(statuses, ["200", "200", "200", "404", "404", "404"]);
}

/// Writes `NAME.pem` and `NAME.key`, which are valid until this year begins. Returns their paths.
pub(crate) fn certify_until(cluster: &Cluster, name: &str, year: i32) -> [String; 2] {
    let mut certificate =
        rcgen::CertificateParams::new([name.to_owned()]).expect("the name is valid");
    certificate.not_after = rcgen::date_time_ymd(year, 1, 1);
    let key = rcgen::KeyPair::generate().expect("the system has random numbers");
    let pem = certificate.self_signed(&key).expect("the dates are valid").pem();
    [("pem", pem), ("key", key.serialize_pem())].map(|(kind, content)| {
        let file = cluster.folder.path().join(format!("{name}.{kind}"));
        std::fs::write(&file, content).expect("the folder is writable");
        text(&file).to_owned()
    })
}

#[test]
fn an_expired_certificate_for_clients_replaces_no_valid_one_and_each_certificate_has_an_alert() {
    let (mut cluster, monitor) = (Cluster::plan_founding("expired", &[1]), free_port());
    let [chain, key] = certify_until(&cluster, "localhost", 2100);
    cluster.add_arguments(1, &["--clients-certificate", &chain, "--clients-key", &key]);
    let [own, key] = certify_until(&cluster, "node-1.expired.quorate", 2100);
    let [authority, _] = certify_until(&cluster, "authority", 2090);
    let trust = |year| {
        let [other, _] = certify_until(&cluster, "other", year);
        [&own, &other].map(|file| std::fs::read_to_string(file).expect("it was written")).concat()
    };
    let (valid, expired) = (trust(2090), trust(2020));
    std::fs::write(&authority, valid).expect("the folder is writable");
    cluster.add_arguments(1, &["--authority", &authority, "--certificate", &own, "--key", &key]);
    cluster.add_arguments(1, &["--monitor", &format!("127.0.0.1:{monitor}")]);
    cluster.start(1);
    let scrape = || {
        let client = Client::try_new(monitor).ok()?;
        client.stream().write_all(b"GET /metrics HTTP/1.0\r\n\r\n").expect("the node reads");
        std::io::read_to_string(client.stream()).ok().filter(|it| it.contains("quorate_keys"))
    };
    let metrics = eventually("the node has metrics", scrape);
    let words = include_str!("../../deploy/alerts.yml").split_whitespace();
    let expiry =
        |name| metrics.lines().find(|it| it.starts_with(name))?.rsplit(' ').next()?.parse().ok();
    let ends: Vec<Option<f64>> =
        words.filter(|it| it.contains("certificate_")).map(expiry).collect();
    assert_eq!(ends, [4_102_444_800.0, 3_786_912_000.0, 4_102_444_800.0].map(Some));

    std::fs::write(&authority, expired).expect("the folder is writable");
    cluster.signal(1, "HUP");
    eventually("the metric follows", || scrape().filter(|it| it.contains("} 1577836800\n")));
    eventually("the node warns", || cluster.log(1).contains("other programs refuse").then_some(()));
    assert!(cluster.log(1).contains("certificate 2 in --authority"), "{}", cluster.log(1));

    certify_until(&cluster, "localhost", 2020);
    cluster.signal(1, "HUP");
    eventually("the node keeps the old one", || cluster.log(1).find("it is still valid"));
    assert!(cluster.log(1).contains("localhost.pem: it expired"));
    assert_eq!(eventually("the node has metrics", scrape).matches("} 4102444800\n").count(), 2);
}

#[test]
fn a_node_starts_with_an_expired_certificate_for_clients_and_takes_its_renewal() {
    let mut cluster = Cluster::plan_founding("expired", &[1]);
    let [chain, key] = certify_until(&cluster, "localhost", 2020);
    cluster.add_arguments(1, &["--clients-certificate", &chain, "--clients-key", &key]);
    cluster.start_all();
    eventually("the node warns", || cluster.log(1).find("localhost.pem: it expired"));
    assert!(cluster.http_get(1, "/metrics").is_some_and(|it| it.contains("} 1577836800\n")));

    certify_until(&cluster, "localhost", 2100);
    let renewed = CertificateDer::from_pem_file(chain).expect("it is a certificate");
    cluster.signal(1, "HUP");
    eventually("the new certificate counts", || over_tls(cluster.port(1), &renewed, b"").ok());
    cluster.stop(1);
    assert_eq!(cluster.log(1).matches("clients would refuse").count(), 1);
}

#[test]
fn clients_of_both_versions_of_tls_accept_the_certificate_of_the_manual() {
    if !has_openssl_3() {
        return;
    }
    let mut cluster = Cluster::plan_founding("manual", &[1]);
    let examples =
        crate::page::examples(include_str!("../../../docs/operate/tls-and-passwords.md"));
    let example = examples.iter().find(|it| it.command.contains("quorate-certify"));
    let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
    let mut bash = std::process::Command::new("bash");
    bash.args(["-c", &format!("{root}/{}", example.expect("the page has it").command)]);
    assert!(bash.current_dir(&cluster.folder).output().expect("there is bash").status.success());
    let [chain, key, authority] = ["clients.pem", "clients.key", "authority.pem"]
        .map(|name| cluster.folder.path().join("shop-4f1c09").join(name));
    cluster.add_arguments(1, &["--clients-certificate", text(&chain), "--clients-key", text(&key)]);
    cluster.start_all();
    let trusted = CertificateDer::from_pem_file(authority).expect("it is a certificate");
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        // The client connects to loopback, and only compares this name with the certificate.
        let replies = over_version(version, (cluster.port(1), "10.0.0.1"), &trusted, b"PING\r\n");
        assert_eq!(replies.map_err(|it| it.to_string()).as_deref(), Ok("+PONG\r\n+OK\r\n"));
    }
}

#[test]
fn status_works_with_the_file_of_a_node_that_has_tls() {
    let mut cluster = Cluster::plan_founding("own", &[1]);
    let ([own, key], port) =
        (certify_until(&cluster, "node-1.own.quorate", 2100), cluster.admin_port(1));
    let file = cluster.folder.path().join("quorate.toml");
    let settings = format!(
        "id = 1\ncluster = 'own'\nadmin = '127.0.0.1:{port}'\n\
         authority = '{own}'\ncertificate = '{own}'\nkey = '{key}'"
    );
    std::fs::write(&file, settings).expect("the folder is writable");
    cluster.add_arguments(1, &["--config", text(&file)]);
    cluster.start(1);
    eventually("the node runs", || cluster.log(1).contains("the node runs").then_some(()));
    let mut status = std::process::Command::new(crate::cluster::QUORATE);
    let output = status.args(["status", "--config", text(&file)]).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn clients_get_the_whole_chain_of_files_that_were_joined_without_line_ends()
-> Result<(), Box<dyn std::error::Error>> {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

    let authority = |name: &str| {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        params
    };
    let root = CertifiedIssuer::self_signed(authority("root"), KeyPair::generate()?)?;
    let middle = CertifiedIssuer::signed_by(authority("middle"), KeyPair::generate()?, &root)?;
    let key = KeyPair::generate()?;
    let own = CertificateParams::new(["localhost".to_owned()])?.signed_by(&key, &middle)?;
    let parts = [key.serialize_pem(), own.pem(), middle.pem()];
    let joined: String = parts.iter().map(|part| part.trim_end()).collect();

    let mut cluster = Cluster::plan_founding("joined", &[1]);
    let file = cluster.folder.path().join("joined.pem");
    std::fs::write(&file, &joined)?;
    cluster.add_arguments(1, &["--clients-certificate", text(&file), "--clients-key", text(&file)]);
    cluster.start_all();
    assert_eq!(over_tls(cluster.port(1), root.der(), b"")?, "+OK\r\n");

    std::fs::write(&file, joined + &root.pem()[..100])?;
    cluster.signal(1, "HUP");
    eventually("the node refuses the file", || cluster.log(1).find("is damaged or truncated"));
    assert_eq!(over_tls(cluster.port(1), root.der(), b"")?, "+OK\r\n");
    Ok(())
}
