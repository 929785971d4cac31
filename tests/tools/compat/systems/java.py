"""Installs the systems' jars from Maven Central, at the versions in their POM files."""

from pathlib import Path
from xml.etree import ElementTree

from tests.clients.builds import BUILD_DIR, HERE, Recipe
from tests.support import jdk

from .pipeline import CheckError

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
    return [("rm", "-rf", folder), (*jdk.copy_dependencies(folder), "-DincludeScope=runtime", *options)]


def build(program: str, *steps: tuple[str, ...]) -> Path:
    """Builds `tests/clients/<program>` unless it is up to date, and returns the folder of the build."""
    if tool := jdk.missing_tool():
        raise CheckError(f"{tool} is not installed")
    Recipe(command=(), language=program, steps=steps).build()
    return BUILD_DIR / program
