"""`make compat`: runs the scenarios of every client, and the test suites of three clients, against chronik.

`scenarios` runs the scenarios in `tests/clients`. `suites` runs the clients' own (upstream) test suites against a
`chronik-server` process, which `server` starts, or `secured` for SASL and TLS tests. `exceptions` lists the
excluded tests with the reasons, and `report` renders the result table. Upstream sources are unpacked under
`target/compat` and are not stored in the repository.
"""
