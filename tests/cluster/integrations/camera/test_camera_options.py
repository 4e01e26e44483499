"""The bridge's command line and configuration file, and the separation of FFmpeg from the other programs."""

import shutil
import subprocess

import pytest
from harness import BUILD
from sluice_cli import run_cli

ADDRESS = "rtsp://admin:hunter2@127.0.0.1/a"


def test_only_the_video_program_links_ffmpeg_and_sluice_names_its_package(tmp_path):
    for program in "sluice", "sluiced", "sluice-gateway", "sluice-video":
        assert (b"libavcodec" in subprocess.check_output(["ldd", BUILD / program])) == (program == "sluice-video")
    shutil.copy(BUILD / "sluice", tmp_path)
    assert "install the package sluice-video" in run_cli("clip", "a", "-o", "a.mp4", build=tmp_path, status=1).stderr
    assert "--password-file" in run_cli("bridge", "camera", "--help", build=tmp_path).stdout


def test_a_file_from_windows_with_long_keys_is_read(tmp_path):
    long = "cams/" + "ü" * 200
    (tmp_path / "a.conf").write_text(f'\ufeff[ {long}1 ] # north\r\n  Source = "{ADDRESS}"\r\n  [{long}2]\r\nsource: a.mp4\r\npictures = p ; small\r\n')
    assert run_cli("bridge", "camera", "-c", tmp_path / "a.conf", "--check-config").stdout == f"{long}1\n{long}2, with pictures in p\n"


@pytest.mark.deep
@pytest.mark.parametrize(("given", "cause"), [
    ("", "no camera"), ("[a]\n[b]\nsource=x", "a: the camera has no source"), (f"source={ADDRESS}", "line 1: with --config"),
    ("[a]\nsource=x\n[a]\nsource=y", "used twice"), ("pictures=p\n[a]\nsource=x\n[b]\nsource=y", "used twice"),
    (f"[a]\nsource=x\nsource={ADDRESS}", "line 3: source: it is given twice"), (f"[a]\nbuffer=1M\n {ADDRESS}", "line 3: expected the name of an option"),
    ("[a]\n source=x\n pictures=p\n password = hunter2", "line 4: expected the name of an option"),
    (["x", "a", "--password", "hunter2"], "--password-file"), ([f"--source={ADDRESS}"], "first argument"),
    (["--config", ADDRESS], "takes a file"), (["x", "a", "--url", ADDRESS], "the store's URL"),
    ("[a]\npassword = hunter2", "line 2: expected the name of an option"), ("[a] source=x", "line of its own"),
    ("[a]\npicture-rate = 0,5", "0.0001 to 1000"), (["cams/a", ADDRESS], "segment"), ([ADDRESS], "SOURCE and KEY"),
    ([ADDRESS.replace("2@", "2#@"), "a"], "%23"), ([ADDRESS.replace("rtsp", "rtmp"), "a"], "expected rtsp://"),
    ([ADDRESS.replace("hunter2", "hunter2" * 20), "a"], "127 bytes"), ([ADDRESS, "a", "--loop"], "only for files"),
    ([ADDRESS, "a", "--password-file", "missing"], "No such file"),
])
def test_a_mistake_is_named_without_the_password(tmp_path, given, cause):
    if isinstance(given, str):
        (tmp_path / "a.conf").write_text(given)
        given = ["--config", "a.conf"]
    error = run_cli("bridge", "camera", *given, "--check-config", cwd=tmp_path, status=2).stderr
    assert cause in error and "hunter2" not in error
