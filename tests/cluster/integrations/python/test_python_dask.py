"""`Tensor.dask` equals `Tensor.numpy`."""

import os
import pickle
from datetime import timedelta

import numpy
import pytest
import video
from training_kit import START, record, run_example

SECOND = timedelta(seconds=1)


def assert_same(lazy, expected):
    computed = lazy.compute()
    assert (lazy.shape, lazy.dtype) == (computed.shape, computed.dtype) == (expected.shape, expected.dtype)
    numpy.testing.assert_array_equal(computed, expected)


@pytest.mark.parametrize("chunks", [None, 1, 3])
def test_chunks_with_and_without_values(store, key, chunks):
    camera, scale = record(store, key)
    for value in {}, {"at": None}, {"at": [1, 2]}, {}:
        store.put(key, value)
    early = slice(START - 4 * 10**9, None, SECOND)
    for tensor, fill in [(camera, None), (camera[early], [7, 8, 9]), (camera.iloc[::-3][:, 0].map(numpy.sum), None), (camera[:START], None),
                         (scale["kg"][early], None), (scale["typo"], -1), (scale["kg"].resample(SECOND).max(), None), (store.tensor(key)["at"], None)]:
        assert_same(tensor.dask(chunks=chunks, fill=fill), tensor.numpy(fill=fill))


def test_mistakes_are_named(store, key):
    camera, scale = record(store, key)
    for chunks in 0, 1.5, "auto", (1, 2):
        with pytest.raises(ValueError, match="number of rows"):
            camera.dask(chunks=chunks)
    with pytest.raises(TypeError, match="not numeric"):
        scale.dask()
    with pytest.raises(ValueError, match="pass fill="):
        camera.at([START - 1, START]).dask(chunks=1).compute()
    store.put(camera.key, numpy.zeros((4, 6, 3), "f4"))
    with pytest.raises(ValueError, match="version 11.* is float32"):
        camera.dask(chunks=5).compute()


def test_a_task_carries_only_its_own_rows(store, key):
    def task_bytes(tensor):
        return len(pickle.dumps(next(iter(tensor.dask(chunks=1).dask.values()))))

    camera, _ = record(store, key)
    assert task_bytes(camera[::SECOND / 100]) < 1.1 * task_bytes(camera[::SECOND])


@pytest.mark.long
@pytest.mark.long
def test_a_cluster_of_processes_reads_on_one_cut(store, key, tmp_path):
    from distributed import Client

    camera, scale = record(store, key)
    tensors = camera.map(lambda frame: frame / 255), scale["kg"][::SECOND], scale["kg"].resample(SECOND).mean()
    pairs = [(each.dask(chunks=2), each.numpy()) for each in tensors]
    store.put(camera.key, numpy.ones((4, 6, 3), "u1"), event_time=START + 1)
    store.put(scale.key, {"kg": 1}, event_time=START + 2 * 10**9)
    with Client(n_workers=2, threads_per_worker=1, host="127.0.0.1", dashboard_address="127.0.0.1:0", worker_dashboard_address="127.0.0.1:0",
                local_directory=tmp_path, timeout=120):
        for lazy, expected in pairs:
            assert_same(lazy, expected)
        assert os.getpid() not in camera.map(lambda _: os.getpid()).dask(chunks=1).compute()


@pytest.mark.deep
def test_chunks_of_a_video_start_between_key_frames(store, key, tmp_path):
    path = video.encode(tmp_path / "gate.mp4", "h264-b")
    video.record(store, path, key)
    lazy = store.tensor(key, clock="event").dask(chunks=7)
    assert_same(pickle.loads(pickle.dumps(lazy)), numpy.stack(video.reference(path)))


@pytest.mark.long
def test_the_example_of_the_guide(store, key, tmp_path):
    assert run_example(store, key, tmp_path, "background.py") == "(4, 6, 3)\n"
