"""Fits a trajectory to a person's last ten seconds, each time that the person is seen."""

import sluice
from sluice_lambda import Context, Object, on_prefix
from trajectory import fit

WINDOW_NS = 10 * 10**9


@on_prefix("people/positions/")
def refit(event: Object, context: Context) -> None:
    now = event.object_time_ns
    path = context.tensor(event.key, clock="event")[now - WINDOW_NS : now + 1]
    key = "people/trajectories/" + event.key.removeprefix("people/positions/")
    context.put(key, *sluice.encode(fit(path.times, path.numpy())), event_time=now)
