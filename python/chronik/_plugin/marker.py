"""Combines the ``chronik`` markers of a test, its class and its module."""

from typing import Any, Final, NamedTuple

import pytest

from .._cluster.launch import parse_variables

# pytest shows the arguments of frames that are not hidden, and options may contain passwords.
__tracebackhide__ = True

# No test passes because it lacks one of these options.
_HARMLESS: Final = frozenset({"inherit", "allow_errors", "name", "timeline", "http"})


class Markers(NamedTuple):
    """What the markers of one test specify.

    Attributes:
        options: The keywords that apply, except ``inherit``.
        dropped: The options of outer markers that do not apply although no marker says so with ``inherit=False``.
        outranked: The options of a parameter's or a subclass's marker that do not apply, because it has no ``inherit``.
    """

    options: dict[str, Any]
    dropped: list[str]
    outranked: list[str]


def combine_markers(item: pytest.Item) -> Markers:
    """Returns the keywords of the closest marker, and with ``inherit=True`` those of the outer ones too."""
    markers = list(item.iter_markers("chronik"))
    by_distance = _markers_by_distance(item)
    closest = by_distance[0].kwargs if by_distance else {}
    # pytest lists the marker of a function before that of its parameter, and that of a base class before its
    # subclass's. Tests may rely on that order, so only `inherit` changes it.
    if "inherit" in closest or closest.keys() == {"faults"}:
        markers = by_distance
    options: dict[str, Any] = {}
    inherit = None
    for marker in markers:
        inherit = marker.kwargs.get("inherit", inherit)
        if "inherit" in marker.kwargs and not isinstance(inherit, bool):
            raise pytest.UsageError(f"{item.nodeid}: @pytest.mark.chronik(inherit={inherit!r}) must be True or False")
        options = {**marker.kwargs, **options}
        # A marker with nothing but a token adds its faults to the test as it was explored.
        if not inherit and marker.kwargs.keys() != {"faults"}:
            break
    # Without its address, the application would connect to some other broker, so `env` is always inherited.
    options["env"] = next((marker.kwargs["env"] for marker in markers if "env" in marker.kwargs), None)
    if token := next((marker.kwargs for marker in by_distance if "faults" in marker.kwargs), None):
        options["faults"] = token["faults"]
    dropped = {name for marker in markers for name in marker.kwargs} - {*options, *_HARMLESS}
    options.pop("inherit", None)
    outranked = {name for name, value in closest.items() if name not in _HARMLESS and options.get(name) != value}
    return Markers(options, sorted(dropped - outranked) if inherit is None else [], sorted(outranked))


def read_options(item: pytest.Item) -> tuple[dict[str, Any], list[str]]:
    """Returns the cluster options of the markers, and the errors that they and the configuration allow."""
    marker = item.get_closest_marker("chronik")
    if marker is not None and marker.args:
        raise pytest.UsageError(f"{item.nodeid}: @pytest.mark.chronik takes keywords only, such as nodes=5")
    keywords = {} if marker is None else combine_markers(item).options
    options = {name: value for name, value in keywords.items() if name not in ("env", "faults")}
    return options, pop_allowed_errors(options, item.config, item.nodeid)


def read_variables(item: pytest.Item) -> dict[str, str] | None:
    """Returns the templates of the marker's ``env=``, or None if there is none."""
    variables = combine_markers(item).options["env"] if item.get_closest_marker("chronik") else None
    return None if variables is None else parse_variables("@pytest.mark.chronik(env=...)", variables)


def pop_allowed_errors(options: dict[str, Any], config: pytest.Config, origin: str) -> list[str]:
    """Removes ``allow_errors`` from the options and returns it, together with ``chronik_allowed_errors``."""
    allowed = options.pop("allow_errors", ())
    if isinstance(allowed, str):
        raise pytest.UsageError(f"{origin}: allow_errors={allowed!r} must be a list of patterns, not a str")
    return [*config.getini("chronik_allowed_errors"), *allowed]


def _markers_by_distance(item: pytest.Item) -> list[pytest.Mark]:
    """Returns the test's markers, from that of its parameter through those of its classes to that of its module."""
    nested: list[Any] = [getattr(getattr(item, "callspec", None), "marks", [])]
    for node in reversed(item.listchain()):
        if isinstance(node, pytest.Class):
            nested += [vars(owner).get("pytestmark", []) for owner in node.obj.__mro__]
        nested.append(node.own_markers)
    marks: list[Any] = [
        getattr(mark, "mark", mark) for group in nested for mark in (group if isinstance(group, list) else [group])
    ]
    return [mark for mark in marks if getattr(mark, "name", None) == "chronik"]


def describe_lost_options(item: pytest.Item, *, has_session_cluster: bool, session_nodes: int | None) -> list[str]:
    """Describes each way in which options of the test's markers have no effect.

    ``has_session_cluster`` is whether the marker's ``topics`` and ``env`` go to the session cluster.
    """
    options, dropped, outranked = combine_markers(item)
    fixtures = getattr(item, "fixturenames", ())
    # `env` alone also starts `chronik_cluster`.
    is_used = "chronik_cluster" in fixtures or (options["env"] is not None and not has_session_cluster)
    if not (is_used or has_session_cluster or "chronik_cluster_factory" in fixtures):
        # The project may have a marker of its own with this name.
        return []
    texts = []
    if dropped:
        texts.append(
            f"the test's chronik marker drops {', '.join(dropped)} of an outer marker; add inherit=True to keep the "
            "outer options, or inherit=False to drop them"
        )
    if outranked:
        texts.append(
            f"the chronik marker of a parameter or a subclass sets {', '.join(outranked)} without effect, because "
            "pytest prefers the marker of the function or the base class; add inherit=True or inherit=False to it"
        )
    # A module's marker is not meant for its tests that request no cluster, or start their own.
    has_own_marker = any(marker.name == "chronik" for marker in item.own_markers)
    ignored = options.keys() - {"env", "faults", *_HARMLESS}
    if has_session_cluster:
        ignored -= {"topics", "nodes"} if options.get("nodes") == session_nodes else {"topics"}
    if ignored and not is_used and ("chronik_session_cluster" in fixtures or has_own_marker):
        texts.append(
            f"the chronik marker sets {', '.join(sorted(ignored))} for chronik_cluster, which the test does not "
            "use; configure the session cluster with chronik_session_options or chronik_config, pass "
            "options to chronik_cluster_factory itself, or drop them with @pytest.mark.chronik(inherit=False)"
        )
    return texts
