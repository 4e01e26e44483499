"""A pending timer is part of a backup."""

from backup_tools import Store

REMINDER = """
from sluice_lambda import on_key, on_timer

@on_key("start")
def start(event, context):
    context.set_timer("remind", 2)
    context.put("set", "")

@on_timer("remind")
def remind(event, context):
    context.put("reminded", context.get("start").value)
"""


def test_a_restored_timer_fires_once(tmp_path, backup_kind):
    (tmp_path / "reminder.py").write_text(REMINDER)
    with Store() as store, Store() as target:
        store.works("lambda", "put", tmp_path / "reminder.py")
        store.put("start", "milk")
        store.wait_for(lambda: store.client.get("set").status == 200, 30, "the timer is not set")
        store.backup(*backup_kind, tmp_path / "backup")
        target.works("restore", tmp_path / "backup")
        target.wait_for(lambda: not target.client.call("GET", "/v1/objects?prefix=_sluice/state/").json["objects"], 30, "the timer stays")
        target.wait_for(lambda: target.client.get("reminded").status == 200, 30, "the timer has not run")
        reminded = target.client.get("reminded")
        assert (reminded.body, reminded.headers["Sluice-Version"]) == (b"milk", "1")
