# Calls the gate, .ci/run, and only provides what that script needs: Debian 12, root, Node.js and micromamba.
# This workflow has never run on a hosted service.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: node:26-bookworm
      # Tests make namespaces and mounts. An overlay cannot have its files on the container's own overlay.
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - name: Prepare the container
        run: |
          git config --system --add safe.directory '*'
          apt-get update && apt-get install -y --no-install-recommends python3-venv
      - run: .ci/run
