"""No team can use up the quotas of the cluster."""

import pytest
from teams_kit import Teams


@pytest.mark.deep
def test_a_team_has_a_share_of_the_quotas_and_the_operator_a_reserve():
    def put(caller, prefix):
        return teams[caller].call("PUT", f"/v1/quotas/{prefix}", {}, Sluice_Timeout="60s")

    with Teams() as teams:
        assert [put("a", f"a/{number}").status for number in range(32)] == [200] * 32
        refusal = put("a", "a/more")
        assert refusal.status == 409 and "at most 32 quotas" in refusal.json["detail"]
        assert [put("a", "a/0").status, put("b", "b/0").status, put("root", "a/more").status] == [200] * 3
        assert all(put("root", f"other/{number}").status == 200 for number in range(192 - 34))
        refusal = put("b", "b/1")
        assert refusal.status == 409 and "reserved" in refusal.json["detail"]
        assert put("root", "b/1").status == 200
