"""Counts the versions in each second."""

from sluice_lambda import on_window


@on_window("weights/", size=1)
def count(window, context):
    context.put("windows/" + window.key, f"{window.start_ns} {len(list(window.versions()))}")
