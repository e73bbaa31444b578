# Runs each part of `make nightly` as a job of its own.
name: nightly
on:
  schedule:
  - cron: "41 0 * * *"
  workflow_dispatch:

permissions: {}

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    permissions:
      contents: read
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: actions/setup-python@v5  # reads .python-version
    - id: list
      run: |
        parts=$(python3 -m tests.nightly --list)
        echo "parts=$parts" >>"$GITHUB_OUTPUT"

  part:
    name: ${{ matrix.part }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    permissions:
      contents: read
    strategy:
      fail-fast: false
      max-parallel: 10  # leaves runners for pull requests
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0  # tests of upgrades take the earlier releases from the history
        persist-credentials: false
    - name: Free 15 GiB for the test environment
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
    - run: .ci/in-debian make nightly "PARTS=$PART"
      env:
        PART: ${{ matrix.part }}
    - if: failure()
      run: sudo tar --create --gzip --ignore-failed-read --file rig-logs.tar.gz .rig/log
    - if: failure()
      uses: actions/upload-artifact@v4
      with:
        name: rig-logs-${{ matrix.part }}
        path: rig-logs.tar.gz
        retention-days: 7
