"""Follows docs/operating/migrate-from-kafka.md from Apache Kafka to three chronik servers and back.

`guide` runs the page's own commands and files, `shop` is the application that is migrated, and `run` has the scenario.
"""
