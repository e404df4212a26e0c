"""Runs the real API server and controllers of Kubernetes, and plays the kubelet and the DNS.

Each pod is a process with a new address in the test's own network, and with an /etc/hosts of its own.
"""

import base64
import contextlib
import http.client
import json
import os
import shlex
import shutil
import ssl
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

PODS = "/api/v1/namespaces/default/pods"
TOKEN = "test"
PASSWORD = "word"


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 240
    while not condition():
        assert time.monotonic() < deadline, f"never: {what}"
        time.sleep(0.3)


def run(command: str) -> str:
    return subprocess.check_output(command, shell=True, text=True)


def api(method: str, path: str, body: object = None) -> Any:
    """The answer of the API server, or None after an error."""
    context = ssl.create_default_context(cafile="api.pem")
    kind = "merge-patch+json" if method == "PATCH" else "json"
    headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": f"application/{kind}"}
    connection = http.client.HTTPSConnection("127.0.0.1", 6443, context=context)
    with contextlib.suppress(OSError), contextlib.closing(connection):
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        answer = connection.getresponse()
        return json.load(answer) if answer.status < 300 else None
    return None


def passes(address: str, path: str) -> bool:
    connection = http.client.HTTPConnection(address, 9379, timeout=5)
    with contextlib.suppress(OSError), contextlib.closing(connection):
        connection.request("GET", path)
        return connection.getresponse().status == 200
    return False


def spawn(log: str, words: list[str], env: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
    with open(f"{log}.log", "ab") as file:
        return subprocess.Popen(words, stdout=file, stderr=file, env=env)


def start_control_plane() -> None:
    """Its files go to the working directory, and its processes end with the test's namespace."""
    here = Path.cwd()
    run(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext subjectAltName=IP:127.0.0.1"
        " -keyout api.key -out api.pem 2>&1"
    )
    Path("tokens").write_text(f"{TOKEN},admin,1,system:masters\n")
    cluster = {"server": "https://127.0.0.1:6443", "certificate-authority": "api.pem"}
    config = {
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": TOKEN}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    Path("kubeconfig").write_text(json.dumps(config))
    # Only a real kubelet can execute a command in a pod. That needs a running container, and a working kubelet.
    Path("kubectl").write_text(
        '#!/bin/sh\nif [ "$3" = exec ]; then\n'
        '[ -e "$4.runs" ] && [ ! -e "$4.unreachable" ] && . "./$4.variables" && shift 5 && exec "$@"\n'
        "exit 1\nfi\n"
        # An eviction waits while the file `hold` exists. The file `held` exists until that eviction has its answer.
        'while [ "$3" = create ] && [ -e hold ]; do touch held; trap "rm held" EXIT; sleep 0.1; done\n'
        f'{shutil.which("kubectl")} --kubeconfig {here}/kubeconfig "$@"\n'
    )
    Path("kubectl").chmod(0o755)
    os.environ.update(HOME=str(here), PATH=f"{here}:{os.environ['PATH']}")
    etcd = "http://127.0.0.1:2379"
    spawn("etcd", ["etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}"])
    server = (
        f"kube-apiserver --etcd-servers={etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1"
        " --endpoint-reconciler-type=none --tls-cert-file=api.pem --tls-private-key-file=api.key"
        " --token-auth-file=tokens --service-account-issuer=test --service-account-key-file=api.key"
        " --service-account-signing-key-file=api.key --service-cluster-ip-range=10.0.0.0/24"
    )
    spawn("api", server.split())
    until("the API server runs", lambda: api("GET", "/api/v1/namespaces/default"))
    controllers = (
        "kube-controller-manager --kubeconfig=kubeconfig --secure-port=0 --leader-elect=false"
        " --controllers=statefulset,disruption,serviceaccount"
    )
    spawn("controllers", controllers.split())


def mount_volumes(pod: Any) -> dict[str, str]:
    """Makes a new folder for each secret and each empty volume. Returns them by their paths in the container."""
    paths = {mount["name"]: mount["mountPath"] for mount in pod["spec"]["containers"][0]["volumeMounts"]}
    folders = {}
    for volume in pod["spec"]["volumes"]:
        if "secret" not in volume and "medium" not in volume.get("emptyDir", {}):
            continue
        folder = Path.cwd() / "volumes" / pod["metadata"]["uid"] / volume["name"]
        folder.mkdir(parents=True)
        folders[paths[volume["name"]]] = str(folder)
        if source := volume.get("secret"):
            secret = api("GET", f"/api/v1/namespaces/default/secrets/{source['secretName']}")
            assert secret or source["optional"]
            for name, content in secret["data"].items() if secret else []:
                (folder / name).write_bytes(base64.b64decode(content))
    return folders


@dataclass
class Pod:
    uid: str
    address: str
    host: str
    process: subprocess.Popen[bytes] | None
    failures: int = 0
    is_ready: bool = False


class Kubelet:
    def __init__(self) -> None:
        self.pods: dict[str, Pod] = {}
        self.deleted: list[str] = []
        # Pods whose next container does not start, and pods that see no change of the DNS.
        self.broken: set[str] = set()
        self.stale: set[str] = set()
        # Pods whose probe fails, whatever their node does.
        self.unready: set[str] = set()

    def crash(self, name: str) -> None:
        """The pod's container ends, and each restart fails."""
        pod = self.pods[name]
        assert pod.process
        pod.process.kill()
        pod.process.wait()
        pod.process = None
        self.report(name, is_ready=False)

    def step(self) -> None:
        for wanted in api("GET", PODS)["items"]:
            name = wanted["metadata"]["name"]
            if name not in self.pods:
                self.start(name, wanted)
            elif "deletionTimestamp" in wanted["metadata"]:
                self.terminate(name)
            else:
                self.probe(name, wanted["spec"]["containers"][0]["readinessProbe"])
        hosts = "".join(f"{pod.address} {pod.host}\n" for pod in self.pods.values())
        for name in self.pods.keys() - self.stale:
            if Path(f"{name}.hosts").read_text() != hosts:
                Path(f"{name}.hosts").write_text(hosts)

    def start(self, name: str, wanted: Any) -> None:
        binding = {"metadata": {"name": name}, "target": {"name": f"machine-of-{name}"}}
        assert api("POST", f"{PODS}/{name}/binding", binding)
        number = 2 + len(self.pods) + len(self.deleted)
        address = f"192.0.2.{number}"
        container = wanted["spec"]["containers"][0]
        # The folder `images/TAG`, if there is one, has the programs of that image.
        path = f"{Path.cwd()}/images/{container['image'].rpartition(':')[2]}:{os.environ['PATH']}"
        env = {"PATH": path, "QUORATE_DATA": f"{Path.cwd()}/data-{name}"}
        folders = mount_volumes(wanted)
        for variable in container["env"]:
            value = variable.get("value", PASSWORD)
            if field := variable.get("valueFrom", {}).get("fieldRef"):
                value = wanted["metadata"][field["fieldPath"].removeprefix("metadata.")]
            for known, text in env.items():
                value = value.replace(f"$({known})", text)
            for inside, outside in folders.items():
                if value.startswith(inside):
                    value = outside + value.removeprefix(inside)
            env[variable["name"]] = value.replace("127.0.0.1", f"127.0.1.{number}").replace("0.0.0.0", address)
        exports = (f"export {key}={shlex.quote(value)}\n" for key, value in env.items())
        Path(f"{name}.variables").write_text("".join(exports))
        Path(f"{name}.hosts").touch()
        mount = f'mount --bind {name}.hosts /etc/hosts && exec "$@"'
        words = ["unshare", "--mount", "sh", "-c", mount, "sh", *container["command"]]
        process = None if name in self.broken else spawn(name, words, env)
        self.pods[name] = Pod(wanted["metadata"]["uid"], address, env["POD_HOST"], process)
        self.report(name, is_ready=False)

    def terminate(self, name: str) -> None:
        pod = self.pods.pop(name)
        if pod.process:
            pod.process.terminate()
            assert pod.process.wait() == 0, name
        self.deleted.append(name)
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": pod.uid}}
        assert api("DELETE", f"{PODS}/{name}", options), f"{name} was replaced before it started"

    def probe(self, name: str, probe: Any) -> None:
        pod = self.pods[name]
        has_passed = name not in self.unready and passes(pod.address, probe["httpGet"]["path"])
        pod.failures = 0 if has_passed else pod.failures + 1
        is_ready = pod.failures < (probe["failureThreshold"] if pod.is_ready else 1)
        if is_ready != pod.is_ready:
            self.report(name, is_ready)

    def report(self, name: str, is_ready: bool) -> None:
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
        runs = self.pods[name].process is not None
        state = {"running": {"startedAt": now}} if runs else {"waiting": {"reason": "CrashLoopBackOff"}}
        container = {"name": "quorate", "state": state}
        status = {"phase": "Running", "conditions": [ready], "containerStatuses": [container]}
        assert api("PATCH", f"{PODS}/{name}/status", {"status": status})
        if runs:
            Path(f"{name}.runs").touch()
        else:
            Path(f"{name}.runs").unlink(missing_ok=True)
        self.pods[name].is_ready = is_ready

    def until(self, what: str, condition: Callable[[], object]) -> None:
        def after_step() -> object:
            self.step()
            return condition()

        until(what, after_step)
