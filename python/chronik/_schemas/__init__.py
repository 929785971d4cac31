"""Keys and values with a schema. The extension module encodes and decodes them; this package finds their schemas.

- ``registry``: a client of the Schema Registry's REST API, over any transport;
- ``sources``: the source of a schema, and the detection of its format;
- ``encoding`` and ``decoding``: between Python values and framed bytes;
- ``decoded``: from a record to the JSON text of its parts;
- ``texts``: from the text of a file to framed bytes;
- ``export_file``: the contents of a registry, and their file;
- ``exporting``, ``import_plan`` and ``importing``: from a registry to those contents, and back;
- ``workers``: their concurrent requests and their progress;
- ``limits``: the bounds of this package.

This package may import ``_common``, ``_kafka``, the modules ``errors``, ``record`` and ``schema``, and the
extension module.
"""
