"""The versions of Java and Maven that the tests require, and the commands that all Java builds share."""

import functools
import re
import shutil
import subprocess

JAVA_VERSION, MAVEN_VERSION = "25", "3.10"
JAVAC = ("javac", "--release", JAVA_VERSION)
# The plugin's full name pins its version for every POM file.
DEPENDENCY_PLUGIN = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0"
MAVEN = ("mvn", "--quiet", "--batch-mode")
TIMEOUT_SECONDS = 120.0


def copy_dependencies(folder: str) -> tuple[str, ...]:
    """Returns the command that copies the dependencies of the current directory's POM file into `folder`."""
    return (*MAVEN, f"{DEPENDENCY_PLUGIN}:copy-dependencies", f"-DoutputDirectory={folder}")


def missing_tool() -> str | None:
    """Returns the first tool that is not installed or is too old, with its required version, or None."""
    for program, name, minimum in (
        ("java", "JDK", JAVA_VERSION),
        ("javac", "JDK", JAVA_VERSION),
        ("mvn", "Maven", MAVEN_VERSION),
    ):
        path = shutil.which(program)
        if path is None or _installed_version(path) < _parse_version(minimum):
            return f"{name} {minimum} or newer"
    return None


@functools.cache
def _installed_version(path: str) -> tuple[int, ...]:
    result = subprocess.run([path, "--version"], capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    return _parse_version(result.stdout)


def _parse_version(text: str) -> tuple[int, ...]:
    """Returns the first version in `text`, or an empty tuple, which is lower than every version."""
    version = re.search(r"(?<!\S)\d+(\.\d+)*", text)
    return tuple(map(int, version[0].split("."))) if version else ()
