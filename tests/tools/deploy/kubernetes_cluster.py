"""Starts a Kubernetes cluster with one node: the control plane, a kubelet, containerd, kube-proxy and CoreDNS."""

import hashlib
import io
import json
import os
import secrets
import shlex
import shutil
import tarfile
import time
from collections.abc import Callable, Generator, Mapping
from contextlib import contextmanager
from pathlib import Path

from chronik.testing import wait_for
from tests.support.certificates import CertificateAuthority
from tests.tools.deploy.packages import install_conda, install_debian
from tests.tools.deploy.sandbox import Sandbox, sandbox

DEBIAN_PACKAGES = ("containerd", "runc", "containernetworking-plugins", "catatonit", "nftables", "openssl")
CONDA_PACKAGES = ("kubernetes-server", "kubernetes-client", "kubernetes-helm", "etcd", "coredns")
PAUSE_IMAGE = "registry.example/pause:1"
NODE_NAME, NODE_ADDRESS = "node", "10.244.0.1"
BRIDGE, POD_NETWORK, SERVICE_NETWORK = "pods", "10.244.0.0/16", "10.96.0.0/24"
WAIT_SECONDS = 180
POLL_SECONDS = 1

PREPARE_SANDBOX = f"""
mkdir --parents var/log
mount --bind var/lib /var/lib
mount --bind var/log /var/log
mount --bind resolv.conf /etc/resolv.conf

# These kernel settings have no namespace. The kubelet insists on its own values for some, so it gets private copies.
for folder in fs kernel vm; do
  mount --bind --read-only /proc/sys/$folder /proc/sys/$folder
done
for setting in vm/{{overcommit_memory,panic_on_oom}} kernel/{{panic,panic_on_oops,keys/root_max{{keys,bytes}}}}; do
  install -D --mode=644 /proc/sys/$setting /run/settings/$setting
  mount --bind /run/settings/$setting /proc/sys/$setting
done
mount --options remount,bind,ro /sys
mount --make-rshared /

hostname {NODE_NAME}
ip link add {BRIDGE} address 02:00:00:00:00:01 up type bridge
ip address add {NODE_ADDRESS}/16 dev {BRIDGE}
ip route add {SERVICE_NETWORK} dev {BRIDGE}
"""
CONTAINERD = f"""
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE_IMAGE}"
# Containers must not rank below the host's processes for the OOM killer, and must not load a profile into the kernel.
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "/var/lib/networks" }}
"""
NETWORK = {
    "cniVersion": "1.0.0",
    "name": "pods",
    "plugins": [
        {
            "type": "bridge",
            "bridge": BRIDGE,
            "isDefaultGateway": True,
            "ipam": {"type": "host-local", "subnet": POD_NETWORK},
        }
    ],
}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {"x509": {"clientCAFile": "/var/lib/ca/ca.pem"}},
    "clusterDNS": [NODE_ADDRESS],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
    "volumePluginDir": "/var/lib/volume-plugins",
    "makeIPTablesUtilChains": False,
    "oomScoreAdj": 0,
    "failSwapOn": False,
    "failCgroupV1": False,
    # A full disk of the host must not evict pods or delete images, which cannot be pulled again.
    "evictionHard": {"memory.available": "100Mi"},
    "imageGCHighThresholdPercent": 100,
    # A changed Secret reaches the pods within this time.
    "syncFrequency": "10s",
}
COREFILE = """
cluster.local {
    kubernetes {
        kubeconfig kubeconfig admin
    }
}
. {
    template ANY ANY {
        rcode NXDOMAIN
    }
}
"""
API_SERVER = (
    f"kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={NODE_ADDRESS}"
    f" --service-cluster-ip-range={SERVICE_NETWORK} --token-auth-file=tokens.csv --authorization-mode=RBAC"
    " --tls-cert-file=/var/lib/ca/api.pem --tls-private-key-file=/var/lib/ca/api.key"
    " --kubelet-client-certificate=/var/lib/ca/api.pem --kubelet-client-key=/var/lib/ca/api.key"
    " --kubelet-preferred-address-types=InternalIP --service-account-issuer=https://kubernetes.default.svc"
    " --service-account-key-file=/var/lib/ca/api.pem --service-account-signing-key-file=/var/lib/ca/api.key"
)
API_CLIENTS = (
    "kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
    " --flex-volume-plugin-dir=/var/lib/volume-plugins",
    "kube-scheduler --kubeconfig=kubeconfig --leader-elect=false --secure-port=0",
    f"kubelet --kubeconfig=kubeconfig --config=kubelet.json --node-ip={NODE_ADDRESS}",
    # A value of 0 leaves the kernel's connection tracking as it is.
    "kube-proxy --kubeconfig=kubeconfig --proxy-mode=nftables --oom-score-adj=0 --conntrack-max-per-core=0",
    "coredns -conf Corefile",
)


@contextmanager
def kubernetes(folder: Path) -> Generator[Sandbox]:
    """Yields a sandbox in which `kubectl` and `helm` manage a running cluster. The logs are in `folder`."""
    install_debian(*DEBIAN_PACKAGES)
    programs = install_conda(*CONDA_PACKAGES)
    _write_configuration(folder)
    with sandbox() as node:
        node.environment["PATH"] = f"{programs}:{node.environment['PATH']}"
        node.environment |= {"HOME": str(folder), "KUBECONFIG": str(folder / "kubeconfig")}
        node.run(PREPARE_SANDBOX, folder)
        _start(node, folder, "containerd --config=containerd.toml", "etcd --data-dir=/run/etcd", API_SERVER)
        wait_for_success(node, "ctr version")
        import_image(node, _write_pause_image(folder))
        wait_for_success(node, "kubectl get --raw=/readyz")
        _start(node, folder, *API_CLIENTS)
        wait_for_success(node, f"kubectl wait node/{NODE_NAME} --for=condition=Ready")
        wait_for_success(node, "getent hosts kubernetes.default")
        yield node


def import_image(node: Sandbox, archive: Path) -> None:
    """Makes the image in an archive available to pods. The node cannot pull images."""
    node.run(f"ctr --namespace=k8s.io images import {shlex.quote(str(archive))}")


def poll(predicate: Callable[[], object], message: str) -> None:
    """Like `wait_for`, with pauses that are long compared with the CPU time of a `kubectl` command."""
    wait_for(lambda: predicate() or time.sleep(POLL_SECONDS), WAIT_SECONDS, message)


def wait_for_success(node: Sandbox, command: str) -> None:
    poll(lambda: node.run(f"if {command} &> /dev/null; then echo succeeded; fi"), f"`{command}` to succeed")


def _start(node: Sandbox, folder: Path, *commands: str) -> None:
    for command in commands:
        node.run(f"{command} &> {command.split()[0]}.log &", folder)


def _write_configuration(folder: Path) -> None:
    """All components share the identity of an administrator."""
    (folder / "var/lib/networks").mkdir(parents=True)
    authority = CertificateAuthority(folder / "var/lib/ca")
    authority.issue("api", f"IP:{NODE_ADDRESS}", subject="/O=system:masters/CN=api")
    token = secrets.token_hex()
    server = {"server": f"https://{NODE_ADDRESS}:6443", "certificate-authority": str(authority.certificate)}
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": server}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "admin", "context": {"cluster": "test", "user": "admin"}}],
        "current-context": "admin",
    }
    files = {
        "tokens.csv": f"{token},admin,admin,system:masters\n",
        "kubeconfig": json.dumps(kubeconfig),
        "containerd.toml": CONTAINERD,
        "var/lib/networks/pods.conflist": json.dumps(NETWORK),
        "kubelet.json": json.dumps(KUBELET),
        "Corefile": COREFILE,
        "resolv.conf": f"nameserver {NODE_ADDRESS}\nsearch svc.cluster.local\noptions ndots:2\n",
    }
    for name, text in files.items():
        (folder / name).touch(mode=0o600)
        (folder / name).write_text(text)


def _write_pause_image(folder: Path) -> Path:
    """Writes the image that holds a pod's namespaces, in the format of `docker save`. catatonit is a static binary."""
    layer = _tar({"catatonit": Path(shutil.which("catatonit") or "catatonit").read_bytes()})
    config = {
        "os": "linux",
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine],
        "config": {"Entrypoint": ["/catatonit", "-P"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
    }
    manifest = [{"Config": "config.json", "Layers": ["layer.tar"], "RepoTags": [PAUSE_IMAGE]}]
    files = {"config.json": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
    archive = folder / "pause.tar"
    archive.write_bytes(_tar(files | {"layer.tar": layer}))
    return archive


def _tar(files: Mapping[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(data), 0o755
            archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()
