"""Runs the same scenarios with every supported Kafka client against a three-node cluster.

Each client is driven by a small program in its own language, in the subdirectories of this package. A program
runs one job and reports events as JSON lines. `program` defines the jobs, `scenarios` checks the events, and
`builds` builds the programs. Each test file selects the scenarios that its client supports.
"""
