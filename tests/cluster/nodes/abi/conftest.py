import pytest
import sluice
from harness import BUILD


@pytest.fixture(scope="session")
def library():
    return (BUILD / f"libsluice.so.{sluice.__version__}").resolve()


@pytest.fixture
def released_library(release):
    (found,) = release.build.glob("libsluice.so.*")
    return found
