"""`make upgrade-test`: a rolling upgrade from release 0.1 and back, on three server processes under load.

`old_release` builds the earlier binary, `servers` runs the nodes with TLS and SASL, `load` produces and consumes,
`admin` sends every request and compares the metadata of the nodes, and `run` is the procedure.
"""
