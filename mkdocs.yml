# `make docs` builds the site with Zensical. tests/unit/test_docs.py checks it.
site_name: cinderbank
site_description: Back up OpenStack Cinder volumes into S3, and restore them at any site
site_dir: dist/docs
use_directory_urls: false  # so that the pages also work from a folder, when the web server is lost

theme:
  font: false  # fonts would come from the network
  icon: {logo: material/safe}
  features: [navigation.sections, navigation.footer, content.code.copy, search.highlight, toc.follow]
  palette:
  - {media: "(prefers-color-scheme: light)", scheme: default, primary: teal, accent: teal}
  - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: teal, accent: teal}
extra_css: [site.css]

markdown_extensions:
- pymdownx.highlight
- pymdownx.superfences
- tables
- toc: {permalink: true, toc_depth: 3}

nav:
- Home: index.md
- Tutorial: tutorial.md
- How to set up:
  - Install and uninstall: getting-started.md
  - Upgrade: upgrade.md
  - Protect all PVCs of a cluster: cluster-bank.md
  - Set up a bank: banks.md
  - Choose an object store: stores.md
  - Back up to a directory: directory-banks.md
  - Encrypt backups: encryption.md
  - Make backups immutable: locks.md
  - Copy to another bank: copies.md
  - Back up directly from Ceph: ceph.md
  - Use GitOps: gitops.md
  - Use with Velero: velero.md
- How to back up:
  - Back up and restore as a team: teams.md
  - Schedules and retention: policies.md
  - Back up PVCs: kubernetes-volumes.md
  - Back up servers: servers.md
  - Back up databases with hooks: hooks.md
  - Import a disk image: import.md
  - Verify and repair backups: verification.md
  - Delete backups: ownership.md
- How to restore:
  - Restore a volume: restore.md
  - Restore a PVC: restore-pvc.md
  - Restore individual files: files.md
  - Roll back a StatefulSet: rollback.md
  - Roll back a server: server-rollback.md
  - Delta restore: delta.md
  - Disaster recovery: disaster-recovery.md
  - Warm standby: standby.md
  - Recover databases: databases.md
  - Failback and planned move: failback.md
  - Recover from ransomware: stolen-keys.md
  - Recover from a stolen team token: stolen-token.md
  - Copy data into staging: staging.md
- How to operate:
  - Use the web UI: ui.md
  - Monitoring and alerts: alerts.md
  - Troubleshoot: troubleshooting.md
  - Suspend a namespace: suspend.md
  - Rename a namespace: rename-namespace.md
  - Work without Kubernetes: bank-cli.md
- Concepts:
  - How it works: how-it-works.md
  - Glossary: glossary.md
  - Transports: transport.md
  - Security model: security.md
  - Limits and sizing: sizing.md
  - Comparison: comparison.md
- Reference:
  - CLI and API:
    - Commands: reference/commands.md
    - Bank commands: reference/bank-commands.md
    - Credentials, times and confirmations: credentials.md
    - Exit codes: reference/exit-codes.md
    - Custom resources: reference/custom-resources.md
    - Condition reasons: reference/reasons.md
    - Metrics: reference/metrics.md
    - List of volumes: reference/volumes.md
    - Python API: reference/python.md
  - Installation:
    - Installation options: reference/installation.md
    - Settings: reference/settings.md
    - RBAC: reference/rbac.md
    - Threat model: reference/security.md
    - Cloud requirements: clouds.md
    - Quota: quota.md
  - Backups and restores:
    - Policies, retention and ownership: reference/policies.md
    - Ports of a restored server: reference/server-ports.md
    - Restore of a whole project: reference/project-restore.md
    - PVCs: reference/pvcs.md
    - Disaster recovery: reference/recovery.md
    - Move and failback: reference/move.md
    - Runs, sets and consistency groups: reference/runs.md
    - Transports: reference/transports.md
    - Timeouts and queues: reference/timeouts.md
  - Banks:
    - Bank configuration: reference/bank-configuration.md
    - Maintenance, copies and Object Lock: reference/banks.md
    - Checks and drills: reference/verification.md
    - S3 stores: reference/s3-stores.md
  - Benchmarks: benchmarks.md
- For developers:
  - Documents in the repository: development.md
  - Bank format: adr/bank-format.md

# These files are only for developers, who read them in the repository.
exclude_docs: |
  /adr/0*.md
  /concurrency.md
  /internals.md
  /security-checks.md
  /testing.md

plugins:
  search: {}
