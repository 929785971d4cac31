"""The methods of ``chronik.Cluster`` for authentication, TLS and ACLs."""

from collections.abc import Sequence
from typing import Any, get_args

from .._common.durations import Duration
from .._common.suggestions import did_you_mean
from .._kafka.protocol.security import MECHANISMS, OAUTHBEARER
from ..acl import Acl, validate_acls
from ..errors import InvalidValueError
from ..fault import Fault
from . import auth, options
from .faults import Kind
from .listeners import default_protocol
from .mixin import ClusterBase
from .option_types import ClientCertificate, ClientLibrary, SaslMechanism, ServerCertificate

TOKEN_SECONDS_MAX = 10 * 365 * 86_400.0
_DEFAULT_CLIENT = "confluent-kafka"


class Security(ClusterBase):
    """Client settings, passwords, tokens, ACLs and certificates."""

    _users: dict[str, str]

    def client_config(
        self,
        user: str | None = None,
        client: ClientLibrary | None = None,
        *,
        mechanism: SaslMechanism = "SCRAM-SHA-256",
        certificate: ClientCertificate = "valid",
        token: str | None = None,
        check_revocation: bool = False,
    ) -> dict[str, Any]:
        """Builds the settings with which a client connects to this cluster, including the bootstrap servers.

        Args:
            user: The user to authenticate as. Required with SASL, unless ``token`` is given. With ``security="SSL"``
                the client gets a certificate for this user, which is required unless ``ssl.client.auth`` is changed.
            client: The library whose setting names to use. The default is ``"confluent-kafka"``.
            mechanism: The SASL mechanism. With ``"OAUTHBEARER"`` the client gets a new token whenever it requests one,
                except for a Java client, which reads one token from a file.
            certificate: The kind of client certificate, for ``security="SSL"``.
            token: A fixed token from :meth:`token`. It is used only with ``mechanism="OAUTHBEARER"``.
            check_revocation: Whether the client rejects nodes whose certificate is revoked. This requires TLS, and is
                not supported for Java.

        Returns:
            A configuration dict for confluent-kafka, keyword arguments for kafka-python and aiokafka, or properties for
                Java.

        Raises:
            InvalidValueError: The cluster needs a user and none is given, the user has no password, the name of a
                library was passed as ``user``, or the cluster uses TLS with a key store from ``config``.

        Example:
            producer = Producer(cluster.client_config("alice"))
            consumer = KafkaConsumer("orders", **cluster.client_config("bob", client="kafka-python"))
        """
        engine = self._runtime.running_engine()
        library = self._client_library(user, client)
        options.choice("mechanism", mechanism, MECHANISMS)
        options.choice("certificate", certificate, get_args(ClientCertificate))
        _, protocol = default_protocol(self._runtime.options)
        uses_sasl = protocol.startswith("SASL_")
        by_token = uses_sasl and mechanism == OAUTHBEARER
        by_password = uses_sasl and not by_token
        if user is None:
            if by_password or (by_token and token is None) or self._requires_certificate():
                raise self._missing_user_error(f"client_config({self._example_user()!r}, client={library!r})")
        elif by_password:
            self._password(user)
        is_encrypted = protocol.endswith("SSL")
        certified_key = None
        if is_encrypted and not uses_sasl and user is not None:
            certified_key = engine.client_certificate(options.text("user", user), certificate)
        name = "ANONYMOUS" if user is None else user
        identity = auth.ClientIdentity(
            bootstrap_servers=self.bootstrap_servers,
            protocol=protocol,
            user=name,
            password=self._users[name] if by_password else None,
            token=(lambda: self.token(name) if token is None else token) if by_token else None,
            mechanism=mechanism,
            ca_certificate=engine.trusted_certificate() if is_encrypted else None,
            certified_key=certified_key,
            revocation_list=engine.revocation_list() if check_revocation else None,
            write_file=self._runtime.client_file,
        )
        return auth.CLIENTS[library](identity)

    def schema_registry_config(self, user: str | None = None) -> dict[str, Any]:
        """Builds the settings with which confluent-kafka's ``SchemaRegistryClient`` connects to this cluster.

        Args:
            user: The user to authenticate as, by password with SASL and by certificate with ``security="SSL"``.

        Returns:
            The URL, and the credentials and CA certificate if the cluster needs them. The certificate files are
                deleted when the cluster stops.

        Raises:
            ClusterStateError: The cluster was created without ``schema_registry=``.
            InvalidValueError: The cluster needs a user and none is given, or the user has no password.

        Example:
            registry = SchemaRegistryClient(cluster.schema_registry_config("alice"))
        """
        runtime = self._runtime
        settings = {"url": runtime.schema_registry_url()}
        _, protocol = default_protocol(runtime.options)
        uses_sasl = protocol.startswith("SASL_")
        if user is None:
            if uses_sasl or self._requires_certificate():
                raise self._missing_user_error(f"schema_registry_config({self._example_user()!r})")
        elif uses_sasl:
            settings["basic.auth.user.info"] = f"{user}:{self._password(user)}"
        elif protocol == "SSL":
            certified_key = runtime.running_engine().client_certificate(options.text("user", user), "valid")
            settings["ssl.certificate.location"] = str(runtime.client_file(certified_key.certificate))
            settings["ssl.key.location"] = str(runtime.client_file(certified_key.key))
        if protocol.endswith("SSL"):
            settings["ssl.ca.location"] = str(runtime.client_file(runtime.running_engine().trusted_certificate()))
        return settings

    def _example_user(self) -> str:
        return next(iter(self._users), "alice")

    def _missing_user_error(self, example: str) -> InvalidValueError:
        return InvalidValueError(
            "user is required, because the cluster authenticates clients "
            f"(security={default_protocol(self._runtime.options)[1]!r}); pass one, as in {example}"
        )

    def _password(self, user: str) -> str:
        if user not in self._users:
            known = ", ".join(map(repr, self._users)) or "none"
            remedy = did_you_mean(str(user), self._users) or "; add the user with set_password()"
            raise InvalidValueError(f"user={user!r} has no password (users with a password: {known}){remedy}")
        return self._users[user]

    def _client_library(self, user: str | None, client: str | None) -> str:
        """Returns the requested library, and rejects the name of a library that was passed in place of the user."""
        if client is not None:
            return options.choice("client", client, tuple(auth.CLIENTS))
        if user != _DEFAULT_CLIENT and user in tuple(auth.CLIENTS) and user not in self._users:
            raise InvalidValueError(
                f"user={user!r} is the name of a client library; use client_config(client={user!r}), "
                "or pass both user and client"
            )
        return _DEFAULT_CLIENT

    def _requires_certificate(self) -> bool:
        given = self._runtime.options
        listener, protocol = default_protocol(given)
        default = given.config.get("ssl.client.auth", "required" if given.security else "none")
        client_auth = given.config.get(f"listener.name.{listener.lower()}.ssl.client.auth", default)
        return protocol == "SSL" and client_auth == "required"

    def token(self, user: str, lifetime: Duration = 3600.0) -> str:
        """Issues a token for ``OAUTHBEARER`` authentication.

        Args:
            user: The user that the token identifies.
            lifetime: How long the token is valid by the broker clock, in seconds or as a ``timedelta``. A negative
                lifetime gives an expired token.

        Returns:
            A signed JSON Web Token (JWT).

        Raises:
            InvalidValueError: The cluster has no SASL listener, or verifies tokens with a key set from ``config``.

        Example:
            expired = cluster.token("alice", lifetime=timedelta(hours=-1))
            settings = cluster.client_config(mechanism="OAUTHBEARER", token=expired)
        """
        seconds = options.duration("lifetime", lifetime, -TOKEN_SECONDS_MAX, TOKEN_SECONDS_MAX)
        return self._runtime.running_engine().token(options.text("user", user), round(seconds * 1000))

    def set_password(self, user: str, password: str | None) -> None:
        """Adds a user, changes a password or deletes a user.

        Authenticated connections stay open after a new password, but not after the deletion of their user.

        Args:
            user: The user name.
            password: The new password, or None to delete the user.

        Raises:
            InvalidValueError: The user name or the password is empty.
            KafkaError: The user to delete does not exist.

        Example:
            cluster.set_password("alice", "rotated")
        """
        __tracebackhide__ = True  # pytest would show the password
        engine = self._runtime.running_engine()
        checked = options.validate_users({user: password}) if password is not None else {}
        engine.set_password(options.text("user", user), password)
        self._users = {name: known for name, known in self._users.items() if name != user} | checked

    def add_acls(self, acls: Sequence[Acl]) -> None:
        """Adds ACLs, and waits until every node enforces them.

        Args:
            acls: The entries to add.

        Raises:
            KafkaError: Authorization is disabled, because the cluster was created without ``acls=``.

        Example:
            cluster.add_acls([chronik.Acl("alice", "write", topic="orders")])
        """
        self._runtime.running_engine().add_acls(validate_acls("acls", acls))

    def remove_acls(self, acls: Sequence[Acl]) -> None:
        """Removes ACLs. A client that loses a permission gets an error for its next request.

        Args:
            acls: The entries to remove.

        Raises:
            InvalidValueError: An entry does not exist. The other entries are still removed.
            KafkaError: Authorization is disabled, because the cluster was created without ``acls=``.

        Example:
            cluster.remove_acls([chronik.Acl("alice", "write", topic="orders")])
        """
        self._runtime.running_engine().remove_acls(validate_acls("acls", acls))

    def use_certificate(self, certificate: ServerCertificate) -> Fault:
        """Changes the TLS certificate that the nodes present to new connections.

        Args:
            certificate: ``"valid"``, ``"expired"``, ``"wrong-host"`` or ``"revoked"``.

        Returns:
            The fault.

        Raises:
            InvalidValueError: The cluster does not generate its own certificates. That requires ``security="SSL"`` or
                ``"SASL_SSL"``, and no key store in ``config``.

        Example:
            cluster.use_certificate("expired")
        """
        options.choice("certificate", certificate, get_args(ServerCertificate))
        setting = None if certificate == "valid" else certificate
        return self._inject(f"{certificate} certificate", Kind.CERTIFICATE, {(): setting})
