# `make test` and `make test-real` for each pull request. The other workflows call it, too.
name: test
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      unlocked:
        description: Use the newest versions that pyproject.toml allows, instead of those in uv.lock
        type: boolean
        default: false

permissions: {}

concurrency:
  group: test-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120  # the rig installs its servers and compiles the Cinder CSI driver first
    permissions:
      contents: read
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0  # tests of upgrades take the earlier releases from the history
        persist-credentials: false
    - if: inputs.unlocked
      uses: astral-sh/setup-uv@v6
    - if: inputs.unlocked
      run: uv lock --upgrade
    - name: Make room for the rig's 15 GiB
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
    - run: .ci/in-debian sh -ec '.ci/run; make test SUITES=sweeps'
    - if: failure()
      run: sudo tar --create --gzip --ignore-failed-read --file rig-logs.tar.gz .rig/log
    - if: failure()
      uses: actions/upload-artifact@v4
      with:
        name: rig-logs
        path: rig-logs.tar.gz
        retention-days: 7
