"""Installs the checkout into the current environment, with an extension module that cargo has already built.

Usage: ``python packaging/develop.py target/debug``

``maturin develop`` would compile every crate a second time, because cargo resolves other features for the extension
alone than for the workspace with its tests.
"""

import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SOURCES = ROOT / "python"


def copy_extension(build: Path) -> None:
    """Puts the extension module next to the Python sources."""
    module = SOURCES / "chronik" / "_chronik.abi3t.so"
    # Overwriting the file in place would crash processes that have it loaded.
    module.unlink(missing_ok=True)
    shutil.copy(build / ("lib_chronik.dylib" if sys.platform == "darwin" else "lib_chronik.so"), module)


def write_editable_wheel(folder: Path) -> Path:
    """Writes a wheel with the package's metadata and entry points, and a `.pth` file that points to the sources."""
    maturin = Path(sys.executable).with_name("maturin")
    command = [str(maturin), "pep517", "write-dist-info", "--metadata-directory", str(folder)]
    result = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        sys.exit(result.stderr)
    (metadata,) = folder.glob("*.dist-info")
    (folder / "chronik.pth").write_text(f"{SOURCES}\n")
    record = metadata / "RECORD"
    record.touch()
    names = [path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file()]
    record.write_text("".join(f"{name},,\n" for name in names))
    wheel = folder / f"{metadata.stem}-py3-none-any.whl"
    with zipfile.ZipFile(wheel, "w") as archive:
        for name in names:
            archive.write(folder / name, name)
    return wheel


def main(build: Path) -> None:
    """Replaces any installed chronik with the checkout."""
    copy_extension(build)
    with tempfile.TemporaryDirectory() as folder:
        wheel = write_editable_wheel(Path(folder))
        install = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--force-reinstall", str(wheel)]
        subprocess.run(install, check=True)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
