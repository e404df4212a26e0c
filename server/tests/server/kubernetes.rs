//! Runs the pods of `deploy/kubernetes.yaml` as processes, and the commands of `docs/operate/kubernetes.md` on them.
//!
//! Each pod has a loopback address, which stands for its name and for `0.0.0.0`, and a folder for its volume.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use quorate_test_support::privileges::without_privileges;
use tempfile::TempDir;
use yaml_rust2::{Yaml, YamlLoader};

use crate::cluster::{Process, QUORATE, eventually, has, has_openssl_3};
use crate::page::{Example, examples, is_as_shown};

const NAMESPACE: &str = "shop";
const PASSWORD: &str = "the secret";
const AUTHORITY: &str = "quorate-authority/authority.pem";
const MOST_PODS: usize = 5;
/// `kubectl exec POD -- COMMAND`, with the variables that `Pods::start` has saved.
const KUBECTL_EXEC: &str = r#"kubectl() ( source "$2.variables" && until [ "$1" = -- ]; do shift; done && shift && "$@" )"#;

#[test]
fn the_page_founds_a_cluster_replaces_a_lost_pod_and_grows() {
    let Some(mut pods) = Pods::new() else { return };
    let page = page();
    let backup = page.iter().position(|it| it.command.contains("quorate backup")).unwrap();
    page[..backup].iter().for_each(|example| pods.kubectl(example));
    assert_eq!(pods.redis(2, &["set", "colour", "blue"]), "OK");
    page[backup..].iter().for_each(|example| pods.kubectl(example));
    (0..MOST_PODS).for_each(|pod| pods.wait_for_log(pod, "listening with TLS"));

    // A founder and a replacement keep their ids, although the list of founders is out of date.
    assert_eq!(pods.running.len(), MOST_PODS);
    for pod in [0, 2] {
        let id = pods.id(pod);
        pods.terminate(pod);
        pods.start(pod);
        pods.wait_for(pod, "readinessProbe");
        assert_eq!(pods.id(pod), id);
    }
    for pod in 0..MOST_PODS {
        pods.wait_for(pod, "readinessProbe");
        assert_eq!(pods.redis(pod, &["get", "colour"]), "blue");
    }

    // Without their volumes, the first three pods take new ids, because the other two have data.
    pods.running.retain(|pod, _| *pod >= 3);
    (0..3).for_each(|pod| fs::remove_dir_all(pods.volume(pod)).unwrap());
    pods.scale(MOST_PODS);
    for pod in 0..3 {
        assert!(pods.id(pod) > 3, "pod {pod} has a founder's id");
    }
}

#[test]
fn a_pod_without_its_volume_waits_for_a_founder_that_is_starting() {
    let Some(mut pods) = Pods::new() else { return };
    pods.start(0);
    // After a run with these settings, the next start waits a minute for the node's last promise.
    pods.start_with(1, &[("QUORATE_CLOCK_DRIFT", "500"), ("QUORATE_ELECTION_TIMEOUT", "60s")]);
    pods.wait_until_it_runs(1);
    pods.running.clear();
    pods.start_with(1, &[("QUORATE_CLOCK_DRIFT", "500")]);
    pods.wait_for(1, "startupProbe");

    fs::remove_dir_all(pods.volume(0)).unwrap();
    pods.start(0);
    pods.wait_for_log(0, "The volume is empty");
    assert!(!pods.volume(0).join("node").exists());
}

#[test]
fn a_volume_that_is_lost_while_all_pods_are_down_founds_nothing() {
    let Some(mut pods) = Pods::new() else { return };
    pods.start(0);
    pods.wait_for(0, "startupProbe");
    assert!(pods.probe(0, "livenessProbe") && !pods.probe(0, "readinessProbe"));
    pods.scale(3);
    pods.init();
    assert_eq!([0, 1, 2].map(|pod| pods.id(pod)), [1, 2, 3]);
    assert_eq!(pods.redis(0, &["set", "colour", "blue"]), "OK");

    // The second pod waits for an answer, and can be stopped meanwhile.
    pods.lose_while_all_are_down(1);
    pods.wait_for_log(1, "The volume is empty");
    pods.terminate(1);
    pods.scale(3);
    pods.replace(1, 2);

    // The first pod does not wait, and the others refuse it.
    pods.lose_while_all_are_down(0);
    pods.wait_for(0, "startupProbe");
    pods.scale(3);
    pods.wait_for(2, "readinessProbe");
    assert_eq!((pods.id(0), pods.probe(0, "readinessProbe")), (1, false));
    pods.running.remove(&0);
    fs::remove_dir_all(pods.volume(0)).unwrap();
    pods.start(0);
    pods.replace(0, 1);
    assert_eq!(pods.redis(0, &["get", "colour"]), "blue");
}

#[test]
fn a_volume_that_the_pod_cannot_enter_is_not_called_empty() {
    let Some((pods, limited)) = Pods::new().zip(without_privileges(QUORATE)) else { return };
    let node = pods.volume(0).join("node");
    fs::create_dir_all(&node).unwrap();
    pods.shell(&format!("chmod 600 {}", node.display()));

    let mut pod = Command::new("sh");
    pod.args(["-c", &format!("{limited} quorate-pod serve")]).envs(pods.variables(0));
    let said = String::from_utf8(pod.output().unwrap().stderr).unwrap();
    assert!(said.contains("Permission denied. Keep the volume"), "{said}");
}

#[test]
fn a_pod_without_the_authority_runs_only_if_it_trusts_the_network() {
    let Some(mut pods) = Pods::new() else { return };
    fs::remove_dir_all(pods.folder.path().join("quorate-authority")).unwrap();
    pods.start(0);
    pods.wait_for_log(0, "create the secret quorate-authority");
    assert_eq!(pods.running.remove(&0).unwrap().0.wait().unwrap().code(), Some(2));
    assert!(!pods.volume(0).join("node").exists());

    let nodes = ("QUORATE_TRUST_NODE_NETWORK", "true");
    pods.start_with(0, &[nodes]);
    pods.wait_for_log(0, "set QUORATE_ALLOW_UNENCRYPTED_CLIENTS=true");
    assert_eq!(pods.running.remove(&0).unwrap().0.wait().unwrap().code(), Some(2));

    let clients = ("QUORATE_ALLOW_UNENCRYPTED_CLIENTS", "true");
    (0..3).for_each(|pod| pods.start_with(pod, &[nodes, clients]));
    pods.init();
    pods.shell("kubectl exec quorate-1 -- quorate status");
    let ping = format!("REDISCLI_AUTH='{PASSWORD}' redis-cli -h {} ping", pods.address(1));
    assert_eq!(pods.shell(&ping), "PONG");
}

#[test]
fn a_pod_shows_clients_a_certificate_for_its_service_and_for_itself() {
    let Some(mut pods) = Pods::new() else { return };
    pods.start(0);
    pods.wait_until_it_runs(0);

    let address = pods.address(0);
    for (port, host) in [
        (6379, "hostname quorate"),
        (6379, "hostname quorate.shop.svc.cluster.local"),
        (26379, "hostname quorate-0.quorate-peers"),
        (6379, &format!("ip {address}")),
    ] {
        pods.shell(&format!(
            "openssl s_client -connect {address}:{port} -CAfile {AUTHORITY} -verify_return_error \
             -verify_{host} </dev/null"
        ));
    }
}

#[test]
fn the_objects_fit_together() {
    let objects = objects();
    let (set, container) = (&objects[0]["spec"], container(&objects));
    assert_eq!(set["podManagementPolicy"].as_str(), Some("Parallel"));
    assert_eq!(set["updateStrategy"]["type"].as_str(), Some("OnDelete"));
    let peers = objects.iter().find(|it| it["metadata"]["name"] == set["serviceName"]).unwrap();
    assert_eq!(peers["spec"]["clusterIP"].as_str(), Some("None"));
    assert_eq!(peers["spec"]["publishNotReadyAddresses"].as_bool(), Some(true));
    for object in &objects {
        let spec = &object["spec"];
        let labels = match text(&object["kind"]) {
            "Service" => &spec["selector"],
            "NetworkPolicy" => &spec["podSelector"]["matchLabels"],
            _ => &spec["selector"]["matchLabels"],
        };
        assert_eq!(*labels, set["template"]["metadata"]["labels"]);
        for served in spec["ports"].as_vec().into_iter().flatten() {
            assert_eq!(served["port"].as_i64(), Some(port(container, text(&served["targetPort"]))));
        }
    }
}

/// The pods of the StatefulSet, by their ordinals.
struct Pods {
    running: BTreeMap<usize, Process>,
    objects: Vec<Yaml>,
    folder: TempDir,
    network: String,
    first_address: u32,
}

impl Pods {
    fn new() -> Option<Pods> {
        static NEXT_ADDRESS: AtomicU32 = AtomicU32::new(100);
        if !(has("redis-cli", "redis-tools") && has("curl", "curl") && has_openssl_3()) {
            return None;
        }
        // The programs that the Dockerfile copies into the image.
        let folder = TempDir::new().unwrap();
        for line in read("server/deploy/Dockerfile").lines().filter(|it| it.starts_with("COPY")) {
            let Some((source, name)) = line.split_once(" /usr/local/bin/") else { continue };
            let source = match source.rsplit(' ').next().unwrap() {
                "/source/target/release/quorate" => QUORATE.into(),
                file => root().join(file),
            };
            symlink(source, folder.path().join(name)).unwrap();
        }
        // No other test has this process id at the same time.
        let process = std::process::id();
        let network = format!("127.{}.{}.", 1 + process / 250 % 250, 1 + process % 250);
        let first_address = NEXT_ADDRESS.fetch_add(10, Ordering::Relaxed);
        let pods =
            Pods { running: BTreeMap::new(), objects: objects(), folder, network, first_address };
        pods.install_getent();
        pods.create_authority();
        Some(pods)
    }

    /// Plays the DNS, in which the headless service has the addresses of all pods.
    fn install_getent(&self) {
        let service = text(&self.objects[0]["spec"]["serviceName"]);
        let addresses: Vec<_> = (0..MOST_PODS).map(|pod| self.address(pod)).collect();
        let script = format!(
            "#!/bin/sh\n[ \"$*\" = 'ahostsv4 {service}.{NAMESPACE}.svc' ] && printf '%s STREAM\\n' {}\n",
            addresses.join(" ")
        );
        fs::write(self.folder.path().join("getent"), script).unwrap();
        self.shell("chmod +x getent");
    }

    /// Runs the page's commands for the secret with the CA, which is a folder here.
    fn create_authority(&self) {
        for Example { command, .. } in page() {
            if command.contains("quorate-certify") {
                self.shell(&command.replace("server/deploy", "."));
            } else if let Some(secret) = command.strip_prefix("kubectl create secret generic ")
                && let Some((name, files)) = secret.split_once(" --from-file ")
            {
                let files = files.replace("--from-file", "");
                self.shell(&format!("mkdir {name} && cp {files} {name}"));
            }
        }
    }

    /// Does what Kubernetes does after this command.
    fn kubectl(&mut self, Example { command, output }: &Example) {
        let ordinal = |name: &str| name.rsplit('-').next().unwrap().parse::<usize>().unwrap();
        let replicas = self.objects[0]["spec"]["replicas"].as_i64().unwrap() as usize;
        match command.split(' ').skip(1).collect::<Vec<_>>()[..] {
            // `create_authority` has run these two.
            [_] if command.contains("quorate-certify") => {}
            ["create", "secret", "generic", _, "--from-file", ..] => {}
            ["create", "secret", "generic", name, literal, ..] => {
                let secret = &named(&container(&self.objects)["env"], "QUORATE_PASSWORD");
                let secret = &secret["valueFrom"]["secretKeyRef"];
                assert_eq!(text(&secret["name"]), name);
                assert!(literal.starts_with(&format!("--from-literal={}=", text(&secret["key"]))));
            }
            ["apply", "--filename", "server/deploy/kubernetes.yaml"] => self.scale(replicas),
            ["wait", ..] => (0..replicas).for_each(|pod| self.wait_for(pod, "readinessProbe")),
            ["delete", "pvc", claim, "--wait=false"] => {
                let hook = &container(&self.objects)["lifecycle"]["preStop"]["exec"]["command"];
                let hook: Vec<_> = hook.as_vec().unwrap().iter().map(text).collect();
                self.shell(&format!(
                    "kubectl exec {} -- {}",
                    self.name(ordinal(claim)),
                    hook.join(" ")
                ));
                // The volume goes once its pod has ended.
                self.terminate(ordinal(claim));
                fs::remove_dir_all(self.folder.path().join(claim)).unwrap();
            }
            ["delete", "pod", name] => {
                self.start(ordinal(name));
                self.wait_until_it_runs(ordinal(name));
                assert!(!self.probe(ordinal(name), "readinessProbe"));
            }
            ["scale", "statefulset", "quorate", count] => {
                let count = count.strip_prefix("--replicas=").unwrap().parse().unwrap();
                self.scale(count);
                (0..count).for_each(|pod| self.wait_until_it_runs(pod));
            }
            ["exec", ..] => {
                if command.contains("quorate init") {
                    (0..replicas).for_each(|pod| self.wait_until_it_runs(pod));
                }
                if command.contains("quorate restore") {
                    assert_eq!(self.redis(0, &["del", "colour"]), "1");
                }
                let printed = self.shell(command);
                assert!(is_as_shown(output, &printed), "{command} printed {printed}");
            }
            _ => panic!("the test cannot play {command}"),
        }
    }

    fn scale(&mut self, replicas: usize) {
        for pod in 0..replicas {
            if !self.running.contains_key(&pod) {
                self.start(pod);
            }
        }
    }

    /// Founds the cluster of the first three pods, and waits until they are ready.
    fn init(&self) {
        (0..3).for_each(|pod| self.wait_until_it_runs(pod));
        self.shell("kubectl exec quorate-0 -- quorate init");
        (0..3).for_each(|pod| self.wait_for(pod, "readinessProbe"));
    }

    fn start(&mut self, pod: usize) {
        self.start_with(pod, &[]);
    }

    fn start_with(&mut self, pod: usize, settings: &[(&str, &str)]) {
        fs::create_dir_all(self.volume(pod).join("lost+found")).unwrap();
        let (variables, name) = (self.variables(pod), self.name(pod));
        let exports: Vec<_> =
            variables.iter().map(|(name, value)| format!("export {name}='{value}'\n")).collect();
        fs::write(self.folder.path().join(format!("{name}.variables")), exports.concat()).unwrap();
        let words = container(&self.objects)["command"].as_vec().unwrap();
        let mut command = Command::new(self.folder.path().join(text(&words[0])));
        command.args(words[1..].iter().map(text)).env_clear().envs(variables);
        command.envs(settings.iter().copied());
        let log = File::create(self.folder.path().join(format!("{name}.log"))).unwrap();
        self.running.insert(pod, Process(command.stderr(log).spawn().unwrap()));
    }

    fn terminate(&mut self, pod: usize) {
        let mut process = self.running.remove(&pod).unwrap();
        self.shell(&format!("kill -TERM {}", process.0.id()));
        assert!(eventually("the pod ends", || process.0.try_wait().unwrap()).success());
    }

    /// Afterwards, only this pod runs.
    fn lose_while_all_are_down(&mut self, pod: usize) {
        self.running.clear();
        fs::remove_dir_all(self.volume(pod)).unwrap();
        self.start(pod);
    }

    fn replace(&self, pod: usize, old: u64) {
        self.wait_for(2, "readinessProbe");
        assert!(self.id(pod) > 3, "the pod has a founder's id");
        let new = format!("$(kubectl exec {} -- quorate-pod member)", self.name(pod));
        self.shell(&format!("kubectl exec quorate-2 -- quorate members replace {old} {new}"));
        self.wait_for(pod, "readinessProbe");
    }

    /// The variables of the image and of the container, with this machine's addresses and folders.
    fn variables(&self, pod: usize) -> BTreeMap<String, String> {
        let (set, container) = (&self.objects[0]["spec"], container(&self.objects));
        let image = read("server/deploy/Dockerfile");
        let defaults = image.lines().filter_map(|line| line.strip_prefix("ENV ")?.split_once('='));
        let mut all: BTreeMap<String, String> =
            defaults.map(|(name, value)| (name.into(), value.into())).collect();
        for variable in container["env"].as_vec().unwrap() {
            let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
                Some("metadata.name") => self.name(pod),
                Some("metadata.namespace") => NAMESPACE.to_owned(),
                _ if !variable["valueFrom"]["secretKeyRef"].is_badvalue() => PASSWORD.to_owned(),
                _ => all.iter().fold(text(&variable["value"]).to_owned(), |value, (name, it)| {
                    value.replace(&format!("$({name})"), it)
                }),
            };
            all.insert(text(&variable["name"]).to_owned(), value);
        }
        let claim = text(&set["volumeClaimTemplates"][0]["metadata"]["name"]);
        let mount = text(&named(&container["volumeMounts"], claim)["mountPath"]);
        assert_eq!(all["QUORATE_DATA"], mount, "the data is not on the volume");
        for value in all.values_mut() {
            *value = value.replace("127.0.0.1", "0.0.0.0").replace("0.0.0.0", &self.address(pod));
            for other in 0..MOST_PODS {
                let host =
                    format!("{}.{}.{NAMESPACE}.svc", self.name(other), text(&set["serviceName"]));
                *value = value.replace(&host, &self.address(other));
            }
        }
        for host in all["POD_FOUNDERS"].split(' ').chain([&*all["POD_HOST"]]) {
            assert!(host.starts_with(&self.network), "no pod has the name {host}");
        }
        all.insert("QUORATE_DATA".into(), self.volume(pod).display().to_string());
        for name in ["POD_AUTHORITY", "QUORATE_CONFIG"] {
            all.insert(name.into(), self.mounted(pod, &all[name]));
        }
        all.insert("PATH".into(), format!("{}:/usr/bin:/bin", self.folder.path().display()));
        all
    }

    /// The place here of a path in the container. It lies in a secret, or in a folder of the pod's own.
    fn mounted(&self, pod: usize, path: &str) -> String {
        let mut mounts = container(&self.objects)["volumeMounts"].as_vec().unwrap().iter();
        let mount = mounts.find(|it| path.starts_with(text(&it["mountPath"]))).unwrap();
        let volumes = &self.objects[0]["spec"]["template"]["spec"]["volumes"];
        let secret = named(volumes, text(&mount["name"]))["secret"]["secretName"].as_str();

        let folder = self.folder.path().join(secret.unwrap_or(&self.name(pod)));
        fs::create_dir_all(&folder).unwrap();
        path.replacen(text(&mount["mountPath"]), &folder.display().to_string(), 1)
    }

    fn probe(&self, pod: usize, probe: &str) -> bool {
        let container = container(&self.objects);
        let get = &container[probe]["httpGet"];
        let (port, path) = (port(container, text(&get["port"])), text(&get["path"]));
        let mut curl = Command::new("curl");
        curl.args(["--fail", "--noproxy", "*", "--max-time"]);
        curl.arg(container[probe]["timeoutSeconds"].as_i64().unwrap_or(1).to_string());
        curl.arg(format!("http://{}:{port}{path}", self.address(pod)));
        curl.output().unwrap().status.success()
    }

    fn wait_for(&self, pod: usize, probe: &str) {
        eventually(&format!("the {probe} of pod {pod}"), || self.probe(pod, probe).then_some(()));
    }

    fn wait_until_it_runs(&self, pod: usize) {
        self.wait_for_log(pod, "the node runs");
        self.wait_for(pod, "livenessProbe");
    }

    fn wait_for_log(&self, pod: usize, words: &str) {
        let log = self.folder.path().join(format!("{}.log", self.name(pod)));
        eventually(words, || fs::read_to_string(&log).unwrap().contains(words).then_some(()));
    }

    fn id(&self, pod: usize) -> u64 {
        self.wait_until_it_runs(pod);
        let member = self.shell(&format!("kubectl exec {} -- quorate-pod member", self.name(pod)));
        member.split_once('=').unwrap().0.parse().unwrap()
    }

    fn redis(&self, pod: usize, words: &[&str]) -> String {
        let (host, port) = (self.address(pod), port(container(&self.objects), "redis"));
        let client = format!(
            "REDISCLI_AUTH='{PASSWORD}' redis-cli --tls --cacert {AUTHORITY} -h {host} -p {port}"
        );
        eventually("the node has a leader", || {
            let reply = self.shell(&format!("{client} {}", words.join(" ")));
            (!reply.starts_with("TRYAGAIN") && !reply.starts_with("UNKNOWN")).then_some(reply)
        })
    }

    fn shell(&self, command: &str) -> String {
        let mut bash = Command::new("bash");
        bash.args(["-c", &format!("{KUBECTL_EXEC}\n{command}")]).current_dir(self.folder.path());
        let output = bash.output().unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    fn name(&self, pod: usize) -> String {
        format!("{}-{pod}", text(&self.objects[0]["metadata"]["name"]))
    }

    fn address(&self, pod: usize) -> String {
        format!("{}{}", self.network, self.first_address as usize + pod)
    }

    fn volume(&self, pod: usize) -> PathBuf {
        let claim = text(&self.objects[0]["spec"]["volumeClaimTemplates"][0]["metadata"]["name"]);
        self.folder.path().join(format!("{claim}-{}", self.name(pod)))
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap()
}

fn page() -> Vec<Example> {
    let page = quorate_test_support::manual::root().join("docs/operate/kubernetes.md");
    examples(&fs::read_to_string(page).unwrap())
}

/// The StatefulSet comes first.
fn objects() -> Vec<Yaml> {
    YamlLoader::load_from_str(&read("server/deploy/kubernetes.yaml")).unwrap()
}

fn container(objects: &[Yaml]) -> &Yaml {
    &objects[0]["spec"]["template"]["spec"]["containers"][0]
}

fn port(container: &Yaml, name: &str) -> i64 {
    named(&container["ports"], name)["containerPort"].as_i64().unwrap()
}

fn named<'a>(list: &'a Yaml, name: &str) -> &'a Yaml {
    let found = list.as_vec().unwrap().iter().find(|item| text(&item["name"]) == name);
    found.unwrap_or_else(|| panic!("nothing is named {name}"))
}

fn text(value: &Yaml) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value:?} is no text"))
}
