"""Certificates for TLS between nodes and gateways."""

import os
import subprocess

from folders import ROOT


def certificates(directory, *names, client=False, days=2):
    subprocess.run([ROOT / "scripts/certificates", *(["--client"] if client else []), directory, *names], check=True, env={**os.environ, "DAYS": str(days)})


def files(directory, name, prefix="SLUICE_TLS_"):
    """The environment of a process with the certificate NAME."""
    return {f"{prefix}CA": f"{directory}/ca.pem", f"{prefix}CERT": f"{directory}/{name}.pem", f"{prefix}KEY": f"{directory}/{name}.key"}
