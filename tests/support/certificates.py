"""Creates certificates and signed tokens with the `openssl` command, as an operator would."""

import base64
import json
import shutil
import subprocess
import time
from pathlib import Path

import pytest

needs_openssl = pytest.mark.skipif(not shutil.which("openssl"), reason="openssl is missing")
NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


def openssl(folder: Path, command: str, data: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *command.split()], cwd=folder, input=data, capture_output=True, check=True).stdout


class CertificateAuthority:
    """A self-signed CA that keeps its key and the certificates it issues in a new directory."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self.folder, self.certificate = folder, folder / "ca.pem"
        openssl(folder, f"req -x509 {NEW_KEY} -subj /CN={folder.name} -days 365 -keyout ca.key -out ca.pem")

    def issue(
        self,
        name: str,
        hosts: str = "IP:127.0.0.1,DNS:localhost",
        convert: str = "pkey",
        *,
        days: int = 365,
        extension: str = "",
        subject: str = "",
    ) -> Path:
        """Issues a certificate and returns a PEM file that contains the private key followed by the certificate.

        `convert` is the openssl subcommand that writes the key, which selects its format and encryption.
        """
        request = openssl(self.folder, f"req {NEW_KEY} -subj {subject or '/CN=' + name} -keyout {name}.key")
        (self.folder / "extensions").write_text(f"subjectAltName={hosts}\n{extension}")
        sign = f"x509 -req -days {days} -CA ca.pem -CAkey ca.key -CAcreateserial -extfile extensions"
        store = self.folder / f"{name}.pem"
        store.write_bytes(openssl(self.folder, f"{convert} -in {name}.key") + openssl(self.folder, sign, request))
        return store

    def revoke(self, store: Path) -> Path:
        """Revokes the certificate in `store`. Returns a file with two CRLs, from before and after the revocation."""
        (self.folder / "index").touch()
        (self.folder / "number").write_text("01\n")
        (self.folder / "ca.cnf").write_text("[own]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\n")
        command = "ca -config ca.cnf -name own -cert ca.pem -keyfile ca.key"
        before = openssl(self.folder, f"{command} -gencrl -crldays 1")
        openssl(self.folder, f"{command} -revoke {store.name}")
        (self.folder / "revoked.pem").write_bytes(before + openssl(self.folder, f"{command} -gencrl -crldays 1"))
        return self.folder / "revoked.pem"


class TokenKey:
    """The RSA signing key of an OAuth identity provider. `key_set` is its public key as a JWKS document."""

    def __init__(self, folder: Path, id: str) -> None:
        self._folder, self._id = folder, id
        openssl(folder, f"genrsa -out {id}.key 2048")
        modulus = openssl(folder, f"rsa -in {id}.key -noout -modulus").decode().removeprefix("Modulus=")
        self.key_set = json.dumps(
            {"keys": [{"kty": "RSA", "kid": id, "e": "AQAB", "n": _base64url(bytes.fromhex(modulus))}]}
        )

    def token(self, user: str) -> str:
        now = int(time.time())
        parts = ({"alg": "RS256", "kid": self._id}, {"sub": user, "iat": now, "exp": now + 3600})
        signed = ".".join(_base64url(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{_base64url(openssl(self._folder, f'dgst -sha256 -sign {self._id}.key', signed.encode()))}"


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")
