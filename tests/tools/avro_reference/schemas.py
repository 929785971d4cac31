"""Generates random Avro schemas, evolves them as their owners might, and corrupts them."""

import copy
from collections.abc import Iterator
from random import Random
from typing import Any

PRIMITIVES = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
NAMED = ("record", "error", "enum", "fixed")
LOGICAL = (
    {"type": "int", "logicalType": "date"},
    {"type": "int", "logicalType": "time-millis"},
    {"type": "long", "logicalType": "time-micros"},
    {"type": "long", "logicalType": "timestamp-millis"},
    {"type": "long", "logicalType": "timestamp-micros"},
    {"type": "long", "logicalType": "local-timestamp-millis"},
    {"type": "long", "logicalType": "local-timestamp-micros"},
    {"type": "string", "logicalType": "uuid"},
    {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
    {"type": "bytes", "logicalType": "decimal", "precision": 38},
    {"type": "string", "avro.java.string": "String"},
)
JUNK = (
    None,
    True,
    1,
    -1,
    1.5,
    2**31,
    "",
    "a",
    "1a",
    "a-b",
    "a.b",
    "a..b",
    "é",
    "int",
    "NaN",
    [],
    ["a"],
    [1],
    {},
)
ATTRIBUTES = (
    "type",
    "name",
    "namespace",
    "fields",
    "symbols",
    "items",
    "values",
    "size",
    "default",
    "order",
    "aliases",
)
STRAY = (
    ("name", "item"),
    ("namespace", "a"),
    ("doc", "text"),
    ("doc", 1),
    ("size", 4),
    ("symbols", ["A"]),
    ("aliases", [".Old", "a.Old", "Older"]),
    ("default", None),
    ("custom", {"b": 1.0, "a": None}),
)
DEFAULTS = {"null": None, "boolean": True, "int": 1, "long": 2**40, "float": 1.5, "double": 2.5, "array": [], "map": {}}


def kind(schema: Any) -> str:
    return "union" if isinstance(schema, list) else schema["type"] if isinstance(schema, dict) else schema


def slots(parent: Any, key: Any) -> Iterator[tuple[Any, Any]]:
    """Yields the container and the key of the schema `parent[key]` and of every schema in it."""
    yield parent, key
    schema = parent[key]
    if isinstance(schema, list):
        for index in range(len(schema)):
            yield from slots(schema, index)
    elif isinstance(schema, dict):
        for field in schema.get("fields", ()):
            yield from slots(field, "type")
        for nested in ("items", "values"):
            if nested in schema:
                yield from slots(schema, nested)


class Generator:
    """Generates one schema and its variants. Its types have distinct names and can refer to each other."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.full_names: list[str] = []

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def root(self) -> Any:
        return self.named("record", 3, "") if self.chance(0.8) else self.schema(2, "")

    def schema(self, depth: int, namespace: str, *, in_union: bool = False) -> Any:
        choices = ["primitive"] * 3 + ["logical", "enum", "fixed"] + ["reference"] * bool(self.full_names)
        if depth > 0:
            choices += ["record", "record", "array", "map"] + ["union"] * (0 if in_union else 3)
        choice = self.random.choice(choices)
        if choice == "primitive":
            return self.random.choice(PRIMITIVES)
        if choice == "logical":
            return dict(self.random.choice(LOGICAL))
        if choice == "reference":
            return self.random.choice(self.full_names)
        if choice in ("array", "map"):
            return {"type": choice, "items" if choice == "array" else "values": self.schema(depth - 1, namespace)}
        if choice == "union":
            branches = ["null"] * self.chance(0.6)
            for _ in range(self.random.randint(1, 3)):
                branch = self.schema(depth - 1, namespace, in_union=True)
                if kind(branch) in NAMED or kind(branch) not in map(kind, branches):
                    branches.append(branch)
            return branches
        return self.named(choice, depth, namespace)

    def named(self, choice: str, depth: int, namespace: str) -> dict[str, Any]:
        name = f"{choice[0].upper()}{len(self.full_names)}"
        schema: dict[str, Any] = {"name": name, "type": choice}
        if self.chance(0.3):
            namespace = self.random.choice(("a", "a.b", ""))
            schema.update(
                {"name": f"{namespace}.{name}"} if namespace and self.chance(0.5) else {"namespace": namespace}
            )
        self.full_names.append(f"{namespace}.{name}".lstrip("."))
        if self.chance(0.1):
            schema.update({"z": {"b": 1, "a": [None]}, "doc": "text", "aliases": ["Old", "a.Older"]})
        if choice == "enum":
            schema["symbols"] = self.random.sample("ABCD", self.random.randint(1, 3))
            if self.chance(0.3):
                schema["default"] = schema["symbols"][0]
        elif choice == "fixed":
            schema["size"] = self.random.choice((1, 2, 16))
            if schema["size"] == 16 and self.chance(0.5):
                schema.update({"logicalType": "decimal", "precision": 20, "scale": 4})
        else:
            names = self.random.sample("pqrst", self.random.randint(1, 3))
            schema["fields"] = [self.field(name, depth - 1, namespace) for name in names]
        return schema

    def field(self, name: str, depth: int, namespace: str) -> dict[str, Any]:
        field = {"type": self.schema(depth, namespace), "name": name}
        if self.chance(0.4):
            field.update(self.default(field["type"]))
        if self.chance(0.05):
            field.update({"x": 1, "order": self.random.choice(("ascending", "ignore")), "doc": "text"})
        return field

    def default(self, schema: Any) -> dict[str, Any]:
        """Returns `{"default": value}`, or nothing for a type that is given by name."""
        if schema and kind(schema) == "union":
            default = self.default(self.random.choice(schema))
            # Java fails to try an object against a record whose definition is not complete. chronik accepts the schema.
            by_name = any(isinstance(branch, str) and branch not in PRIMITIVES for branch in schema)
            return {} if by_name and isinstance(default.get("default"), dict) else default
        if kind(schema) == "record":
            members = {field["name"]: self.default(field["type"]) for field in schema["fields"]}
            return {"default": {name: one["default"] for name, one in members.items()}} if all(members.values()) else {}
        if kind(schema) == "enum":
            return {"default": schema["symbols"][0]}
        if kind(schema) in ("string", "bytes", "fixed"):
            return {"default": "a" * (schema["size"] if kind(schema) == "fixed" else 1)}
        return {"default": DEFAULTS[kind(schema)]} if kind(schema) in DEFAULTS else {}

    def evolved(self, schema: Any) -> Any:
        """Returns a copy with a few changes, which can also make it invalid."""
        holder = [copy.deepcopy(schema)]
        for _ in range(self.random.choice((1, 1, 1, 2, 3))):
            parent, key = self.random.choice(list(slots(holder, 0)))
            parent[key] = self._changed(parent[key])
            if key == "type" and parent.pop("default", self) is not self:
                parent.update(self.default(parent[key]))
        return holder[0]

    def _changed(self, schema: Any) -> Any:
        if self.chance(0.1):
            return self.schema(1, "")
        if kind(schema) == "union":
            index = self.random.randrange(len(schema) + 1)
            added = self.schema(1, "", in_union=True)
            if schema and kind(schema[-1]) in NAMED and self.chance(0.5):
                # A second branch with the same simple name, so that the reader has two candidates.
                added = {**copy.deepcopy(schema[-1]), "name": "twin." + schema[-1]["name"].rpartition(".")[2]}
                added = self._changed(added)
            longer, shorter = [*schema[:index], added, *schema[index:]], schema[:index] + schema[index + 1 :]
            return self.random.choice((longer, longer, shorter, schema[::-1], *schema[-1:]))
        if self.chance(0.15):
            return ["null", schema]
        if kind(schema) in NAMED:
            self._change_definition(schema)
            return schema
        if kind(schema) in ("array", "map"):
            nested = schema.get("items", schema.get("values"))
            return self.random.choice(({"type": "array", "items": nested}, {"type": "map", "values": nested}, nested))
        related = ("bytes", "string") if kind(schema) in ("bytes", "string") else ("int", "long", "float", "double")
        return self.random.choice((*related, self.random.choice(PRIMITIVES), dict(self.random.choice(LOGICAL))))

    def _change_definition(self, schema: dict[str, Any]) -> None:
        simple = schema["name"].rpartition(".")[2]
        if self.chance(0.3):
            alias = self.random.choice(("", "", "a.", "a.b.", ".")) + simple
            renamed = {"name": schema["name"] + "x"}
            schema.update(self.random.choice((renamed, {**renamed, "aliases": [alias]}, {"name": f"c.{simple}"})))
        elif kind(schema) == "fixed":
            schema["size"] += 1
        elif kind(schema) == "enum":
            schema["symbols"] = self.random.sample("ABCD", self.random.randint(1, 4))
            schema["default"] = schema["symbols"][0]
            if self.chance(0.6):
                del schema["default"]
        elif not schema["fields"] or self.chance(0.35):
            schema["fields"].append(self.field(self.random.choice("uvw"), 1, ""))
        else:
            fields = schema["fields"]
            field = self.random.choice(fields)
            change = self.random.choice(("remove", "remove", "reorder", "rename", "alias", "alias", "error"))
            if change == "remove":
                fields.remove(field)
            elif change == "reorder":
                fields.reverse()
            elif change == "error":
                schema["type"] = "error"
            else:
                if change == "alias":
                    field["aliases"] = sorted({field["name"], self.random.choice(fields)["name"]})
                field["name"] += "x"

    def decorated(self, schema: Any) -> Any:
        """Returns a copy with attributes that schema generators write and Java's parser drops or rewrites."""
        holder = [copy.deepcopy(schema)]
        for parent, key in list(slots(holder, 0)):
            if kind(parent[key]) == "union" or self.chance(0.6):
                continue
            if key == "type" and kind(parent[key]) in ("float", "double"):
                parent["default"] = self.random.choice(("1.5", "2", "1e3", "NaN", "-Infinity", 1, 1e21))
            target = parent[key] = parent[key] if isinstance(parent[key], dict) else {"type": parent[key]}
            for attribute, value in self.random.sample(STRAY, 2):
                if kind(target) not in NAMED or attribute not in ("name", "namespace"):
                    target.setdefault(attribute, value)
        return holder[0]

    def corrupted(self, schema: Any) -> Any:
        """Returns a copy in which one attribute is missing, repeated or arbitrary. It may still be valid."""
        holder = [copy.deepcopy(schema)]
        parent, key = self.random.choice(list(slots(holder, 0)))
        target = parent if key == "type" and self.chance(0.5) else parent[key]
        junk = self.random.choice(JUNK)
        if isinstance(target, dict):
            attribute = self.random.choice([*target, self.random.choice(ATTRIBUTES), "default"])
            if isinstance(target.get(attribute), list) and self.chance(0.5):
                target[attribute] = [*target[attribute], self.random.choice((junk, *target[attribute]))]
            elif self.chance(0.2):
                target.pop(attribute, None)
            else:
                target[attribute] = junk
        else:
            parent[key] = self.random.choice((junk, [target, target], [[target]], {"type": target}))
        return holder[0]
