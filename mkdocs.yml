# `make docs` builds the manual's site from this file.
site_name: chronik
site_dir: target/site
hooks: [tests/tools/manual/site.py]

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.sections, search.highlight]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default }
    - { media: "(prefers-color-scheme: dark)", scheme: slate }

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format
  - toc: { permalink: true }

validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn
not_in_nav: /repository/

nav:
  - Overview: index.md
  - Testing:
      - getting-started.md
      - migrating.md
      - recipes.md
      - pytest.md
      - records.md
      - schema-registry.md
      - schema-validation.md
      - client-faults.md
      - node-faults.md
      - cluster-control.md
      - snapshots.md
      - security.md
      - timeline.md
      - frameworks.md
      - environments.md
      - troubleshooting.md
      - api.md
  - Operating:
      - server.md
      - runbooks.md
      - operations.md
      - balancing.md
      - kubernetes.md
      - data-safety.md
      - backup.md
      - recovery.md
      - upgrades.md
      - server-security.md
      - command-line.md
      - web-ui.md
      - metrics.md
  - Reference:
      - settings.md
      - guarantees.md
      - differences.md
      - kafka-apis.md
      - clients.md
      - platforms.md
      - benchmarks.md
      - limits.md
      - data-format.md
  - Contributing:
      - repository/CONTRIBUTING.md
      - repository/rust/README.md
      - repository/tests/README.md
