"""Keys and values with a schema. The extension module encodes and decodes them; this package finds their schemas.

- ``registry``: a client of the Schema Registry's REST API, over any transport;
- ``sources``: ``chronik.Schema``, and the detection of a schema's format;
- ``encoding`` and ``decoding``: between Python values and framed bytes;
- ``limits``: the bounds of this package.

This package may import ``_common``, ``_kafka``, ``chronik.errors`` and the extension module.
"""
