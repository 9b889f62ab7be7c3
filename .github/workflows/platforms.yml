# The README's first commands on each system, and the packages. .ci/run has the remaining tests.
# This workflow passes actionlint, but has not run yet.
name: Platforms

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

defaults:
  run:
    shell: bash

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: ^24.20.0
          cache: npm
      - run: npm ci
      - run: npm run murmur -- doctor --verify
      - run: npm start -- --steps 20
      - run: npm test
        # Some tests rely on Unix signals, permissions and symbolic links.
        continue-on-error: ${{ runner.os == 'Windows' }}

  tarball:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: ^24.20.0
          cache: npm
      - run: npm ci
      - run: npm run check
      - run: npm pack
      - name: Train with the installed tarball
        working-directory: ${{ runner.temp }}
        run: |
          npm install --global "$GITHUB_WORKSPACE"/murmur-mesh-*.tgz
          murmur demo --peers 2 --steps 10 --no-comparison
      - uses: actions/upload-artifact@v6
        with:
          name: tarball
          path: murmur-mesh-*.tgz
          if-no-files-found: error

  # A wheel holds the WebRTC addon of the system that built it.
  wheel:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: python -m pip wheel --no-deps --wheel-dir wheels ./python
      - name: Run the installed wheel
        run: |
          python -m pip install wheels/*.whl
          murmur doctor
      - uses: actions/upload-artifact@v6
        with:
          name: wheel-${{ matrix.os }}
          path: wheels/*.whl
          if-no-files-found: error
