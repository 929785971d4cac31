"""The commands of ``chronik`` that work on any Kafka cluster.

``arguments`` declares them, and each has a file of its name. They reach brokers through ``brokers`` and people through
``terminal``.
"""
