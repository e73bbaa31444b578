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
    - Upgrade notes and deprecations: reference/compatibility.md
  - Backups and restores:
    - Policies, retention and ownership: reference/policies.md
    - Sets, servers and hooks: reference/hooks.md
    - Ports of a restored server: reference/server-ports.md
    - Restore of a whole project: reference/project-restore.md
    - Restores and the catalog: reference/restore.md
    - PVCs: reference/pvcs.md
    - Rollback: reference/rollback.md
    - Delta restore: reference/delta.md
    - Disaster recovery: reference/recovery.md
    - Move and failback: reference/move.md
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
- For developers: development.md

# These files are only for readers of the repository.
exclude_docs: |
  # For developers
  /adr/
  /concurrency.md
  /internals.md
  /security-checks.md
  /testing.md
  # Stubs of pages that were merged into others
  /bank-keys.md
  /bank-safety.md
  /catalogue.md
  /cluster-recovery.md
  /fidelity.md
  /groups.md
  /s3-servers.md
  /security-teams.md

plugins:
  search: {}
  redirects:
    redirect_maps:
      bank-keys.md: encryption.md
      bank-safety.md: how-it-works.md
      catalogue.md: reference/restore.md
      cluster-recovery.md: disaster-recovery.md
      cluster-recovery.md#1-apply-the-manifest: disaster-recovery.md#2-open-the-bank
      cluster-recovery.md#2-restore-the-data: disaster-recovery.md#3-restore-the-data
      cluster-recovery.md#rehearse: disaster-recovery.md#rehearse
      cluster-recovery.md#restore-a-deleted-namespace: disaster-recovery.md#restore-a-deleted-namespace
      cluster-recovery.md#openshift: reference/installation.md#openshift
      fidelity.md: reference/restore.md
      groups.md: reference/hooks.md
      s3-servers.md: reference/s3-stores.md
      security-teams.md: reference/security.md#isolation-of-teams
      security-teams.md#who-is-trusted: reference/security.md#isolation-of-teams
      security-teams.md#checks: reference/security.md#checks-for-teams
      security-teams.md#limits: reference/security.md#limits-for-teams
      security-teams.md#what-a-team-can-see-and-do: reference/security.md#what-a-team-can-see-and-do
      security-teams.md#a-namespaces-name-is-its-identity: reference/security.md#a-namespace-that-is-created-again
      # A warning of `bank verify-store` sends users to this page.
      concurrency.md: how-it-works.md#known-cases-of-data-loss
      # Earlier releases had these pages in their site.
      internals.md: development.md
      security-checks.md: development.md
      testing.md: development.md
      adr/0001-record-decisions.md: development.md
      adr/0002-seal-keys.md: development.md
      adr/0003-collection-without-locks.md: development.md
      adr/0004-keys.md: development.md
      adr/0005-resume-by-reading-again.md: development.md
      adr/0006-qcow2-in-one-pass.md: development.md
      adr/0007-data-path.md: development.md
      adr/0008-vdi-for-backups.md: development.md
      adr/0009-copies.md: development.md
      adr/0010-a-process-that-waits.md: development.md
      adr/0011-key-escrow.md: development.md
      adr/0012-restore-drills.md: development.md
      adr/0013-group-snapshots.md: development.md
      adr/0014-images-in-ceph.md: development.md
      adr/0015-nothing-is-freed-because-something-is-absent.md: development.md
      adr/0016-copies-are-said-on-the-bank.md: development.md
      adr/0017-jobs-outlive-the-operator.md: development.md
      adr/0018-events-skip-the-workers-of-kopf.md: development.md
      adr/0019-devices.md: development.md
      adr/0020-sets-and-hooks.md: development.md
      adr/0021-servers.md: development.md
      adr/0022-runs-without-kubernetes.md: development.md
      adr/0023-following-a-name.md: development.md
      adr/0024-what-a-backup-is-of.md: development.md
      adr/0025-a-policy-answers-for-its-whole-selection.md: development.md
      adr/0026-quota-is-reserved.md: development.md
      adr/0027-one-clock-for-delays.md: development.md
      adr/0028-what-exists-and-what-can-be-read.md: development.md
      adr/0029-check-before-the-freeze.md: development.md
      adr/0030-the-bank-remembers-for-the-cluster.md: development.md
      adr/0032-swapping-the-volume-of-a-claim.md: development.md
      adr/0033-searching-a-large-bank.md: development.md
      adr/0034-patches.md: development.md
      adr/0035-auto-takes-the-faster-transport.md: development.md
      adr/0036-requests-in-flight.md: development.md
      adr/0037-the-users-own-credentials.md: development.md
      adr/0038-locks.md: development.md
      adr/0039-files.md: development.md
      adr/0040-signatures-and-aws-profiles.md: development.md
      adr/0041-auto-attaches-whenever-it-can.md: development.md
      adr/0042-only-the-owner-deletes.md: development.md
      adr/0043-a-bank-in-a-directory.md: development.md
      adr/0044-swaps-beside-other-controllers.md: development.md
      adr/0045-pvcs-that-a-controller-must-find.md: development.md
      adr/0046-diverged-volumes.md: development.md
      adr/0047-layout-and-compatibility.md: development.md
      adr/0048-ceph-object-versions.md: development.md
      adr/0049-warm-standby.md: development.md
      adr/0050-one-choice-of-runs.md: development.md
      adr/0051-delta-restore.md: development.md
      adr/0052-compression-level.md: development.md
      adr/0053-cluster-backup-bank.md: development.md
      adr/0054-root-disks.md: development.md
      adr/0055-teams-take-turns.md: development.md
      adr/0056-deletions-by-teams.md: development.md
      adr/0057-stale-listings.md: development.md
      adr/0058-delta-restore-from-a-snapshot.md: development.md
      adr/0059-suspension-and-divergence.md: development.md
      adr/0060-live-pvcs-first.md: development.md
      adr/0061-move.md: development.md
      adr/0063-repeatable-project-restore.md: development.md
      adr/0066-transfers-find-their-concurrency.md: development.md
      adr/0067-recent-reads.md: development.md
      adr/0068-recovery-starts-at-once.md: development.md
