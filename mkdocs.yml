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
  - Set up a bank: banks.md
  - Choose an object store: stores.md
  - Back up to a directory: directory-banks.md
  - Encrypt backups: encryption.md
  - Make backups immutable: locks.md
  - Copy to another bank: copies.md
  - Back up directly from Ceph: ceph.md
  - Use GitOps: gitops.md
- How to back up:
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
  - Disaster recovery: disaster-recovery.md
  - Warm standby: standby.md
  - Recover databases: databases.md
  - Failback: failback.md
  - Recover from ransomware: stolen-keys.md
- How to operate:
  - Use the web UI: ui.md
  - Monitoring and alerts: alerts.md
  - Troubleshoot: troubleshooting.md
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
    - Web UI: reference/web-ui.md
    - Python API: reference/python.md
  - Installation:
    - Installation options: reference/installation.md
    - Settings: reference/settings.md
    - RBAC: reference/rbac.md
    - Threat model: reference/security.md
    - Cloud requirements: clouds.md
    - Quota: quota.md
    - GitOps: reference/gitops.md
    - Compatibility and deprecations: reference/compatibility.md
  - Backups and restores:
    - Policies, retention and ownership: reference/policies.md
    - Sets, servers and hooks: reference/hooks.md
    - Restores and the catalog: reference/restore.md
    - PVCs: reference/pvcs.md
    - Rollback: reference/rollback.md
    - Disaster recovery and failback: reference/recovery.md
    - Runs and consistency groups: reference/runs.md
    - Warm standby: reference/standby.md
    - Transports: reference/transports.md
    - Timeouts and queues: reference/timeouts.md
  - Banks:
    - Bank configuration: reference/bank-configuration.md
    - Maintenance, copies and Object Lock: reference/banks.md
    - Checks and drills: reference/verification.md
    - S3 stores: reference/s3-stores.md
    - Bank format: bank-format.md
  - Performance:
    - Benchmarks: benchmarks.md
    - Sizing calculation: reference/sizing.md
- Development:
  - Internals: internals.md
  - Concurrency: concurrency.md
  - Security checks: security-checks.md
  - Testing: testing.md
  - Decisions:
    - adr/0001-record-decisions.md
    - adr/0002-seal-keys.md
    - adr/0003-collection-without-locks.md
    - adr/0004-keys.md
    - adr/0005-resume-by-reading-again.md
    - adr/0006-qcow2-in-one-pass.md
    - adr/0007-data-path.md
    - adr/0008-vdi-for-backups.md
    - adr/0009-copies.md
    - adr/0010-a-process-that-waits.md
    - adr/0011-key-escrow.md
    - adr/0012-restore-drills.md
    - adr/0013-group-snapshots.md
    - adr/0014-images-in-ceph.md
    - adr/0015-nothing-is-freed-because-something-is-absent.md
    - adr/0016-copies-are-said-on-the-bank.md
    - adr/0017-jobs-outlive-the-operator.md
    - adr/0018-events-skip-the-workers-of-kopf.md
    - adr/0019-devices.md
    - adr/0020-sets-and-hooks.md
    - adr/0021-servers.md
    - adr/0022-runs-without-kubernetes.md
    - adr/0023-following-a-name.md
    - adr/0024-what-a-backup-is-of.md
    - adr/0025-a-policy-answers-for-its-whole-selection.md
    - adr/0026-quota-is-reserved.md
    - adr/0027-one-clock-for-delays.md
    - adr/0028-what-exists-and-what-can-be-read.md
    - adr/0029-check-before-the-freeze.md
    - adr/0030-the-bank-remembers-for-the-cluster.md
    - adr/0032-swapping-the-volume-of-a-claim.md
    - adr/0033-searching-a-large-bank.md
    - adr/0034-patches.md
    - adr/0035-auto-takes-the-faster-transport.md
    - adr/0036-requests-in-flight.md
    - adr/0037-the-users-own-credentials.md
    - adr/0038-locks.md
    - adr/0039-files.md
    - adr/0040-signatures-and-aws-profiles.md
    - adr/0041-auto-attaches-whenever-it-can.md
    - adr/0042-only-the-owner-deletes.md
    - adr/0043-a-bank-in-a-directory.md
    - adr/0044-swaps-beside-other-controllers.md
    - adr/0045-pvcs-that-a-controller-must-find.md
    - adr/0046-diverged-volumes.md
    - adr/0047-layout-and-compatibility.md
    - adr/0048-ceph-object-versions.md
    - adr/0049-warm-standby.md
    - adr/0050-one-choice-of-runs.md
