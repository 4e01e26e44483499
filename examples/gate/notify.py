"""Posts each alert, and each loss and return of an input, to a webhook."""

import json
from urllib.request import Request, urlopen

from sluice_lambda import Context, Object, config, on_key, on_prefix

WEBHOOK = config()["webhook"]


@on_key("gate/alerts")
@on_prefix("notices/")
def notify(event: Object, context: Context) -> None:
    body = json.dumps({"text": event.decode(dict)["message"]}).encode()
    urlopen(Request(WEBHOOK, body, {"Content-Type": "application/json", "Idempotency-Key": event.id}), timeout=3).close()
