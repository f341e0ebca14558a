"""A Kubernetes with one node, in a container without a network.

Its programs come from Debian and conda-forge, and are unpacked into a temporary
directory. The machine needs Docker, apt-get and micromamba.
"""

import contextlib
import hashlib
import io
import json
import os
import platform
import shutil
import subprocess
import tarfile
import tempfile
import uuid
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lifeboat_tests.paths import ROOT

HERE = Path(__file__).resolve().parent
DEBIAN = (
    "base-files bash dash coreutils findutils sed grep mount util-linux iproute2 openssl "
    "libgcc-s1 containerd runc containernetworking-plugins busybox-static age"
)
CONDA = """
    kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3
    etcd=3.4.16 coredns=1.8.4 minio-server=2025.01.20.14.49.07
"""
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]


def call(*command: str | Path, **options: Any) -> str:
    return str(subprocess.check_output(command, timeout=600, text=True, **options))


def install_debian(work: Path) -> Path:
    """Returns a root directory with the packages and all that they depend on."""
    root, apt = work / "root", work / "apt"
    for name in ("lists/partial", "archives/partial"):
        (apt / name).mkdir(parents=True)
    (apt / "status").touch()
    settings = [
        f"-oDir::State={apt}",
        f"-oDir::State::status={apt}/status",
        f"-oDir::Cache={apt}",
        "-oAPT::Sandbox::User=root",
        "-oAPT::Install-Recommends=false",
    ]
    call("apt-get", "-qq", *settings, "update")
    call("apt-get", "-qq", *settings, "install", "--download-only", *DEBIAN.split())
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    unpack = 'dpkg-deb --fsys-tarfile "$0" | tar -x --keep-directory-symlink -C "$1"'
    for package in (apt / "archives").glob("*.deb"):
        call("bash", "-o", "pipefail", "-c", unpack, package, root)
    (root / "etc/passwd").write_text("root:x:0:0::/root:/bin/bash\n")
    (root / "etc/machine-id").write_text(uuid.uuid4().hex)
    return root


def install_conda(work: Path, helm: str) -> Path:
    prefix, environment = work / "conda", {"MAMBA_ROOT_PREFIX": str(work / "mamba")}
    command = ["micromamba", "create", "--yes", "--quiet", "--channel", "conda-forge"]
    packages = [*CONDA.split(), f"kubernetes-helm={helm}"]
    environment = os.environ | environment | {"HOME": str(work)}
    call(*command, "--prefix", prefix, *packages, env=environment)
    return prefix


def write_image(
    target: Path, name: str, files: Mapping[str, Path | str], command: Sequence[str]
) -> None:
    """Writes an image with one layer. A text in `files` is the target of a link."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as archive:
        for path, source in files.items():
            if isinstance(source, Path):
                archive.add(source, path)
            else:
                link = tarfile.TarInfo(path)
                link.type, link.linkname = tarfile.SYMTYPE, source
                archive.addfile(link)
    digest = hashlib.sha256(layer.getbuffer()).hexdigest()
    config = {
        "architecture": ARCHITECTURE,
        "os": "linux",
        "config": {"Entrypoint": command, "Env": ["PATH=/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    members = {
        "layer.tar": layer.getvalue(),
        "config.json": json.dumps(config).encode(),
        "manifest.json": json.dumps(manifest).encode(),
    }
    with tarfile.open(target / f"{digest}.tar", "w") as archive:
        for path, content in members.items():
            member = tarfile.TarInfo(path)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))


def write_images(target: Path, root: Path, lifeboat: Path, server: Path) -> None:
    target.mkdir(parents=True)
    tools = ["sh", "sleep", "tar", "kill", "cat", "ls", "rm", "mkdir", "seq"]
    shell: dict[str, Path | str] = {"bin/busybox": root / "bin/busybox"}
    shell |= {f"bin/{name}": "busybox" for name in tools}
    write_image(target, "lifeboat.test/pause:1", shell, ["sleep", "100000"])
    nats = shell | {"bin/nats-server": server}
    write_image(target, "lifeboat.test/nats:1", nats, ["nats-server"])
    libraries = [word for word in call("ldd", lifeboat).split() if word[0] == "/"]
    matrix = nats | {path[1:]: Path(path) for path in libraries}
    matrix["bin/lifeboat"] = lifeboat
    write_image(target, "lifeboat.test/lifeboat:1", matrix, ["lifeboat"])


@dataclass
class Cluster:
    container: str
    #: The directory that the node has at the same path.
    shared: Path

    def command(self, script: str, directory: Path | None = None) -> list[str]:
        start = ["docker", "exec", "-i", "-w", str(directory or self.shared)]
        return [*start, self.container, "bash", "-c", script]

    def run(
        self, script: str, directory: Path | None = None, limit: int = 600
    ) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.command(script, directory),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            timeout=limit,
            check=False,
        )

    def output(self, script: str, directory: Path | None = None) -> str:
        result = self.run(script, directory)
        assert result.returncode == 0, f"{script}: {result.stdout}{result.stderr}"
        return result.stdout


@contextlib.contextmanager
def start(lifeboat: Path, server: Path, helm: str) -> Iterator[Cluster]:
    name = f"lifeboat-kubernetes-{uuid.uuid4().hex[:12]}"
    with contextlib.ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix=name)))
        root, conda = install_debian(work), install_conda(work, helm)
        state, shared = work / "state", work / "shared"
        (shared / "bin").mkdir(parents=True)
        call("strip", "-o", shared / "bin/lifeboat", lifeboat)
        shutil.copy(HERE / "node.sh", shared / "bin")
        shutil.copy(server, shared / "bin/nats-server")
        write_images(state / "images", root, shared / "bin/lifeboat", server)
        (state / "volumes").mkdir()
        role = ROOT / "examples/kubernetes-drill-role.yaml"
        shutil.copy(role, state / "drill-role.yaml")
        call("tar", "-c", "--exclude=./usr", "-f", work / "root.tar", "-C", root, ".")
        call("docker", "import", work / "root.tar", name)
        stack.callback(call, "docker", "rmi", "--force", name)
        options = [
            *f"--name {name} --hostname node --network none --cgroupns private".split(),
            *(f"--cap-add={one}" for one in ("SYS_ADMIN", "NET_ADMIN", "SYS_PTRACE")),
            *(f"--security-opt={one}=unconfined" for one in ("seccomp", "apparmor")),
            "--tmpfs=/run:exec",
            f"--volume={root}/usr:/usr:ro",
            f"--volume={conda}:/opt/conda:ro",
            f"--volume={state}:/state",
            f"--volume={state}/volumes:/tmp/hostpath_pv",
            f"--volume={shared}:{shared}",
            f"--env=PATH={shared}/bin:/opt/conda/bin:/usr/sbin:/usr/bin",
            "--env=KUBECONFIG=/state/kubeconfig",
        ]
        # The node ends with its input, so also if this program is killed.
        command = ["docker", "run", "--rm", "--interactive", *options, name, "node.sh"]
        pipe = subprocess.PIPE
        node = stack.enter_context(subprocess.Popen(command, stdin=pipe, stdout=pipe))
        if not node.stdout or node.stdout.readline() != b"ready\n":
            logs = [(log, log.read_text()[-1500:]) for log in state.glob("log/*")]
            text = "".join(f"\n== {log.name}\n{tail}" for log, tail in logs)
            raise RuntimeError(f"Kubernetes did not start{text}")
        yield Cluster(name, shared)
        assert node.stdin
        node.stdin.close()
        node.wait(120)
