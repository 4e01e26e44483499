"""The readers of /proc tolerate threads and processes that end."""

import os
import subprocess
import threading

from procfs import children_of, state_of, thread_files
from waiting import wait_for


def test_a_thread_that_ends_after_the_listing_is_left_out(monkeypatch):
    stop, listdir = threading.Event(), os.listdir
    thread = threading.Thread(target=stop.wait, daemon=True)
    thread.start()
    assert thread.native_id in thread_files(os.getpid(), "comm")

    def list_then_stop(folder):
        entries = listdir(folder)
        stop.set()
        wait_for(lambda: str(thread.native_id) not in listdir(folder), 30, "the thread still runs")
        return entries

    monkeypatch.setattr(os, "listdir", list_then_stop)
    names = thread_files(os.getpid(), "comm")
    assert os.getpid() in names
    assert thread.native_id not in names


def test_a_child_is_found_until_it_is_reaped():
    with subprocess.Popen(["true"]) as child:
        wait_for(lambda: state_of(child.pid) == "Z", 30, "the child still runs")
        assert child.pid in children_of(os.getpid())
    assert state_of(child.pid) == "X"
    assert child.pid not in children_of(os.getpid())
