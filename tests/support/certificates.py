"""Certificates for tests: the test's own authority, and the certificates that it signs."""

import os
import ssl
import time

from .process import run, temporary_directory

_EXTENSIONS = "subjectAltName=DNS:localhost,IP:127.0.0.1"
# Python 3.13 verifies strictly, and rejects an authority that does not state what its key is for.
_AUTHORITY_USAGE = "keyUsage=critical,keyCertSign,cRLSign"


class Authority:
    def __init__(self, name="authority", issuer=None):
        """`issuer`: the authority above it, if it does not vouch for itself."""
        self.directory = temporary_directory()
        self.certificate, self._key = self._path("ca.crt"), self._path("ca.key")
        _new_key(self._key)
        run(
            [
                "openssl",
                "req",
                "-x509",
                "-new",
                "-key",
                self._key,
                "-days",
                30,
                "-subj",
                f"/CN={name}",
                "-out",
                self.certificate,
                "-addext",
                _AUTHORITY_USAGE,
            ]
        )
        if issuer is not None:
            issuer.issue(name, extensions=f"basicConstraints=critical,CA:TRUE\n{_AUTHORITY_USAGE}", into=(self.certificate, self._key))

    def _path(self, name):
        return os.path.join(self.directory, name)

    def issue(self, name, days=20, extensions=_EXTENSIONS, into=None):
        """Paths of a certificate and its key. `days` below 0: it has expired. `into`: a pair of paths to replace."""
        certificate, key = into or (self._path(f"{name}.crt"), self._path(f"{name}.key"))
        fresh = self._path("new.crt"), self._path("new.key")
        request, wanted = self._path("new.csr"), self._path("extensions")
        _new_key(fresh[1])
        run(["openssl", "req", "-new", "-key", fresh[1], "-subj", f"/CN={name}", "-out", request])
        with open(wanted, "w") as file:
            file.write(extensions)
        signing = ["openssl", "x509", "-req", "-in", request, "-CA", self.certificate, "-CAkey", self._key, "-CAcreateserial"]
        run([*signing, "-extfile", wanted, *_validity(days), "-out", fresh[0]])
        os.replace(fresh[1], key)
        os.replace(fresh[0], certificate)
        return certificate, key

    def server_options(self, name="server", **options):
        """What a server is started with to use TLS."""
        certificate, key = self.issue(name)
        return {"tls_cert_file": certificate, "tls_key_file": key, "tls_ca_cert_file": self.certificate, **options}

    def client(self, issued=None):
        """For Client(tls=...): trusts this authority, and shows a certificate if there is one."""
        context = ssl.create_default_context(cafile=self.certificate)
        context.check_hostname = False
        if issued:
            context.load_cert_chain(*issued)
        return context

    def arguments(self, issued):
        """For redis-cli and redis-benchmark."""
        return ["--tls", "--cacert", self.certificate, "--cert", issued[0], "--key", issued[1]]


def _validity(days):
    """The versions of OpenSSL that take dates refuse a negative number of days."""
    if days >= 0 or "-not_after" not in run(["openssl", "x509", "-help"]):
        return ["-days", days]
    start, end = (time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + day * 86400)) for day in (days - 1, days))
    return ["-not_before", start, "-not_after", end]


def _new_key(path):
    run(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", path])
