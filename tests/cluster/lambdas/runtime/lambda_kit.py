"""What the tests of lambdas share: the CLI against a cluster, and a lambda's log."""

import http.client


PATIENCE_S = 30


def value(cluster, key):
    """Waits until the object exists."""
    cluster.wait_for(lambda: cluster.http().get(key).status == 200, PATIENCE_S, f"{key} is not written")
    return cluster.http().get(key).body


def log_until(cluster, name, *wanted):
    """The lines of a lambda's log up to the last of those wanted."""
    lines = []
    stream = http.client.HTTPConnection("127.0.0.1", cluster.http_port, timeout=PATIENCE_S / 2)
    try:
        stream.request("GET", f"/v1/lambdas/{name}/log")
        for line in stream.getresponse():
            if line.startswith(b"data: "):
                lines.append(line[6:-1].decode())
            if set(wanted) <= set(lines):
                return lines
            if line.startswith(b":") and lines:  # a keep-alive: the log has been silent for a long time
                break
    except TimeoutError:
        pass
    finally:
        stream.close()
    raise AssertionError(f"the log lacks {set(wanted) - set(lines)}; it ends with {lines[-20:]}")
