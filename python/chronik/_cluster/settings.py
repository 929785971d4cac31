"""Translates broker settings that were written for a container or for a single broker into cluster options."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from .._chronik import translate_settings
from ..errors import InvalidValueError
from .listeners import apply_listeners, has_listener_variables
from .options import NODE_ID_MAX, Options

# pytest shows the arguments of frames that are not hidden, and settings may contain passwords.
__tracebackhide__ = True

_DEFAULT_FIRST_NODE_ID: Final = 1


class IgnoredSettings(NamedTuple):
    """One text for each setting that a cluster does not use."""

    without_effect: list[str]
    overridden: list[str]
    """The settings that contradict an option, another setting or the snapshot."""

    def warnings(self, more_without_effect: list[str]) -> list[str]:
        """Returns the texts to warn with.

        The settings without an effect share one warning, because a pasted compose file has a dozen of them. That
        warning has no heading, so that a warning filter for the first setting matches.
        """
        lines = [*self.without_effect, *more_without_effect]
        return ["\n  ".join(lines), *self.overridden] if lines else self.overridden


def translate(options: Options, *, has_snapshot: bool) -> tuple[Options, IgnoredSettings]:
    """Returns options whose ``config`` has dotted names only, and the settings that were dropped."""
    if not options.config:
        return options, IgnoredSettings([], [])
    listener = options.security or "PLAINTEXT"
    config, ignored, spellings, warnings = translate_settings(list(options.config.items()), listener, {})
    if has_listener_variables(spellings):
        options = apply_listeners(options, config, ignored, spellings, warnings)
    for name in ("log.dir", "log.dirs"):
        if config.pop(name, None) is not None:
            warnings.append(f"{spellings[name]} has no effect in a test cluster; pass data_dir= to store data in files")
    overridden = []
    if has_snapshot:
        for name in ("node.id", "broker.id", "broker.rack"):
            if config.pop(name, None) is not None:
                overridden.append(f"{spellings[name]} has no effect because the snapshot defines the nodes; remove it")
    options = _apply_node_id(options, config, spellings, overridden)
    if rack := config.pop("broker.rack", "").strip():
        if options.racks is None:
            options = options._replace(racks=[rack] * options.nodes)
        elif set(options.racks) != {rack}:
            overridden.append(f"{spellings['broker.rack']} has no effect because racks= is set; remove one of the two")
    return options._replace(config=config), IgnoredSettings(warnings, overridden)


def _apply_node_id(
    options: Options, config: dict[str, str], spellings: Mapping[str, str], overridden: list[str]
) -> Options:
    """Uses ``node.id``, or its older name ``broker.id``, as the id of the first node."""
    decided_by = None if options.first_node_id == _DEFAULT_FIRST_NODE_ID else "first_node_id="
    for name in ("node.id", "broker.id"):
        value = config.pop(name, "-1").strip()
        if value == "-1":  # Kafka's value for "not set"
            continue
        if not (value.isdecimal() and int(value) <= NODE_ID_MAX):
            raise InvalidValueError(f"{spellings[name]}={value!r} is not a node id; expected 0 to {NODE_ID_MAX}")
        if decided_by is None:
            options, decided_by = options._replace(first_node_id=int(value)), spellings[name]
        elif int(value) != options.first_node_id:
            overridden.append(f"{spellings[name]} has no effect because {decided_by} is set; remove one of the two")
    return options
