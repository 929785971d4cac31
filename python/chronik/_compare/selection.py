"""Which topics, groups, settings and ACLs a comparison covers."""

import fnmatch
import re
from collections.abc import Collection, Iterable
from typing import NamedTuple

from .._kafka.client.acls import AclEntry

# The topics in which MirrorMaker 2 keeps its state. Each name contains the alias of a cluster.
_MIRROR_MAKER_TOPIC = re.compile(r"mm2-(?:configs|offsets|status|offset-syncs)\.(.+)\.internal")


class Names:
    """The names that match an included pattern, or any name if there is none, and that match no excluded pattern."""

    def __init__(self, included: Iterable[str] = (), excluded: Iterable[str] = ()) -> None:
        """In a pattern, ``*`` stands for any text, and every other character for itself."""
        self.included = list(included) or ["*"]
        self._included, self._excluded = _compile(self.included), _compile(excluded)

    def __contains__(self, name: str) -> bool:
        return bool(self._included.match(name)) and not self._excluded.match(name)


def _compile(patterns: Iterable[str]) -> re.Pattern[str]:
    # Unlike a plain `.*` for each `*`, fnmatch's expressions do not backtrack exponentially.
    expressions = [fnmatch.translate(re.sub(r"[?\[]", r"[\g<0>]", pattern)) for pattern in patterns]
    return re.compile("|".join(expressions) or "(?!)")


class Selection(NamedTuple):
    """The parts to compare, and the names to compare in them."""

    parts: Collection[str]
    topics: Names
    groups: Names
    settings: Names

    def covers_acl(self, entry: AclEntry) -> bool:
        """Whether an ACL is compared. Only an ACL for a single topic or group that is not selected is left out."""
        names = {"TOPIC": self.topics, "GROUP": self.groups}.get(entry.resource_type)
        is_single = entry.pattern_type == "LITERAL" and entry.resource_name != "*"
        return names is None or not is_single or entry.resource_name in names


def mirror_maker_topics(names: Collection[str]) -> set[str]:
    """Returns those of one cluster's topics that belong to MirrorMaker 2."""
    aliases = {match[1] for name in names if (match := _MIRROR_MAKER_TOPIC.fullmatch(name))}
    # Applications use such names too, so they count only next to MirrorMaker's other topics.
    companions = {
        name for alias in aliases for name in ("heartbeats", f"{alias}.heartbeats", f"{alias}.checkpoints.internal")
    }
    return {name for name in names if name in companions or _MIRROR_MAKER_TOPIC.fullmatch(name)}


def is_mirror_maker_group(name: str, protocol_type: str) -> bool:
    """Whether a group is that of the workers of MirrorMaker 2."""
    return protocol_type == "connect" and name.endswith("-mm2")
