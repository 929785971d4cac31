"""The control API, through which other processes call the methods of a test cluster over HTTP.

- ``server``: HTTP, the token, and the JSON of requests and responses;
- ``routes``: the table of the methods that are offered;
- ``calls``: finds the method that a path names, and calls it;
- ``values``: converts arguments from JSON, and results to JSON;
- ``handles``: the ids of interceptions and similar objects;
- ``engine`` and ``remote_engine``: the calls of pytest-xdist workers, which ``--control`` does not offer;
- ``limits``: the bounds of all of these.
"""
