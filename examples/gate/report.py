"""Once a day, sums up the weighings since the previous report."""

from sluice_lambda import Context, Object, config, daily

SETTINGS = config()


def was_reported(weighing: Object, start: int | None) -> bool:
    """A late frame can revise a weighing of the day before."""
    return start is not None and "sluice/replaces" in weighing.labels and weighing.object_time_ns < start


@daily(SETTINGS["at"], time_zone=SETTINGS["zone"])
def report(tick: Object, context: Context) -> None:
    previous = context.get("gate/reports")
    start = previous.object_time_ns + 1 if previous else None
    weights = [each.decode(dict)["kg"] for each in context.range("gate/weighings", start, tick.time_ns)
               if not each.deleted and not was_reported(each, start)]
    context.put("gate/reports", {"vehicles": len(weights), "kg": sum(weights)}, event_time=tick.time_ns)
