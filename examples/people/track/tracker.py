"""Follows people from frame to frame: each box continues the track that was heading closest to it."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field

LOST_SECONDS = 1.5
# Distances are in body heights, so that they mean the same near the camera and far from it.
JITTER = 0.3
SPEED_MAX = 1.5  # per second, for a track that has no velocity yet
SPEED_CHANGE_MAX = 0.6  # per second, for the others


@dataclass
class Track:
    number: int
    time_ns: int
    x: float
    y: float
    """The position of the feet, in pixels."""
    height: float
    velocity: tuple[float, float] | None = None

    def seconds_to(self, time_ns: int) -> float:
        return (time_ns - self.time_ns) / 1e9

    def distance(self, seen: "Track") -> float:
        """From the expected position and size, or infinity if a person cannot have come that far."""
        seconds, (vx, vy) = self.seconds_to(seen.time_ns), self.velocity or (0, 0)
        expected = self.x + vx * seconds, self.y + vy * seconds, self.height
        heights = math.dist(expected, (seen.x, seen.y, seen.height)) / max(self.height, 1)
        return heights if heights <= JITTER + seconds * (SPEED_CHANGE_MAX if self.velocity else SPEED_MAX) else math.inf

    def continue_with(self, seen: "Track") -> None:
        if seconds := self.seconds_to(seen.time_ns):
            vx, vy = (seen.x - self.x) / seconds, (seen.y - self.y) / seconds
            before = self.velocity or (vx, vy)
            self.velocity = (before[0] + vx) / 2, (before[1] + vy) / 2
        self.time_ns, self.x, self.y, self.height = seen.time_ns, seen.x, seen.y, seen.height


@dataclass
class Tracker:
    tracks: list[Track] = field(default_factory=list)
    count: int = 0

    def update(self, time_ns: int, boxes: Sequence[Sequence[float]]) -> list[Track]:
        """The track of each box. A box is left, top, right and bottom."""
        self.tracks = [track for track in self.tracks if 0 <= track.seconds_to(time_ns) <= LOST_SECONDS]
        seen = [Track(0, time_ns, (left + right) / 2, bottom, bottom - top) for left, top, right, bottom in boxes]
        pairs = [(track.distance(each), old, new) for old, track in enumerate(self.tracks) for new, each in enumerate(seen)]
        continued: dict[int, int] = {}
        for distance, old, new in sorted(pairs):
            if distance < math.inf and new not in continued and old not in continued.values():
                continued[new] = old
        for new, each in enumerate(seen):
            if new in continued:
                seen[new] = self.tracks[continued[new]]
                seen[new].continue_with(each)
            else:
                self.count += 1
                each.number = self.count
                self.tracks.append(each)
        return seen
