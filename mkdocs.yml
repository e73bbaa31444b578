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
  - Set up a bank: banks.md
  - Use Argo CD or Flux: gitops.md
- Back up:
  - Back up on a schedule: policies.md
  - Back up servers and databases: servers.md
  - Back up claims: kubernetes-volumes.md
  - Test your backups: verification.md
- Restore:
  - Restore a volume: restore.md
  - Recover a lost site: disaster-recovery.md
- Operate:
  - Use the web page: ui.md
  - Troubleshoot: troubleshooting.md
  - Act on an alert: alerts.md
  - Work without Kubernetes: bank-cli.md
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
  - Bank format: bank-format.md
  - Benchmarks: benchmarks.md
