# Builds every release artifact, and installs and tests each on its target platform. Pushing a tag publishes them
# once the checks have passed: the wheels and the source archive on PyPI, and the static servers in a GitHub release.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  version:
    name: the tag matches the version
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v6
      - if: github.ref_type == 'tag'
        run: bash .ci/release --check-tag "$GITHUB_REF_NAME"

  checks:
    needs: version
    uses: ./.github/workflows/checks.yml

  wheels:
    name: ${{ matrix.name }}
    needs: version
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: sdist, runner: ubuntu-24.04 }
          - { name: manylinux-x86_64, runner: ubuntu-24.04 }
          - { name: manylinux-aarch64, runner: ubuntu-24.04-arm }
          - { name: macos-x86_64, runner: macos-15-intel }
          - { name: macos-aarch64, runner: macos-15 }
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          # The last version is the default.
          python-version: |
            3.15t
            3.15
      - run: make release RELEASE=${{ matrix.name }}
      - run: make check-install PACKAGES="dist/*"
      - name: Test the same package on free-threaded Python
        run: for file in dist/*; do bash .ci/check-package "$file" python3.15t; done
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.name }}
          path: dist

  windows:
    name: windows-x86_64
    needs: version
    runs-on: windows-2025
    timeout-minutes: 60
    defaults:
      run:
        shell: bash
    env:
      PYTHON: python
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: bash .ci/release windows-x86_64
      - run: for file in dist/*; do bash .ci/check-package "$file"; done
      - uses: actions/upload-artifact@v6
        with:
          name: dist-windows-x86_64
          path: dist

  musllinux:
    name: ${{ matrix.name }}
    needs: version
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: musllinux-x86_64, runner: ubuntu-24.04 }
          - { name: musllinux-aarch64, runner: ubuntu-24.04-arm }
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: make release RELEASE=${{ matrix.name }}
      - name: Install it on Alpine and run the README's tests and the demo
        run: |
          docker run --rm --volume "$PWD:/chronik:ro" --workdir /tmp python:3.15-alpine sh -c \
            'apk add --no-cache bash && for file in /chronik/dist/*; do bash /chronik/.ci/check-package "$file"; done'
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.name }}
          path: dist

  server:
    name: ${{ matrix.name }}
    needs: version
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: server-x86_64, runner: ubuntu-24.04 }
          - { name: server-aarch64, runner: ubuntu-24.04-arm }
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: make release RELEASE=${{ matrix.name }}
      - name: Unpack the archive and run a node
        working-directory: ${{ runner.temp }}
        run: |
          tar --extract --strip-components=1 --file "$GITHUB_WORKSPACE"/dist/server/*.tar.gz
          ./chronik-server --data-dir data &
          timeout 60 sh -c 'until ./chronik-server health; do sleep 1; done'
          kill $!
          wait $!
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.name }}
          path: dist/server

  publish:
    needs: [checks, wheels, windows, musllinux, server]
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    environment: pypi
    permissions:
      # This workflow is a trusted publisher on PyPI, so no API token is stored.
      id-token: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          path: dist
          merge-multiple: true
      - uses: pypa/gh-action-pypi-publish@release/v1

  publish-server:
    needs: publish
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: server-*
          path: server
          merge-multiple: true
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes server/*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
