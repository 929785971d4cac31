"""Builds the import graph of a Rust crate's files from the paths in their source, to detect import cycles."""

import collections
import itertools
import operator
import re

TESTS = re.compile(r"#\[cfg\((?:test|all\(test, .*\))\)\]\s*(?:pub\S* )?mod \w+ \{")
COMMENT_OR_VISIBILITY = re.compile(r"//.*|(?<=pub)\(in [\w:]+\)")
PATH = re.compile(r"(?<![\w:])((?:[a-z]\w*::)+)(\{[^;]*?\}(?=;)|\w+|\*)")
# Matches a re-export such as `pub(crate) use child::{A, B};`.
REEXPORT = re.compile(r"\bpub(?:\([^)]*\))? use ((?:\w+::)+)(\{[^;]*\}|\w+);")


def expand_use_tree(braces):
    """Returns each path in a use tree such as `{a::B, c::{D, E}}` as a list of segments."""
    if not braces.startswith("{"):
        return [[braces]]
    depth, item, items = 0, "", []
    for char in braces[1:-1]:
        depth += {"{": 1, "}": -1}.get(char, 0)
        if char == "," and depth == 0:
            items.append(item)
            item = ""
        else:
            item += char
    found = []
    for path in filter(None, map(str.strip, [*items, item])):
        head, inner, rest = path.partition("{")
        names = [name.split(" as ")[0].strip() for name in head.split("::") if name.strip()]
        found += [names + more for more in expand_use_tree(inner + rest)] if inner else [names]
    return found


class Crate:
    """The source text and the imports of each file of a crate, keyed by module path."""

    def __init__(self, source):
        self.texts = {}
        for file in source.rglob("*.rs"):
            path = file.relative_to(source).with_suffix("").parts
            path = path[:-1] if path[-1] in ("mod", "lib") else path
            code = "" if "tests" in file.stem.split("_") else TESTS.split(file.read_text())[0]
            self.texts[path] = COMMENT_OR_VISIBILITY.sub("", code)
        self.reexports = {
            (*module, names[-1]): (*path, *names)
            for module, text in self.texts.items()
            for prefix, braces in REEXPORT.findall(text)
            if (path := self.resolve_path(module, prefix.split("::")[:-1])) is not None
            for names in expand_use_tree(braces)
        }
        self.imports = {module: self.imports_of(module) for module in self.texts}

    def resolve_path(self, module, names):
        """Returns the absolute form of a path written in `module`, or `None` if it leads to another crate."""
        if names[:1] == ["crate"]:
            return tuple(names[1:])
        if up := names.count("super"):
            return (*module[:-up], *names[up:])
        names = names[1:] if names[:1] == ["self"] else names
        return (*module, *names) if (*module, *names[:1]) in self.texts else None

    def defining_module(self, path):
        """Returns the module whose file defines the item at `path`, following any re-exports."""
        while path and path not in self.texts:
            path = self.reexports.get(path, path[:-1])
        return path

    def imports_of(self, module):
        text = self.texts[module]
        found = set()
        for prefix, last in PATH.findall(REEXPORT.sub("", text)):
            if (path := self.resolve_path(module, prefix.split("::")[:-1])) is not None:
                found |= {self.defining_module((*path, *names)) for names in expand_use_tree(last)}
        return found - {module, ()}

    def top_level_imports(self):
        """Returns the import graph in which each child of the crate's root includes its own children."""
        graph = collections.defaultdict(set)
        for module, imported in self.imports.items():
            graph[module[:1]] |= {other[:1] for other in imported} - {module[:1]}
        return graph

    def folder_cycles(self, separate=()):
        """Returns the groups of modules with a common parent that import each other, counting their children's imports.

        A folder in `separate` counts as a sibling of its parent.
        """

        def lift(module):
            folder = next((folder for folder in separate if module[: len(folder)] == folder), None)
            return (*folder[:-2], "/".join(folder[-2:]), *module[len(folder) :]) if folder else module

        graph = collections.defaultdict(set)
        for module, imported in self.imports.items():
            for importer, other in ((lift(module), lift(other)) for other in imported):
                depth = sum(itertools.takewhile(bool, map(operator.eq, importer, other, strict=False))) + 1
                if depth <= min(len(importer), len(other)):
                    graph[importer[:depth]].add(other[:depth])
        return names_of(cycles_in(graph))

    def import_cycles(self, split_types=()):
        """Returns the groups of files that import each other, directly or transitively.

        The methods of each type in `split_types` may be spread over the children of the module that defines it. A cycle
        is accepted if it contains only that module and such children, and disappears without that module.
        """
        return names_of(cycle for cycle in cycles_in(self.imports) if not self.is_split_impl(cycle, split_types))

    def is_split_impl(self, cycle, split_types):
        parent = min(cycle, key=len)
        children = cycle - {parent}
        defined = [name for name in split_types if re.search(rf"\b(?:struct|enum) {name}\b", self.texts[parent])]
        continues_impl = all(
            child[:-1] == parent and any(f"\nimpl {name} {{" in self.texts[child] for name in defined)
            for child in children
        )
        return continues_impl and not cycles_in({child: self.imports[child] & children for child in children})


def names_of(cycles):
    return sorted(sorted("/".join(module) for module in cycle) for cycle in cycles)


def cycles_in(imports):
    """Returns the strongly connected components of an import graph that contain a cycle."""
    reach = {module: reachable_from(module, imports) for module in imports}
    return {
        frozenset(other for other in reached if module in reach.get(other, ()))
        for module, reached in reach.items()
        if module in reached
    }


def reachable_from(module, imports):
    reached, pending = set(), [module]
    while pending:
        new = imports.get(pending.pop(), set()) - reached
        reached |= new
        pending += new
    return reached
