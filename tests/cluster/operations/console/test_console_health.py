"""The health of lambdas on the Pipelines page."""

import pytest
from delivery_kit import Feeder
from lambda_upload import install_lambda

SOURCE = """
import time
from sluice_lambda import config, on_key

pause = config()["pause"]

@on_key("health/gate")
def run(event, context):
    time.sleep(pause)
"""


@pytest.mark.deep
def test_the_page_names_failures_and_limits(page, lan):
    for name, pause in (("tracker", 0.3), ("spotter", "no number")):
        install_lambda(lan, name, SOURCE, order="latest", config={"pause": pause})
    with Feeder(lan, ["health/gate"], 0.05):
        page.open(lan.http_port, "pipelines?lambda=spotter")
        page.see("#overview .notice.bad", "spotter has failed in")
        page.see("#health", "Degraded")
        page.see("#lambdas", "a key has one run at a time")
    for name in ("tracker", "spotter"):
        lan.cli("lambda", "rm", name)
