"""Builds packaging/Dockerfile from the binary in target/server, without a registry."""

import shlex
from pathlib import Path

from tests.support.paths import ROOT
from tests.tools.deploy.packages import WORK, install_debian
from tests.tools.deploy.podman import podman
from tests.tools.deploy.sandbox import Sandbox

IMAGE = "localhost/chronik:latest"
"""The name of the image in the archive."""

BUILD_ARGUMENTS = {"BINARY": "prebuilt", "CERTIFICATES": "localhost/certificates"}
BUILD_OPTIONS = "--pull-never " + " ".join(f"--build-arg {name}={value}" for name, value in BUILD_ARGUMENTS.items())
CERTIFICATE_FILES = ["etc/ssl/certs/ca-certificates.crt", "usr/share/doc/ca-certificates/copyright"]


def import_certificates(host: Sandbox) -> None:
    """Creates the image in `BUILD_ARGUMENTS` from this machine's CA certificates."""
    assert (ROOT / "target/server/chronik-server").exists(), "target/server/chronik-server is missing; run make server"
    install_debian("ca-certificates")
    files = shlex.join(CERTIFICATE_FILES)
    host.run(f"tar --create --directory / {files} | podman import - {BUILD_ARGUMENTS['CERTIFICATES']}")


def build_image_archive() -> Path:
    """Returns an archive of `IMAGE` in the format of `docker save`, which `ctr images import` reads."""
    archive = WORK / "chronik-image.tar"
    with podman() as host:
        import_certificates(host)
        host.run(f"podman build {BUILD_OPTIONS} --file packaging/Dockerfile --tag {IMAGE} .")
        archive.unlink(missing_ok=True)
        host.run(f"podman save --output {shlex.quote(str(archive))} {IMAGE}")
    return archive
