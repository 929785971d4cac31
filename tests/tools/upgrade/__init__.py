"""`make upgrade-test`: upgrades three server processes under load from earlier releases.

`old_release` builds the earlier binaries, `servers` runs the nodes with TLS and SASL, and `load` produces and
consumes. `admin` sends every kind of request and compares the nodes' metadata. `run` contains the scenarios.
"""
