"""When a cow must not be milked."""

from dataclasses import dataclass

FEVER_CELSIUS = 39.5


@dataclass
class Health:
    celsius: float
    treatment: str | None = None


def reason_to_hold(name: str | None, health: Health | None) -> str | None:
    if name is None:
        return "not recognized"
    if health is None:
        return "no health record"
    if health.treatment:
        return f"on {health.treatment}"
    if health.celsius > FEVER_CELSIUS:
        return "fever"
    return None
