# `make docs` builds the manual's site from this file.
site_name: chronik
site_dir: target/site
hooks: [tests/tools/manual/site.py]
extra_css: [site.css]

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.sections, search.highlight, toc.integrate]
  palette:
    - { media: "(prefers-color-scheme: light)", scheme: default }
    - { media: "(prefers-color-scheme: dark)", scheme: slate }

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc: { permalink: true }

validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn
not_in_nav: /repository/

nav:
  - Contents: README.md
  - Overview: repository/README.md
  - Changelog: repository/CHANGELOG.md
  - Start:
      - start/install.md
      - start/first-test.md
      - start/first-server.md
  - Testing:
      - testing/migrating.md
      - testing/pytest.md
      - testing/false-passes.md
      - testing/records.md
      - testing/read-your-writes.md
      - testing/schemas.md
      - testing/client-faults.md
      - testing/node-faults.md
      - testing/explore.md
      - testing/applications.md
      - testing/cluster-control.md
      - testing/snapshots.md
      - testing/security.md
      - testing/timeline.md
      - testing/recipes.md
      - testing/integrations.md
      - testing/other-languages.md
      - testing/troubleshooting.md
  - Operating:
      - operating/deploy.md
      - operating/kubernetes.md
      - operating/kafka-configuration.md
      - operating/security.md
      - operating/migrate-from-kafka.md
      - operating/schema-registry.md
      - operating/dead-letters.md
      - operating/monitoring.md
      - operating/scaling.md
      - operating/restart-and-upgrade.md
      - operating/recovery.md
  - Concepts:
      - concepts/how-it-works.md
      - concepts/follower-reads.md
      - concepts/durability.md
      - concepts/retention.md
      - concepts/guarantees.md
      - concepts/differences.md
      - concepts/glossary.md
  - Reference:
      - Python:
          - reference/python/cluster.md
          - reference/python/node.md
          - reference/python/records.md
          - reference/python/testing.md
          - reference/python/testcontainers.md
          - reference/python/errors.md
      - reference/pytest.md
      - reference/explore.md
      - reference/control-api.md
      - reference/chronik.md
      - reference/chronik-server.md
      - reference/settings.md
      - reference/test-defaults.md
      - reference/metrics.md
      - reference/limits.md
      - reference/kafka-apis.md
      - reference/schema-compatibility.md
      - reference/clients.md
      - reference/platforms.md
      - reference/benchmarks.md
      - reference/versioning.md
  - Internals:
      - repository/rust/README.md
      - internals/data-format.md
      - repository/rust/DELETIONS.md
      - repository/rust/LIMITS.md
      - repository/rust/TESTING.md
      - repository/tests/README.md
      - repository/CONTRIBUTING.md
