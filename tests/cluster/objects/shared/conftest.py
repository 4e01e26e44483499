import pytest
from history_kit import hasty


@pytest.fixture(scope="module")
def site():
    with hasty() as running:
        yield running
