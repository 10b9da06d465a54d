#!/usr/bin/python3
"""Packs the host's Python into the image python.tar, for readers who have no container engine."""
import hashlib
import io
import json
import platform
import re
import subprocess
import sys
import sysconfig
import tarfile
from pathlib import Path

library = Path(sysconfig.get_path("stdlib"))
unused = re.compile(r"/(test|config-[^/]*|site-packages|ensurepip|idlelib|lib2to3|pydoc_data)/")
files = [str(path) for path in library.rglob("*") if path.is_file() and not unused.search(str(path))]
programs = [sys.executable] + [path for path in files if path.endswith(".so")]
linked = subprocess.run(["ldd", *programs], capture_output=True, text=True).stdout

layer = io.BytesIO()
with tarfile.open(fileobj=layer, mode="w", dereference=True, format=tarfile.GNU_FORMAT) as archive:
    for path in sorted({*files, *programs, *re.findall(r"(/\S+) \(0x", linked)}):
        archive.add(path)

digest = "sha256:" + hashlib.sha256(layer.getvalue()).hexdigest()
architecture = "arm64" if platform.machine() == "aarch64" else "amd64"
config = {"os": "linux", "architecture": architecture, "rootfs": {"type": "layers", "diff_ids": [digest]}}
members = {
    "layer.tar": layer.getvalue(),
    "config.json": json.dumps(config).encode(),
    "manifest.json": json.dumps([{"Config": "config.json", "Layers": ["layer.tar"]}]).encode(),
}
with tarfile.open("python.tar", "w") as archive:
    for name, content in members.items():
        member = tarfile.TarInfo(name)
        member.size = len(content)
        archive.addfile(member, io.BytesIO(content))
