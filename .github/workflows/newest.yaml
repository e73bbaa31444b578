# `pip install` ignores uv.lock. This finds a new version of a library or of Python that breaks us, before users do.
name: newest
on:
  schedule:
  - cron: "23 3 * * *"
  workflow_dispatch:

permissions: {}

jobs:
  rig:  # only real servers check our signatures and requests
    uses: ./.github/workflows/test.yaml
    with:
      unlocked: true
    permissions:
      contents: read

  python:
    name: Python ${{ matrix.python }}, ${{ matrix.bounds }} the upper bounds
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
        bounds: [within]
        include:
        - {python: "3.15", bounds: beyond}
    # No user gets the versions beyond. That job says whether a bound can be raised.
    continue-on-error: ${{ matrix.bounds == 'beyond' }}
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0  # tests of upgrades take the earlier releases from the history
        persist-credentials: false
    - uses: astral-sh/setup-uv@v6
      with:
        python-version: ${{ matrix.python }}
    - run: sudo apt-get update -qq && sudo apt-get install -qq --no-install-recommends qemu-utils
    - if: matrix.bounds == 'beyond'
      run: sed -i -E '/^dependencies = /,/^]/ s/,<[0-9.]+"/"/' pyproject.toml
    - name: Install the newest versions
      run: |
        uv sync --upgrade
        git checkout pyproject.toml uv.lock
    - run: .venv/bin/python -m tests.suites unit crash
