"""Issues the certificates that the chart does not generate."""

from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from kube import Object, manifest


def tls_secret(name: str, host: str, days_left: int) -> Object:
    """Returns a Secret with a certificate of 90 days for `host`, and with the new CA that has signed it."""
    ca_key, key = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
    end = datetime.now(UTC) + timedelta(days=days_left)

    def issue(subject: str, owner: ec.EllipticCurvePrivateKey, extension: x509.ExtensionType) -> str:
        builder = x509.CertificateBuilder(
            issuer_name=x509.Name.from_rfc4514_string("CN=trial"),
            subject_name=x509.Name.from_rfc4514_string(f"CN={subject}"),
            public_key=owner.public_key(),
            serial_number=x509.random_serial_number(),
            not_valid_before=end - timedelta(days=90),
            not_valid_after=end,
        )
        signed = builder.add_extension(extension, critical=False).sign(ca_key, hashes.SHA256())
        return signed.public_bytes(serialization.Encoding.PEM).decode()

    pem = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    files = {
        "ca.crt": issue("trial", ca_key, x509.BasicConstraints(ca=True, path_length=None)),
        "tls.crt": issue(host, key, x509.SubjectAlternativeName([x509.DNSName(host)])),
        "tls.key": pem.decode(),
    }
    return manifest("Secret", name, stringData=files)
