"""Fits a new model to the marks of the alerts, and prints it."""

import json
import sys

import numpy
import sluice

NAMES = ("rms", "crest")


def main() -> None:
    client, rows, labels = sluice.Client(), [], []
    for key in (each.key for each in client.list("features/")):
        versions = list(client.history(key, clock="event"))
        scored = key.replace("features/", "scores/")
        marks = client.marks("bearing", scored, [each.object_time_ns for each in versions])
        alerts = [(int(each["start_ns"]), int(each.get("end_ns", 2**63))) for each in client.list_alerts("bearing", key=scored)]
        for version, mark in zip(versions, marks, strict=True):
            # A reading outside all alerts counts as healthy. One in an unmarked alert says nothing.
            if not numpy.isnan(mark) or not any(start <= version.object_time_ns < end for start, end in alerts):
                rows.append([1, *(version.decode()[name] for name in NAMES)])
                labels.append(mark == 1)
    if not any(labels):
        sys.exit("mark at least one alert as true")

    features, truth, weights = numpy.array(rows), numpy.array(labels), numpy.zeros(len(NAMES) + 1)
    for _ in range(30):  # logistic regression by Newton's method, with a small penalty
        chance = 0.5 + numpy.tanh(features @ weights / 2) / 2
        curvature = features.T * (chance * (1 - chance)) @ features + 0.01 * numpy.eye(len(weights))
        weights += numpy.linalg.solve(curvature, features.T @ (truth - chance) - 0.01 * weights)
    print(json.dumps(dict(zip(("bias", *NAMES), weights.round(3).tolist(), strict=True))))


if __name__ == "__main__":
    main()
