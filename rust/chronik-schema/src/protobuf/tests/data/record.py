"""Writes recorded.json: the descriptors that protoc makes of the files here, and records that Python encodes.

Needs the packages grpcio-tools, googleapis-common-protos and confluent-kafka[protobuf].
"""

import base64
import importlib
import json
import sys
import tempfile
from pathlib import Path

from google.protobuf import text_format
from grpc_tools import protoc

HERE = Path(__file__).resolve().parent
FILES = ["common", "order", "legacy"]
ORDER = r"""
    id: 18446744073709551615 items { sku: "a" price: -2 } items {} note: "" cash { currency_code: "EUR" units: 3 }
    state: PAID ship_to { city: "Köln" } at { seconds: 1700000000 nanos: 5000 } counts { key: "x" value: 0 }
    by_flag { key: true value { sku: "b" } } wait { seconds: -1 nanos: -500000000 } rank {}
    extra { fields { key: "k"
        value { list_value { values { null_value: NULL_VALUE } values { number_value: 1.5 } } } } }
    packed: [-1, 300] loose: [1, 2] raw: "\377" ratio: 0.25
"""
SEARCH = 'query: "q" Result { rank: 1 } Result { rank: 2 } Cache { hit: false } level: HIGH [legacy.boost]: 7'


def main() -> None:
    """Compiles the files and writes the results in base64."""
    with tempfile.TemporaryDirectory() as output:
        includes = [HERE, HERE.parents[1] / "imports", Path(protoc.__file__).parent / "_proto"]
        files = [f"{name}.proto" for name in [*FILES, "confluent/meta"]]
        assert protoc.main(["protoc", *(f"-I{path}" for path in includes), f"--python_out={output}", *files]) == 0
        sys.path.insert(0, output)
        modules = {name: importlib.import_module(f"{name}_pb2") for name in FILES}
    recorded = {f"{name}.proto": module.DESCRIPTOR.serialized_pb for name, module in modules.items()}
    for text, message in [(ORDER, modules["order"].Order()), (SEARCH, modules["legacy"].Search())]:
        recorded[message.DESCRIPTOR.name] = text_format.Parse(text, message).SerializeToString()
    encoded = {name: base64.b64encode(data).decode() for name, data in recorded.items()}
    (HERE / "recorded.json").write_text(json.dumps(encoded, indent=2) + "\n")


if __name__ == "__main__":
    main()
