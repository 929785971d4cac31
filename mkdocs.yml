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
  - Start:
      - start/first-test.md
  - Testing:
      - testing/migrating.md
      - testing/recipes.md
      - testing/pytest.md
      - testing/records.md
      - testing/client-faults.md
      - testing/node-faults.md
      - testing/cluster-control.md
      - testing/snapshots.md
      - testing/security.md
      - testing/timeline.md
      - testing/integrations.md
      - testing/environments.md
      - testing/troubleshooting.md
  - Operating:
      - operating/schema-registry.md
      - operating/deploy.md
      - operating/runbooks.md
      - operating/operations.md
      - operating/scaling.md
      - operating/kubernetes.md
      - operating/backup.md
      - operating/recovery.md
      - operating/restart-and-upgrade.md
      - operating/security.md
      - operating/web-ui.md
  - Concepts:
      - concepts/durability.md
      - concepts/guarantees.md
      - concepts/differences.md
  - Reference:
      - reference/api.md
      - reference/chronik.md
      - reference/chronik-server.md
      - reference/metrics.md
      - reference/settings.md
      - reference/kafka-apis.md
      - reference/clients.md
      - reference/platforms.md
      - reference/benchmarks.md
      - reference/limits.md
  - Internals:
      - internals/data-format.md
  - Contributing:
      - repository/CONTRIBUTING.md
      - repository/rust/README.md
      - repository/tests/README.md
