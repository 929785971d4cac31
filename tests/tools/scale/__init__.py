"""Measures chronik and Apache Kafka with gigabytes of data and thousands of segments and partitions."""
