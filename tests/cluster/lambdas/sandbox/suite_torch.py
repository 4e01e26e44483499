"""Debian's torch and OpenBLAS in a sandbox. `make test-libraries` installs them and runs this file."""

from harness import Cluster
from sandbox_kit import Probe, direct

TRAINING = """
    import torch
    torch.manual_seed(1)
    images = torch.rand(64, 1, 16, 16)
    labels = torch.arange(64) % 2
    images[labels == 1, :, 4:12, 4:12] += 1
    model = torch.nn.Sequential(torch.nn.Conv2d(1, 4, 3), torch.nn.ReLU(), torch.nn.Flatten(), torch.nn.Linear(784, 2))
    optimizer = torch.optim.Adam(model.parameters(), 0.01)
    for _ in range(5):
        for batch, wanted in torch.utils.data.DataLoader(torch.utils.data.TensorDataset(images, labels), 16):
            optimizer.zero_grad()
            torch.nn.functional.cross_entropy(model(batch), wanted).backward()
            optimizer.step()
    torch.jit.trace(model, images).save("model.pt")
    scores = torch.jit.load("model.pt")(images)
    int((scores.argmax(1) == labels).sum()), scores[0].tolist()
"""
# As on a machine with 16 CPUs: each thread reserves 128 MiB.
MANY_THREADS = """
    import ctypes, numpy
    ctypes.CDLL("libopenblas.so.0").openblas_set_num_threads(16)
    (numpy.ones((1500, 1500)) @ numpy.ones((1500, 1500)))[7, 7], len(os.listdir("/proc/self/task"))
"""


def test_torch_trains_saves_and_loads_a_model():
    with Cluster(nodes=1) as cluster:
        probe = Probe(cluster, "torch").upload("--load-timeout-ms", 120000, "--deadline-ms", 60000, load="import torch")
        result = probe(TRAINING)
        assert result == direct("/usr/bin/python3", TRAINING) and result[0] == 64
        product, threads = probe(MANY_THREADS)
        assert product == 1500 and threads >= 16
        assert probe.status()["failures"] == 0
