"""Sends the same requests to Apache Kafka and to chronik, and reports where their responses differ."""
