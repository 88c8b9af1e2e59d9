"""Certificates for tests, made by openssl."""

import pathlib
import ssl
import subprocess

DAYS = 90  # --status warns of a certificate that expires within 14 days.


def openssl(*arguments: str) -> None:
    subprocess.run(["openssl", *arguments], check=True, capture_output=True)


class Authority:
    """Signs certificates."""

    def __init__(self, folder: pathlib.Path, name: str) -> None:
        self._folder = folder / name
        self._folder.mkdir()
        self.certificate = self._folder / "ca.crt"
        self._key = self._folder / "ca.key"
        openssl(
            *("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"),
            *("-subj", f"/CN={name}", "-days", str(DAYS), "-keyout", str(self._key)),
            *("-out", str(self.certificate)),
        )

    def sign(self, name: str, extensions: str = "subjectAltName=IP:127.0.0.1", days: int = DAYS) -> tuple[str, str]:
        """A new certificate and its key. `extensions` are lines of OpenSSL's configuration."""
        certificate, key, request = (self._folder / f"{name}.{end}" for end in ("crt", "key", "csr"))
        names = self._folder / "names"
        names.write_text(extensions + "\n")
        openssl(
            *("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"),
            *("-subj", f"/CN={name}", "-keyout", str(key), "-out", str(request)),
        )
        openssl(
            *("x509", "-req", "-in", str(request), "-days", str(days), "-CA", str(self.certificate)),
            *("-CAkey", str(self._key), "-CAcreateserial", "-extfile", str(names)),
            *("-out", str(certificate)),
        )
        return str(certificate), str(key)

    def anonymous_client(self) -> ssl.SSLContext:
        """The context of a client that trusts this authority, and has no certificate."""
        return ssl.create_default_context(cafile=self.certificate)

    def client(self, name: str, trusted: pathlib.Path | None = None) -> ssl.SSLContext:
        """The context of a client that has a new certificate. It trusts the file `trusted`, or else this authority."""
        context = ssl.create_default_context(cafile=trusted or self.certificate)
        context.load_cert_chain(*self.sign(name))
        return context

    def directives(self, name: str, days: int = DAYS) -> list[tuple[str, str]]:
        """The directives of a server or tool that has a new certificate, and trusts this authority."""
        certificate, key = self.sign(name, days=days)
        return [("tls-cert-file", certificate), ("tls-key-file", key), ("tls-ca-cert-file", str(self.certificate))]
