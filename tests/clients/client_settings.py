"""The files from which a program takes the settings of a user, made of what `Cluster.client_config` gives."""

from __future__ import annotations

import json
from pathlib import Path

import chronik

TOKEN_MECHANISM = "OAUTHBEARER"
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", TOKEN_MECHANISM)


def write_json(file: Path, cluster: chronik.Cluster, user: str, **options: str) -> None:
    """The settings of librdkafka, which other programs translate; `token` stands for the function that gives one."""
    settings = cluster.client_config(user, **options)
    if "oauth_cb" in settings:
        settings["token"], _ = settings.pop("oauth_cb")("")
    file.write_text(json.dumps(settings))


def write_properties(file: Path, cluster: chronik.Cluster, user: str, **options: str) -> None:
    """The settings of the Java client as they are."""
    settings = cluster.client_config(user, "java", **options)
    # Properties are escaped as the strings of JSON are.
    file.write_text("".join(f"{name}={json.dumps(value)[1:-1]}\n" for name, value in settings.items()))


def token_with_wrong_signature(cluster: chronik.Cluster, user: str) -> str:
    """A token with the signature of another. Unlike one that has expired, only the cluster can tell."""
    claims, _ = cluster.token(user).rsplit(".", 1)
    _, signature = cluster.token(f"not-{user}").rsplit(".", 1)
    return f"{claims}.{signature}"
