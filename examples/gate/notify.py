"""Posts each alert, and each loss and return of an input, to a webhook."""

import json
from urllib.request import HTTPRedirectHandler, Request, build_opener

from sluice_lambda import Context, Object, config, on_key, on_prefix

WEBHOOK = config()["webhook"]


class NoRedirect(HTTPRedirectHandler):
    """After a redirect, urllib would drop the body and report success. This makes it an error."""

    def redirect_request(self, *args: object, **names: object) -> None:
        return None


@on_key("gate/alerts")
@on_prefix("notices/")
def notify(event: Object, context: Context) -> None:
    body = json.dumps({"text": event.decode(dict)["message"]}).encode()
    request = Request(WEBHOOK, body, {"Content-Type": "application/json", "Idempotency-Key": event.id})
    build_opener(NoRedirect).open(request, timeout=3).close()
