# The settings of the documentation site. build.py gathers the pages, and puts those of the API's reference into the navigation.
site_name: Keel
edit_uri: ""
docs_dir: sources
use_directory_urls: false
theme:
  name: material
  custom_dir: theme
  logo: keel.svg
  favicon: keel.svg
  font: false
  features: [navigation.tabs, navigation.sections, navigation.top]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Light}
extra:
  generator: false
  homepage: index.html
plugins:
  - search: {separator: '[\s\-,.:=/()]+'}
markdown_extensions:
  - attr_list
  - pymdownx.highlight
  - pymdownx.superfences: {preserve_tabs: true}
  - pymdownx.tabbed: {alternate_style: true}
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Start:
      - Overview: README.md
      - Quick start: docs/tutorial/quick_start.md
      - The example shop: docs/tutorial/shop.md
      - All pages: docs/README.md
      - Changes: CHANGELOG.md
      - Roadmap: docs/ROADMAP.md
      - Security policy: SECURITY.md
      - Contributing: CONTRIBUTING.md
  - Guides:
      - Run a cluster in production: docs/guides/hosts.md
      - Store users and orders: docs/guides/users_and_orders.md
      - Back up and restore: docs/guides/backup.md
      - Test with partitions: docs/guides/partitions.md
      - Reports in SQL: docs/guides/reports.md
      - Common bugs: docs/guides/common_bugs.md
      - When one cluster is not enough: docs/guides/scaling.md
      - Config:
          - History and undo: docs/guides/config.md
          - Live config: docs/guides/live_config.md
          - Staged releases: docs/guides/releases.md
          - The console: docs/guides/console.md
      - Applications:
          - Recipes: docs/guides/recipes.md
          - Change a table: docs/guides/change_a_table.md
          - Erase a customer: docs/guides/erase.md
          - Service discovery: docs/guides/services.md
          - Spring Boot: docs/guides/spring_boot.md
      - Install and upgrade:
          - Packages: docs/guides/packages.md
          - Docker: docs/guides/docker.md
          - Kubernetes: docs/guides/kubernetes.md
          - systemd, alerts and Grafana: deploy/README.md
          - Upgrades: docs/guides/upgrades.md
          - Replacing etcd's image: docs/guides/replace_etcd.md
          - Moving from etcd: docs/guides/migration.md
  - Reference:
      - Guarantees and limits: docs/reference/guarantees.md
      - Compatibility: docs/reference/compatibility.md
      - Performance: docs/reference/performance.md
      - The API: docs/reference/api.md
      - Tables and queues: docs/reference/tables.md
      - The feed, and retirement: docs/reference/feed.md
      - Counters and TTLs: docs/reference/counters.md
      - How clients behave: docs/reference/clients.md
      - How values are stored: docs/reference/values.md
      - Libraries:
          - C++: docs/reference/sdk.md
          - Python: client/python/README.md
          - Go: client/go/README.md
          - Java: client/java/README.md
      - Operation:
          - keeld and its flags: docs/reference/operations.md
          - Limits: docs/reference/limits.md
          - Members: docs/reference/membership.md
          - Security: docs/reference/security.md
          - Metrics: docs/reference/metrics.md
          - Settings of the cluster: docs/reference/settings.md
          - The archive and snapshots: docs/reference/archive.md
          - Recovery: docs/reference/recovery.md
          - Unattended restores: docs/reference/unattended_restore.md
          - etcd's ways to restore: docs/reference/etcd_restores.md
          - Taking over from a single etcd: docs/reference/takeover.md
      - Tools:
          - keelctl: docs/reference/keelctl.md
          - keel-sandbox: docs/reference/sandbox.md
          - keel-sandbox explore: docs/reference/explore.md
          - keel-check: docs/reference/keel_check.md
          - Dependencies: docs/reference/dependencies.md
      - Reference of the SDK: docs/libkeel/annotated.html
      - Reference of the API: SERVICES
  - Design:
      - Architecture: docs/design/architecture.md
      - Design decisions: docs/design/decisions.md
      - The Raft core: raft/README.md
      - Setting up a cluster: docs/design/cluster_setup.md
      - Recovery: docs/design/recovery.md
      - The C++ SDK: docs/design/sdk.md
      - Failover: docs/design/failover.md
      - Tables and queues: docs/design/tables.md
      - Rows in PostgreSQL: docs/design/feed.md
      - Transactions: docs/design/transactions.md
      - Errors: docs/design/errors.md
      - Merged calls: docs/design/merged_calls.md
      - The archive: docs/design/archive.md
      - Time: docs/design/time.md
      - Releases and services: docs/design/config_and_services.md
      - Values: docs/design/values.md
      - The purge: docs/design/purge.md
      - The takeover of etcd's directory: docs/design/takeover.md
      - Large and old stores: docs/design/growth.md
      - Formats:
          - The log: docs/design/wal_format.md
          - The store: docs/design/kv_layout.md
          - Backups: docs/design/backup_format.md
          - Encryption: docs/design/encryption_format.md
      - Tests:
          - Testing: docs/design/testing.md
          - Fault injection: docs/design/chaos.md
          - Exploring faults: docs/design/explore.md
          - Known bugs: docs/design/pitfalls.md
  - 中文:
      - 简介: README.zh-CN.md
      - 控制台: docs/guides/console.zh-CN.md
      - 示例商店: docs/tutorial/shop.zh-CN.md
