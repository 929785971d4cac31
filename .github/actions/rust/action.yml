# Every job that compiles uses this version of Rust, and so does packaging/Dockerfile. A rust-toolchain.toml would also
# make everyone who installs chronik from source download it.
name: Install Rust
description: Installs the pinned Rust toolchain and makes it the default.

runs:
  using: composite
  steps:
    - shell: bash
      env:
        RUST_VERSION: 1.100.1
      run: |
        rustup toolchain install "$RUST_VERSION" --no-self-update --profile minimal --component clippy,rustfmt
        rustup default "$RUST_VERSION"
