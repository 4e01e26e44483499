"""A forked process lacks the threads that FFmpeg started in its parent."""

import os
import pickle
import subprocess
import sys

import pytest
from harness import ROOT

PROGRAM = """
import gc, io, os, pickle, signal, sys

gc.disable()
store = pickle.load(sys.stdin.buffer)
store.clip(sys.argv[1], io.BytesIO())
camera = store.tensor(sys.argv[1], clock="event")
camera.iloc[0]
if os.fork() == 0:
    signal.alarm(20)
    exec(sys.argv[2])
else:
    sys.exit(os.wait()[1] != 0)
"""


@pytest.mark.parametrize("child", ["del camera, store; gc.collect(); os._exit(0)", "sys.exit(0)"], ids=["drops-it", "exits"])
@pytest.mark.parametrize("kind", ["h264", "h265"])
def test_a_child_that_inherits_a_tensor_does_not_hang(store, recorded, kind, child):
    key, _, _ = recorded(kind)
    subprocess.run([sys.executable, "-c", PROGRAM, key, child], input=pickle.dumps(store),
                   env={**os.environ, "PYTHONPATH": str(ROOT / "python")}, check=True)
