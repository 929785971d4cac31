"""Writes the files from which a client program reads a user's settings, based on `Cluster.client_config`."""

import json
from pathlib import Path

import chronik

TOKEN_MECHANISM = "OAUTHBEARER"
MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", TOKEN_MECHANISM)


def write_json(file: Path, cluster: chronik.Cluster, user: str, **options: str) -> None:
    """Writes librdkafka settings as JSON, which each program translates for its own client.

    The `oauth_cb` callback cannot be serialized, so the token that it returns is stored under `token`.
    """
    settings = cluster.client_config(user, **options)
    if "oauth_cb" in settings:
        settings["token"], _ = settings.pop("oauth_cb")("")
    file.write_text(json.dumps(settings))


def write_properties(file: Path, cluster: chronik.Cluster, user: str, **options: str) -> None:
    """Writes the Java client's settings as a properties file."""
    settings = cluster.client_config(user, "java", **options)
    # A properties file uses the same escape sequences as a JSON string.
    file.write_text("".join(f"{name}={json.dumps(value)[1:-1]}\n" for name, value in settings.items()))


def token_with_wrong_signature(cluster: chronik.Cluster, user: str) -> str:
    """Returns a token for the user that carries the signature of another token.

    A client can detect an expired token itself, but only the cluster can detect a wrong signature.
    """
    claims, _ = cluster.token(user).rsplit(".", 1)
    _, signature = cluster.token(f"not-{user}").rsplit(".", 1)
    return f"{claims}.{signature}"
