"""Combines the ``chronik`` markers of a test, its class and its module."""

from __future__ import annotations

from typing import Any, NamedTuple

import pytest

# pytest shows the arguments of frames that are not hidden, and options may contain passwords.
__tracebackhide__ = True


class Markers(NamedTuple):
    """What the markers of one test specify.

    Attributes:
        options: The keywords that apply, except ``inherit``.
        dropped: The options of outer markers that do not apply although no marker says so with ``inherit=False``.
    """

    options: dict[str, Any]
    dropped: list[str]


def combine_markers(item: pytest.Item) -> Markers:
    """Returns the keywords of the closest marker, and with ``inherit=True`` those of the outer ones too."""
    markers = list(item.iter_markers("chronik"))
    options: dict[str, Any] = {}
    inherit = None
    for marker in markers:
        inherit = marker.kwargs.get("inherit", inherit)
        if "inherit" in marker.kwargs and not isinstance(inherit, bool):
            raise pytest.UsageError(f"{item.nodeid}: @pytest.mark.chronik(inherit={inherit!r}) must be True or False")
        options = {**marker.kwargs, **options}
        if not inherit:
            break
    # Without its address, the application would connect to some other broker, so `env` is always inherited.
    options["env"] = next((marker.kwargs["env"] for marker in markers if "env" in marker.kwargs), None)
    dropped = {name for marker in markers for name in marker.kwargs} - {*options, "inherit"}
    options.pop("inherit", None)
    return Markers(options, sorted(dropped) if inherit is None else [])


def describe_lost_options(item: pytest.Item, *, has_session_cluster: bool) -> list[str]:
    """Returns a warning for each way in which options of the test's markers have no effect.

    ``has_session_cluster`` is whether the marker's ``topics`` and ``env`` go to the session cluster.
    """
    options, dropped = combine_markers(item)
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
    # A module's marker is not meant for its tests that request no cluster, or start their own.
    has_own_marker = any(marker.name == "chronik" for marker in item.own_markers)
    ignored = options.keys() - {"env", "allow_errors", *(["topics"] if has_session_cluster else [])}
    if ignored and not is_used and ("chronik_session_cluster" in fixtures or has_own_marker):
        texts.append(
            f"the chronik marker sets {', '.join(sorted(ignored))} for chronik_cluster, which the test does not "
            "use; configure the session cluster with chronik_session_options or chronik_config, pass "
            "options to chronik_cluster_factory itself, or drop them with @pytest.mark.chronik(inherit=False)"
        )
    return texts
