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
- Set up:
  - Install: getting-started.md
  - Upgrade: upgrade.md
  - What a cloud must allow: clouds.md
  - Set up a bank: banks.md
  - Choose an S3 store: stores.md
  - Encrypt a bank: encryption.md
  - Lock backups: locks.md
  - Keep copies: copies.md
  - Use Argo CD or Flux: gitops.md
  - Size an installation: sizing.md
- Back up:
  - Back up on a schedule: policies.md
  - Who may delete a backup: ownership.md
  - Back up servers and databases: servers.md
  - Back up claims: kubernetes-volumes.md
  - Test your backups: verification.md
- Restore:
  - Restore a volume: restore.md
  - Get single files back: files.md
  - Take an application back in time: rollback.md
  - Recover a lost site: disaster-recovery.md
  - Recover databases: databases.md
  - Fail back to the first site: failback.md
  - Recover from stolen keys: stolen-keys.md
- Operate:
  - Use the web page: ui.md
  - Troubleshoot: troubleshooting.md
  - Act on an alert: alerts.md
  - Work without Kubernetes: bank-cli.md
  - Keep a bank in a directory: directory-banks.md
  - Import a disk image: import.md
  - Credentials, times and confirmations: credentials.md
- Understand:
  - How it works: how-it-works.md
  - Transport: transport.md
  - Quota: quota.md
  - Security: security.md
  - Comparison: comparison.md
- Reference:
  - Commands: reference/commands.md
  - Custom resources: reference/custom-resources.md
  - Settings: reference/settings.md
  - Metrics: reference/metrics.md
  - S3 stores: reference/s3-stores.md
  - Python API: reference/python.md
  - Bank format: bank-format.md
  - Benchmarks: benchmarks.md
- Develop:
  - Internals: internals.md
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
