"""Locations in the repository."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"


def rust_crates() -> list[Path]:
    """Returns the directory of every crate under `rust/`, at any depth, including vendored crates."""
    return sorted(manifest.parent for manifest in (ROOT / "rust").rglob("Cargo.toml"))
