"""`make upgrade-test`: a rolling upgrade from each earlier release and back, on three server processes under load.

`old_release` builds the earlier binary, `servers` runs the nodes with TLS and SASL, and `load` produces and
consumes. `admin` sends every kind of request and compares the nodes' metadata. `run` contains the procedure.
"""
