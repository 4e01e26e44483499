"""A build on a system with old libraries."""

import os
import subprocess

from harness import ROOT


def test_make_names_them_before_it_compiles(tmp_path):
    for name, text in {"curl/curlver.h": "#define LIBCURL_VERSION_NUM 0x075100\n", "rocksdb/c.h": "void rocksdb_open(void);\n"}.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text)
    done = subprocess.run(["make", "-j2", "--keep-going", f"BUILD={tmp_path}/build", f"CPPFLAGS=-I{tmp_path}"], cwd=ROOT, env={"PATH": os.environ["PATH"]},
                          capture_output=True, text=True, check=False)
    assert done.returncode != 0 and done.stderr.count("is too old") == 2, done.stderr
    assert "RocksDB 7.8 or later" in done.stderr and "libcurl 7.85 or later" in done.stderr
    assert not list(tmp_path.rglob("*.o"))
