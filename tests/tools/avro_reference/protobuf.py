"""Generates random `.proto` files whose declarations are in any order."""

from random import Random

SCALARS = ("int32", "uint64", "bool", "double", "string", "bytes")
FORMS = ("field", "field", "repeated", "optional", "map", "oneof", "message", "enum", "reserved", "option")
FIELD_OPTIONS = (
    " [deprecated = true]",
    ' [(confluent.field_meta) = { doc: "d", params: [{ key: "b", value: "1" }, { key: "a", value: "2" }] }]',
)


class FileGenerator:
    """Generates one file. Its declarations have distinct names, and its fields can have the types before them."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.is_proto3 = random.random() < 0.7
        self.types = [*SCALARS, "google.protobuf.Timestamp"]
        self.numbers = random.sample(range(1, 2000), 1000)

    def file(self) -> str:
        imports = ['import "google/protobuf/timestamp.proto";', 'import public "google/protobuf/empty.proto";']
        self.random.shuffle(imports)
        declarations = [self.enum("shop"), *(self.message("shop", 2) for _ in range(self.random.randint(1, 2)))]
        self.random.shuffle(declarations)
        syntax = f'syntax = "proto{3 if self.is_proto3 else 2}";'
        return " ".join([syntax, "package shop;", *imports, 'option java_package = "com.shop";', *declarations])

    def message(self, scope: str, depth: int) -> str:
        name = f"M{self.numbers.pop()}"
        self.types.append(f"{scope}.{name}")
        forms = self.random.sample(FORMS, self.random.randint(1, 5))
        return f"message {name} {{ {' '.join(self.member(form, f'{scope}.{name}', depth) for form in forms)} }}"

    def enum(self, scope: str) -> str:
        name = f"E{self.numbers.pop()}"
        self.types.append(f".{scope}.{name}")
        return f"enum {name} {{ {name}_A = 0; {name}_C = 2; {name}_B = 1; }}"

    def member(self, form: str, scope: str, depth: int) -> str:
        match form:
            case "field":
                return self.field("" if self.is_proto3 else "required ")
            case "repeated" | "optional":
                return self.field(f"{form} ")
            case "map":
                number = self.numbers.pop()
                return f"map<string, {self.random.choice(self.types)}> map_{number} = {number};"
            case "oneof":
                return f"oneof choice_{self.numbers.pop()} {{ {self.field('')} {self.field('')} }}"
            case "message" if depth > 0:
                return self.message(scope, depth - 1)
            case "reserved":
                return f'reserved "old"; reserved {self.numbers.pop()}, 3000 to max;'
            case "option":
                return "option deprecated = true;"
        return self.enum(scope)

    def field(self, label: str) -> str:
        number = self.numbers.pop()
        options = self.random.choice(FIELD_OPTIONS) if self.random.random() < 0.05 else ""
        return f"{label}{self.random.choice(self.types)} field_{number} = {number}{options};"
