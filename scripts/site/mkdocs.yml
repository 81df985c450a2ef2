# The settings of the documentation site. build.py gathers the pages, and puts those of the API's reference into the navigation.
site_name: Keel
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
      - Quick start: docs/quick_start.md
      - Keel as a config store: docs/config.md
      - Staged releases: docs/guides/releases.md
      - The console: docs/console.md
      - keelctl: docs/keelctl.md
      - The example shop: docs/shop.md
      - Changes: CHANGELOG.md
      - Roadmap: docs/ROADMAP.md
  - Operate:
      - Install:
          - Packages and the image: docs/packages.md
          - Three hosts: docs/hosts.md
          - Kubernetes: docs/kubernetes.md
          - Moving from etcd: docs/migration.md
      - Run:
          - Flags and operation: docs/operations.md
          - Members: docs/membership.md
          - Upgrades: docs/upgrades.md
          - Security: docs/security.md
          - systemd, alerts and Grafana: deploy/README.md
          - Metrics: docs/metrics.md
      - Protect:
          - Backup: docs/backup.md
          - Recovery: docs/recovery.md
  - Program:
      - The API: docs/api.md
      - Counters and TTLs: docs/counters.md
      - How clients behave: docs/clients.md
      - Recipes: docs/recipes.md
      - Live config: docs/guides/live_config.md
      - Service discovery: docs/guides/services.md
      - Spring Boot: docs/guides/spring_boot.md
      - Test with partitions: docs/partitions.md
      - Libraries:
          - C++: docs/sdk.md
          - Python: client/python/README.md
          - Go: client/go/README.md
          - Java: client/java/README.md
      - Reference of the SDK: docs/libkeel/annotated.html
      - Reference of the API: SERVICES
  - Internals:
      - Architecture: docs/architecture.md
      - The Raft core: raft/README.md
      - Network: docs/net.md
      - Releases and services: docs/design/config_and_services.md
      - Values: docs/values.md
      - Performance: docs/performance.md
      - Formats:
          - The log: docs/wal_format.md
          - The store: docs/kv_layout.md
          - Backups: docs/backup_format.md
          - Encryption: docs/encryption_format.md
  - Contribute:
      - Contributing: CONTRIBUTING.md
      - Dependencies: docs/dependencies.md
      - Testing: docs/testing.md
      - Fault injection: docs/chaos.md
      - keel-check: docs/keel_check.md
      - Known bugs: docs/pitfalls.md
  - 中文:
      - 简介: README.zh-CN.md
      - 控制台: docs/console.zh-CN.md
      - 示例商店: docs/shop.zh-CN.md
