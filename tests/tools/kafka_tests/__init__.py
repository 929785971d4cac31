"""Runs the integration tests of Apache Kafka against `chronik-server`. README.md in this folder explains the method."""
