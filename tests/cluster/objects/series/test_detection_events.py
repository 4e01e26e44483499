"""A detector's results as events."""

import json
import os
import random

import pytest
import sluice
from lambda_upload import install_lambda

T0, SECOND = 1_700_000_000 * 10**9, 10**9


def pages_of(client, key, **query):
    found = []
    while not found or "cursor" in found[-1]:
        cursor = found[-1]["cursor"] if found else None
        found.append(client.request("GET", f"/v1/detections/{key}", query={"clock": "object", "pause": "5s", "cursor": cursor, **query}))
    return found


def merged(events):
    """Each is [label, first, last, score, version]."""
    found = []
    for event in sorted(events, key=lambda each: each[:2]):
        if found and found[-1][0] == event[0] and event[1] - found[-1][2] <= 5 * SECOND:
            found[-1][2:] = max(found[-1][2], event[2]), *max(found[-1], event, key=lambda each: each[3])[3:]
        else:
            found.append(list(event))
    return found


@pytest.mark.parametrize("labels", [3, 2000])
def test_events_equal_those_that_python_merges(client, pool, labels):
    """A page holds up to about 25,000 of these events, depending on where its last slice ends. 2,000 labels give 40,000."""
    chance = random.Random(os.environ.get("SLUICE_SEED", "1"))
    results, boxes, time = [], [], T0
    for version in range(1, 1500):
        time += chance.choice([1, SECOND, 5 * SECOND, 5 * SECOND + 1])
        found = [{"box": [1, 2.5, 3, 4], "label": f'Bär "{chance.randrange(labels)}', "score": chance.randrange(16) / 16, "more": {"label": "x"}}
                 for _ in range(500 if labels > 3 and version % 15 == 0 else chance.randrange(4))]
        results.append((pool, chance.choice([found, {"model": [], "detections": found}]), time))
        boxes += [[each["label"], time, time, each["score"], version] for each in found]
    client.put_many(results)
    start, end = results[100][2], results[-100][2]
    pages = pages_of(client, pool, **{"from": start, "to": end})
    events = [[[each["label"], int(each["first_ns"]), int(each["last_ns"]), each["score"], each["version"]] for each in page["events"]] for page in pages]
    assert merged(each for page in events for each in page) == merged(each for each in boxes if start <= each[1] <= end)
    assert len(pages) > 1 if labels > 3 else all(merged(page) == sorted(page) for page in events)


def test_labels_are_text_and_other_values_are_reported(client, pool):
    good = {b'\xef\xbb\xbf [ {"box":0} ]\n': ("", None), b'[{"box":0,"label":7,"score":1.23456789012345e-05}]': ("7", 1.23457e-05),
            b'[{"box":0,"label":null,"score":NaN}]': ("", None), b'[{"box":0,"l\\u0061bel":"\\u00e4\\u0000","score":0.9876540000000001}]': ("ä\0", 0.987654),
            b'[{"box":0,"label":"?"}]': ("?", None), b'[{"box":0,"label":"B\xe4r"}]': ("B\ufffdr", None)}
    bad = [b"", b"7", b"{}", b'[{"box":0},{"label":"a"}]', b'[{"box":0},]', b'[{"box":0}]]', b'[{"box":0}', json.dumps([{"box": "x" * 65536}]).encode()]
    for number, value in enumerate([*good, *bad], 1):
        client.put(pool, value, event_time=T0 + number)
        [page] = pages_of(client, pool, **{"from": T0 + number})
        assert [(each["label"], each["score"]) for each in page["events"]] == ([good[value]] if value in good else [])
        assert page.get("skipped_version") == (None if value in good else number)
    client.put(pool, rb'[{"box":0,"label":"foxes"},{"box":0,"label":"/~"}]', event_time=T0)
    client.put(pool, rb'[{"box":0,"label":"f\u006fx"}]', event_time=T0)
    for label in "7", "fox", "foxes", "/~":
        assert [each["label"] for page in pages_of(client, pool, only=label) for each in page["events"]] == [label]
    with pytest.raises(sluice.Invalid, match="pause must be"):
        pages_of(client, pool, pause="5")


def test_a_detector_that_lags_beyond_the_lateness_has_events(cluster, client, pool):
    client.request("PUT", f"/v1/pools/{pool}", json={"shards": 1, "lateness": "300ms"})
    install_lambda(cluster, pool, f"""
import time
from sluice_lambda import on_key

@on_key("{pool}/camera")
def detect(frame, context):
    time.sleep(0.6)
    context.put("{pool}/found", [dict(box=[1, 2, 3, 4], label="fox")], event_time=frame.object_time_ns)
""", deadline_ms=30_000, load_timeout_ms=30_000)
    client.call(f"{pool}/camera", b"frame", result=f"{pool}/found")
    assert [each.time_ns - each.object_time_ns > SECOND // 2 for each in client.history(f"{pool}/found")] == [True]
    [page] = pages_of(client, f"{pool}/found")
    assert [each["label"] for each in page["events"]] == ["fox"] and "closed" not in page


def test_late_results_need_no_request_of_their_own(client, pool):
    key = f"{pool}/found"
    client.put_pool(pool, shards=1, lateness="1h")
    with pytest.warns(sluice.InputWarning):
        client.put(key, [{"box": 0, "label": "fox"}], event_time=T0)
    assert [[each["label"] for each in page["events"]] for page in pages_of(client, key) + pages_of(client, key, late_since=1)] == [["fox"], []]
    with pytest.raises(sluice.Invalid, match="needs clock=object"):
        pages_of(client, key, late_since=1, clock="platform")
