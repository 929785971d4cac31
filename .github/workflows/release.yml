# Builds every release artifact, and installs and tests each on its target platform. Pushing a tag publishes them.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  wheels:
    name: ${{ matrix.name }}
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
          python-version: "3.10"
      - run: make release RELEASE=${{ matrix.name }}
      - run: for file in dist/*; do bash .ci/check-package "$file"; done
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.name }}
          path: dist

  windows:
    name: windows-x86_64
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
          python-version: "3.10"
      - run: bash .ci/release windows-x86_64
      - run: for file in dist/*; do bash .ci/check-package "$file"; done
      - uses: actions/upload-artifact@v6
        with:
          name: dist-windows-x86_64
          path: dist

  musllinux:
    name: ${{ matrix.name }}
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
          python-version: "3.10"
      - run: make release RELEASE=${{ matrix.name }}
      - name: Install it on Alpine and run the demo
        run: |
          docker run --rm --volume "$PWD:/chronik:ro" --workdir /tmp python:3.13-alpine sh -c \
            'apk add --no-cache bash && for file in /chronik/dist/*; do bash /chronik/.ci/check-package "$file"; done'
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.name }}
          path: dist

  free-threaded:
    name: free-threaded, ${{ matrix.runner }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    steps:
      - uses: actions/checkout@v6
      - uses: ./.github/actions/rust
      - uses: actions/setup-python@v6
        with:
          python-version: |
            3.14t
            3.10
      - run: make release RELEASE=free-threaded
      - run: for file in dist/*; do bash .ci/check-package "$file" python3.14t; done
      - uses: actions/upload-artifact@v6
        with:
          name: dist-free-threaded-${{ matrix.runner }}
          path: dist

  publish:
    needs: [wheels, windows, musllinux, free-threaded]
    if: startsWith(github.ref, 'refs/tags/')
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
