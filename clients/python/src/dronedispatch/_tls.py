"""The client's certificate and trusted CAs, which are loaded again when their files change."""

import logging
import ssl
from pathlib import Path

from ._settings import File, variable

log = logging.getLogger("dronedispatch")


class Tls:
    """Trusts `ca_file` or `TLS_CA`, and without either the system's CAs. Host names are always verified."""

    def __init__(
        self, ca_file: File | None, cert_file: File | None, cert_key_file: File | None, crl_file: File | None
    ) -> None:
        if not cert_file:
            cert_file, cert_key_file = variable("TLS_CERT"), cert_key_file or variable("TLS_KEY")
        if cert_key_file and not cert_file:
            raise ValueError("cert_key_file (TLS_KEY) is set without cert_file (TLS_CERT); expected both")
        files = (ca_file or variable("TLS_CA"), cert_file, cert_key_file, crl_file or variable("TLS_CRL"))
        # The program may change its directory. Links stay unresolved, because a renewal may redirect them.
        self._files = [Path(file).absolute() if file else None for file in files]
        # One field, so that threads need no lock. Versions are read first, so a change during the load is seen later.
        self._loaded = (self._versions(), _load(*files))
        self._last_error = ""

    def context(self) -> ssl.SSLContext:
        """The settings for a new connection. Damaged or half-replaced files leave the previous ones in use."""
        if (versions := self._versions()) != self._loaded[0]:
            try:
                self._loaded, self._last_error = (versions, _load(*self._files)), ""
            except ValueError as error:
                if str(error) != self._last_error:
                    log.warning("the previous TLS files stay in use: %s", error)
                self._last_error = str(error)
        return self._loaded[1]

    def _versions(self) -> list[tuple[int, ...]] | None:
        try:
            stats = [file.stat() for file in self._files if file]
        except OSError:
            return None
        return [(stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns) for stat in stats]


def _load(ca: File | None, cert_file: File | None, cert_key_file: File | None, crl: File | None) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    loading = f"ca_file (TLS_CA): cannot load {str(ca)!r}"
    try:
        if ca:
            context.load_verify_locations(ca)
        else:
            context.load_default_certs()
        if crl:
            loading = f"crl_file (TLS_CRL): cannot load {str(crl)!r}"
            context.load_verify_locations(crl)
            context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF
        if cert_file:
            loading = f"cert_file (TLS_CERT): cannot load {str(cert_file)!r} with the key {str(cert_key_file)!r}"
            # The empty password keeps OpenSSL from prompting on the terminal.
            context.load_cert_chain(cert_file, cert_key_file, password="")
    except OSError as error:
        raise ValueError(f"{loading}: {error.strerror}; expected a PEM file") from None
    return context
