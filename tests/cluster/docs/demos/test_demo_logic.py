"""The parts of the demos that need neither a network nor a store."""

import dataclasses
import random

import numpy
import pytest
from dairy.decide.herd import match
from dairy.decide.rules import Health, reason_to_hold
from kit.agreement import agree
from people.fit.trajectory import fit
from people.track.tracker import Tracker

SECOND = 10**9


def box(x, y, height=80):
    return x - 15, y - height, x + 15, y


def numbers(tracker, seconds, *boxes):
    return [track.number for track in tracker.update(round(seconds * SECOND), boxes)]


def times(seconds):
    return numpy.datetime64("2026-05-01", "ns") + (numpy.array(seconds) * SECOND).astype("timedelta64[ns]")


@pytest.mark.parametrize(("name", "health", "reason"), [
    ("Rosa", Health(39.5), None), ("Rosa", Health(39.6), "fever"), ("Rosa", Health(38.5, "penicillin"), "on penicillin"),
    ("Rosa", None, "no health record"), (None, None, "not recognized")])
def test_only_a_known_and_healthy_cow_is_milked(name, health, reason):
    assert reason_to_hold(name, health) == reason


def test_a_name_goes_to_its_best_match_only():
    seen = [{"Alma": 0.8, "Rosa": 0}, {"Alma": 0, "Rosa": 0.6}, {"Alma": 1, "Rosa": 0}]
    assert [each["name"] for each in match(seen, 0.7)] == [None, None, "Alma"]
    assert match(seen[:2], 0.6) == [{"name": "Alma", "similarity": 0.8}, {"name": "Rosa", "similarity": 0.6}]
    assert match([{}], 0.6) == [{"name": None, "similarity": None}]


@pytest.mark.parametrize("seed", range(20))
def test_people_who_cross_keep_their_numbers(seed):
    noise, tracker = random.Random(seed), Tracker()
    for step in range(16):
        walkers = [(1, 100 + 30 * step, 300), (2, 560 - 30 * step, 305)]
        if step:
            noise.shuffle(walkers)
        boxes = [box(x + noise.uniform(-2, 2), y + noise.uniform(-2, 2)) for _, x, y in walkers]
        assert numbers(tracker, 0.4 * step, *boxes) == [number for number, _, _ in walkers]


def test_a_track_survives_a_short_gap_but_not_a_long_one_or_a_jump():
    tracker = Tracker()
    assert numbers(tracker, 0, box(100, 300)) == numbers(tracker, 0.4, box(130, 300)) == [1]
    assert numbers(tracker, 0.8) == []
    assert numbers(tracker, 1.6, box(220, 300)) == numbers(tracker, 1.6, box(220, 300)) == [1]
    assert numbers(tracker, 2.0, box(500, 300)) == [2]
    assert numbers(tracker, 4.0, box(500, 300)) == [3]
    assert numbers(tracker, 0, box(500, 300)) == [4], "a replayed video starts new tracks"


def test_a_fit_recovers_a_curve_from_noisy_positions_at_uneven_times():
    generator = numpy.random.default_rng(0)
    seconds = numpy.sort(generator.uniform(0, 10, 60))
    path = numpy.stack([50 + 40 * seconds, 400 - 30 * seconds + 2 * seconds**2], axis=1)
    trajectory = fit(times(seconds), path + generator.normal(0, 2, path.shape))
    assert numpy.abs(trajectory.at(seconds - seconds[-1]) - path).max() < 3
    assert trajectory.coefficients[1] == pytest.approx([40, -30 + 4 * seconds[-1]], abs=3)
    assert trajectory.error == pytest.approx(2 * 2**0.5, rel=0.25)


@pytest.mark.filterwarnings("error")
def test_few_positions_give_a_point_or_a_line():
    assert fit(times([5]), numpy.array([[1.0, 2]])).coefficients == [[1, 2]]
    assert numpy.allclose(fit(times([5, 5]), numpy.array([[1.0, 2], [3, 2]])).coefficients, [[2, 2]])
    assert numpy.allclose(fit(times([5, 7]), numpy.array([[1.0, 2], [5, 2]])).coefficients, [[5, 2], [2, 0]])


def test_two_runs_agree_apart_from_the_last_digits_of_their_floats():
    def result(similarity, name="Berta", model=1):
        return model, [{"name": name, "similarity": similarity}]

    assert agree(result(0.91286683), result(0.91286677))
    for other in result(0.9129), result(None), result(0.91286683, name="Clara"), result(0.91286683, model=2), (1, []):
        assert not agree(result(0.91286683), other)
    fitted = dataclasses.make_dataclass("Fitted", ["error"])
    assert agree(fitted(6.113483017638649), fitted(6.113483017638643)) and not agree(fitted(6.1), fitted(6.2))
