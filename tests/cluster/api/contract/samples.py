"""Arguments that pass validation for any operation of the table. They name nothing that exists, and change no node."""

KEY = "team/sample"
BY_TYPE = {"text": "0" * 32, "name": "sample", "key": KEY, "prefix": f"{KEY}/", "pool": f"{KEY}/pool", "flag": False,
           "fraction": 0.5, "numbers": [63], "texts": [], "time": 1_700_000_000 * 10**9, "document": {}, "bytes": b"x"}
BY_OPERATION = {
    "aggregateKey": {"step": "1000ns"},
    "aggregatePrefix": {"step": "1000ns"},
    "snapshot": {"keys": [KEY]},
    "batch": {"operations": [(KEY, b"x")]},
    "putMany": {"records": [(KEY, b"x")]},
    "influxWrite": {"db": KEY, "points": b"m v=1"},
    "influxWriteV2": {"bucket": KEY, "points": b"m v=1"},
    "pipeline": {"pipeline": {"puts": [{"key": KEY, "data": ""}]}},
    "watch": {"prefix": f"{KEY}/"},
    "preview": {"preview": {"entries": []}},
    "putPool": {"policy": {"kind": "volatile", "shards": 1}},
    "uploadLambda": {"name": "sample", "file": b"\x00"},
    "getConsoleFile": {"file": "app.js"},
    "addNode": {"id": 1},
    "expireToken": {"id": "0" * 20},
    "revokeToken": {"id": "0" * 20},
    "transferLead": {"from": 63},
    "putRule": {"rule": {"watch": KEY, "above": 1}},
    "labelVersion": {"set": ["a=b"]},
    "withdraw": {"to": "2001-01-01T00:00:00Z"},
}


def sample_arguments(operation):
    arguments = {}
    for index, parameter in enumerate(operation["parameters"]):
        if parameter["required"] or parameter["type"] == "bytes" or (index == 0 and operation["scope"] == "target"):
            if parameter["type"] == "number":
                arguments[parameter["name"]] = min(parameter["high"], 63)
            else:
                arguments[parameter["name"]] = parameter["choices"][0] if parameter["choices"] else BY_TYPE[parameter["type"]]
    arguments.pop("file", None)
    return arguments | BY_OPERATION.get(operation["name"], {})
