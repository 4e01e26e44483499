"""Draws a site's pools from a seed, and computes which versions their policies promise to keep."""

import dataclasses
import itertools

SECOND = 10**9
VERSION_OVERHEAD = 128  # bytes that size limits add to each version
LARGE_BYTES = 65 << 20
FRAME_BYTES = 100_000


@dataclasses.dataclass(frozen=True)
class Version:
    key: str
    time: int
    digest: str | None  # None for a delete
    size: int = dataclasses.field(default=0, compare=False)


def superseded_since(written):
    """For each write's key and time, the bytes of the versions that it and all later writes superseded."""
    costs, current = [], {}
    for version in written:
        costs.append(current.get(version.key, 0))
        current[version.key] = version.size + VERSION_OVERHEAD
    sums = itertools.accumulate(reversed(costs))
    return {(version.key, version.time): total for version, total in zip(reversed(written), sums, strict=True)}


@dataclasses.dataclass
class Pool:
    prefix: str
    policy: dict
    sizes: tuple = ()  # of the values that its writer puts; it has no writer without any
    keys: int = 3
    pause: float = 0.1
    deletes: float = 0.0

    @property
    def kind(self):
        return self.policy.get("kind", "persistent")

    def promised(self, written, now):
        """The versions of `written`, which is in commit order, that must be readable at `now`."""
        limits = self.policy.get("retention", {})
        ttl = int(limits.get("ttl", "0s")[:-1]) * SECOND
        age = int(limits.get("age", "0s")[:-1]) * SECOND
        share = limits.get("bytes", limits.get("max_bytes", 0)) // self.policy["shards"]
        successors, since, superseded = {}, 0, superseded_since(written)
        for version in reversed(written):
            later = successors.setdefault(version.key, [])
            since += version.size + VERSION_OVERHEAD
            live = not later and version.digest is not None
            replaced = later[-1] if later and version.digest else version.time  # a deleted key can go before it is written again
            may_go = (len(later) >= limits.get("count", len(written)),
                      limits.get("count") == 1 and not live,
                      ttl and version.time + ttl <= now,
                      age and not live and replaced + age <= now,
                      "bytes" in limits and not live and superseded[version.key, replaced] > share,
                      "max_bytes" in limits and (not live or since > share))
            if not any(may_go):
                yield version
            later.append(version.time)


def draw_retention(random):
    return random.choice([
        {}, {"count": 1}, {"count": random.randint(2, 9)}, {"age": f"{random.randint(2, 40)}s"}, {"bytes": random.choice((2000, 2_000_000))},
        {"ttl": f"{random.randint(2, 40)}s"}, {"max_bytes": random.choice((5000, 1_000_000))}, {"count": 5, "age": "20s"}])


def draw_pools(random):
    """Parents come before the pools inside them. The mirror copies farm/."""
    def policy(**fields):
        return {"shards": random.randint(1, 2)} | {name: value for name, value in fields.items() if value}

    pools = [
        Pool("farm", policy(retention=draw_retention(random)), (20, 3000), deletes=0.1),
        Pool("farm/readings", policy(), (20,), pause=0.2),
        Pool("farm/scales", policy(lateness=2 * SECOND), (20,), keys=2, pause=0.2),
        Pool("farm/evidence", policy()),
        Pool("farm/status", policy(retention={"count": random.randint(1, 5)}), (20,), keys=2),
        Pool("farm/camera", policy(kind="volatile", retention={"count": random.randint(1, 30)}), (FRAME_BYTES,), keys=2),
        Pool("farm/bell", policy(kind="trigger"), (20,), pause=0.5),
        Pool("farm/rented", policy(retention={"count": 2}), (3000,), keys=20, pause=0.2, deletes=0.2),
    ]
    for number in range(random.randint(2, 4)):
        parent = random.choice([pool for pool in pools if pool.prefix != "farm/rented"])
        sizes = random.choice(((20,), (20, 600, 5000), (20, 40_000, FRAME_BYTES), (20, 20, 20, 600, 600, 5000, 40_000, 1_200_000)))
        pools.append(Pool(f"{parent.prefix}/p{number}", policy(kind=random.choice(("persistent", "persistent", "volatile")), retention=draw_retention(random)),
                          sizes, keys=random.choice((1, 4, 200)), pause=0.2, deletes=random.choice((0, 0.15))))
    if random.random() < 0.4:
        pools.append(Pool("farm/clips", {"shards": 1, "retention": random.choice(({"count": 1}, {"max_bytes": 100_000_000}))}, (LARGE_BYTES,), keys=1, pause=45))
    return [*pools, Pool("weights", policy(lateness=2 * SECOND)), Pool("jobs", {"shards": 1}, (20,), pause=0.5), Pool("frames", policy(retention={"count": 1}))]
