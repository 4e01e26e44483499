"""Trace contexts are stored from cluster level 3 on, and not before.

A founder that has never registered counts as level 1, so it holds the cluster below level 3 as an older release would.
tests/unit/client/test_write.c checks the step from level 2 to level 3 itself.
"""

import pytest
from harness import BUILD
from mixed import RELEASED_LEVEL, RELEASED_NODE_FORMAT, Mixed

TRACEPARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
NONE, ALL = ([None] * 3,) * 2, ([TRACEPARENT] * 3,) * 2


def traces(cluster):
    """The trace contexts of a put, a patch and a delete: in the responses, and in the history."""
    client = cluster.http()
    answers = [
        client.call("PUT", "/v1/objects/cow", b"{}", Content_Type="application/json", traceparent=TRACEPARENT),
        client.call("PATCH", "/v1/objects/cow", b'{"ill":false}', Content_Type="application/merge-patch+json", traceparent=TRACEPARENT),
        client.call("DELETE", "/v1/objects/cow", traceparent=TRACEPARENT),
    ]
    assert all(answer.status in (200, 201) for answer in answers), [answer.body for answer in answers]
    versions = client.call("GET", "/v1/history/cow?order=desc&limit=3").json["versions"]
    assert [each["content_type"] for each in versions if not each["deleted"]] == ["application/json"] * 2, versions
    return [answer.headers["traceparent"] for answer in answers], [each.get("traceparent") for each in versions]


@pytest.mark.deep
def test_traces_are_kept_once_no_node_is_of_a_release_that_knows_none(released):
    cluster = Mixed(released)
    late = cluster.nodes.pop(3)
    with cluster:
        for node in cluster.nodes:
            cluster.run(node, BUILD / "sluiced")
            cluster.wait_ready()
        assert cluster.status()["level"] == 1
        assert traces(cluster) == NONE
        assert {cluster.format_of(node) for node in cluster.nodes} == {1}

        cluster.nodes[3] = late
        late.start()
        cluster.wait_level(RELEASED_LEVEL)
        cluster.wait_for(lambda: traces(cluster) == ALL, 20, "trace contexts are not stored")
        cluster.wait_for(lambda: {cluster.format_of(node) for node in cluster.nodes} == {RELEASED_NODE_FORMAT}, 20,
                         "the format with trace contexts is not written")
        first = cluster.http().call("GET", "/v1/history/cow?order=asc&limit=3").json["versions"]
        assert [each.get("traceparent") for each in first] == [None] * 3
