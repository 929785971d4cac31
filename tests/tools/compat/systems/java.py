"""Installs the systems' jars from Maven Central, at the versions in their POM files."""

import re
import shutil
import subprocess
from pathlib import Path
from xml.etree import ElementTree

from tests.clients.builds import BUILD_DIR, HERE, Recipe

from .pipeline import CheckError

JAVA_VERSION_MIN = 17
TOOLS = ("java", "javac", "mvn")
HEAP = "768m"
# These make a short run cheap.
JVM_OPTIONS = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
JAVA = ("java", f"-Xmx{HEAP}", *JVM_OPTIONS, "-Dorg.slf4j.simpleLogger.showDateTime=true")


def pinned_version(pom: str, artifact: str) -> str:
    """Returns the version of a dependency. `pom` is relative to `tests/clients`."""
    path = f"{{*}}dependencies/{{*}}dependency[{{*}}artifactId='{artifact}']/{{*}}version"
    version = ElementTree.parse(HERE / pom).findtext(path)
    assert version, f"{pom} does not pin {artifact}"
    return version


def download(folder: str, *options: str) -> list[tuple[str, ...]]:
    """Returns the build steps that replace the contents of `folder` with the dependencies in a POM file."""
    maven = ("mvn", "--quiet", "--batch-mode", "dependency:copy-dependencies", "-DincludeScope=runtime")
    return [("rm", "-rf", folder), (*maven, f"-DoutputDirectory={folder}", *options)]


def build(program: str, *steps: tuple[str, ...]) -> Path:
    """Builds `tests/clients/<program>` unless it is up to date, and returns the folder of the build."""
    remedy = f"install Maven and a JDK of version {JAVA_VERSION_MIN} or newer"
    for tool in TOOLS:
        if shutil.which(tool) is None:
            raise CheckError(f"`{tool}` is not on PATH; {remedy}")
    banner = subprocess.run(["java", "-version"], capture_output=True, text=True, check=False).stderr
    version = re.search(r'version "(\d+)', banner)
    if version is None or int(version[1]) < JAVA_VERSION_MIN:
        raise CheckError(f"`java -version` prints {banner.strip()!r}; {remedy}")
    Recipe(command=(), language=program, steps=steps).build()
    return BUILD_DIR / program
