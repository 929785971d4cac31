# shellcheck shell=bash
# Tool installation for the scripts in this folder, which check other platforms on an x86-64 Linux machine.
#
# Tools and build output are stored in CROSS_DIR. Only missing Debian packages and rustup's targets are
# installed elsewhere.

TARGET_PYTHON_VERSION=3.15

CROSS_DIR="$(realpath --canonicalize-missing "${CROSS_DIR:-target/cross}")"
# The Cargo profile of the wheels. The default is unoptimized and has debug assertions.
CROSS_PROFILE="${CROSS_PROFILE:-dev}"
HOST_VENV="$CROSS_DIR/venv"

export CARGO_TARGET_DIR="$CROSS_DIR/target" CARGO_PROFILE_DEV_DEBUG=false
export PYO3_BUILD_EXTENSION_MODULE=1 PIP_DISABLE_PIP_VERSION_CHECK=1
export PATH="$HOST_VENV/bin:$PATH"
# pip cannot compile bytecode for the other interpreter, so every process would compile its imports again.
unset PYTHONDONTWRITEBYTECODE

missing() {
  echo "missing: $1" >&2
  exit 1
}

install_debian_packages() {
  command -v apt-get >/dev/null || missing "apt-get, to install $*; use Debian or Ubuntu, for example in a container"
  local package absent=() as_root=()
  for package in "$@"; do
    if [ "$(dpkg-query --show --showformat '${db:Status-Status}' "$package" 2>/dev/null)" != installed ]; then
      absent+=("$package")
    fi
  done
  if [ "${#absent[@]}" -eq 0 ]; then return; fi
  if [ "$(id -u)" -ne 0 ]; then as_root=(sudo); fi
  echo "installing ${absent[*]} with apt-get ..."
  "${as_root[@]}" apt-get update
  "${as_root[@]}" apt-get install --yes --no-install-recommends "${absent[@]}"
}

install_conda_packages() { # folder, micromamba arguments
  local folder="$1"
  shift
  if [ -e "$folder/.ready" ]; then return; fi
  command -v micromamba >/dev/null || missing "micromamba, to install Python for other platforms; add it to PATH"
  rm -rf "$folder"
  micromamba create --yes --quiet --prefix "$folder" --override-channels --channel conda-forge "$@"
  touch "$folder/.ready"
}

install_build_tools() { # Rust target
  [ "$(uname -sm)" = "Linux x86_64" ] || missing "x86-64 Linux; this machine is $(uname -sm), so run the tests natively"
  rustup --quiet target add "$1" || missing "Rust's standard library for $1; install rustup from https://rustup.rs"
  if [ ! -e "$HOST_VENV/bin/pip" ]; then "${PYTHON:-python3}" -m venv "$HOST_VENV"; fi
  pip install --quiet --constraint tests/requirements.txt maturin mypy pytest confluent-kafka python-dotenv
}

# Installs wheels for the other platform's interpreter, unless the folder already has the same selection.
install_python_packages() { # folder, pip arguments
  local folder="$1" selection
  shift
  selection="$* $(cksum <tests/requirements.txt)"
  if [ "$(cat "$folder/.selection" 2>/dev/null)" = "$selection" ]; then return; fi
  pip install --quiet --upgrade --no-compile --target "$folder" --python-version "$TARGET_PYTHON_VERSION" \
    --only-binary :all: --constraint tests/requirements.txt "$@"
  echo "$selection" >"$folder/.selection"
}

build_wheel() { # output folder, maturin arguments
  local folder="$1"
  shift
  rm -rf "$folder"
  maturin build --locked --profile "$CROSS_PROFILE" --strip --compression-method stored --out "$folder" "$@"
}

run_examples() { # the command that starts Python
  local example
  for example in examples/*.py; do
    if [[ "$example" != examples/test_* ]]; then
      echo "$example ..."
      "$@" "$example"
    fi
  done
}
