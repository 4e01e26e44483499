"""Checks Promela models with spin, and that the checks can fail: what the run scripts beside the models share.

Each model is searched whole in its small scopes: no assertion may fail. With each planted mistake (a -D flag) one must. The
inlines and fields of the models have to exist in the C sources of the folder above.
"""
import os
import re
import shutil
import subprocess
import sys
import time

MEGABYTES_MAX = 8000
SECONDS_MAX = 170


def names_missing(here, model, own):
    """Inlines and typedef fields that the C sources do not know."""
    folder = os.path.dirname(here)
    source = "".join(open(f"{parent}/{name}", encoding="utf-8").read() for parent, _, names in os.walk(folder)
                     for name in names if name.endswith((".c", ".h")))
    words = set(re.findall(r"\w+", source))
    text = open(f"{here}/{model}.pml", encoding="utf-8").read()
    wanted = set(re.findall(r"^inline (\w+)", text, re.MULTILINE))
    for body in re.findall(r"^typedef \w+ \{(.*?)^\}", text, re.MULTILINE | re.DOTALL):
        wanted |= set(re.findall(r"^    \w+ (\w+)", body, re.MULTILINE))
    wanted |= set(re.findall(r"^#define (PAXOS_\w+)", text, re.MULTILINE))
    return sorted(wanted - words - own)


def check(here, build, model, definitions, finds):
    folder = f"{build}/model/{model}-{definitions.replace(' ', '-')}"
    shutil.rmtree(folder, ignore_errors=True)
    os.makedirs(folder)
    flags = [f"-D{word}" for word in definitions.split()]
    begin = time.monotonic()
    done = subprocess.run(["spin", "-a", *flags, f"{here}/{model}.pml"], cwd=folder, capture_output=True, text=True,
                          check=False)
    if done.returncode == 0:
        done = subprocess.run(["gcc", "-O1", "-DSAFETY", "-DCOLLAPSE", f"-DMEMLIM={MEGABYTES_MAX}", "-o", "pan", "pan.c"],
                              cwd=folder, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        return False, f"does not build:\n{done.stdout}{done.stderr}"
    done = subprocess.run(["prlimit", f"--cpu={SECONDS_MAX}", "nice", "./pan", "-E", "-n", "-m1000000"], cwd=folder,
                          capture_output=True, text=True, check=False)
    if done.returncode < 0:
        return False, f"ended by signal {-done.returncode}; the limit is {SECONDS_MAX} s of processor time"
    states = re.search(r"(\d+) states, stored", done.stdout)
    errors = re.search(r"errors: (\d+)", done.stdout)
    if not states or not errors or re.search(r"max search depth too small|out of memory|Search not completed",
                                             done.stdout) and errors.group(1) == "0":
        return False, "the search was not completed:\n" + done.stdout[-2000:]
    violated = re.search(r"assertion violated (.*?) \(at", done.stdout)
    said = f"{states.group(1)} states, {time.monotonic() - begin:.1f} s"
    if finds:
        return bool(violated), f"the mistake is {'found' if violated else 'NOT found'} ({said})"
    if errors.group(1) != "0":
        return False, f"{done.stdout[:400]}\nTo see it: cd {folder} && spin -t -p -g {' '.join(flags)} {here}/{model}.pml"
    return True, f"holds ({said})"


def main(here, usage, runs, own):
    """runs: (model, definitions, finds a mistake, part of the quick run); own: names that need not be in the sources."""
    arguments = [word for word in sys.argv[1:] if word != "--quick"]
    if len(arguments) != 1:
        raise SystemExit(usage.split("\n\n")[1])
    build = os.path.abspath(arguments[0])
    passed = failed = 0
    for model in sorted({run[0] for run in runs}):
        missing = names_missing(here, model, own)
        print(f"{model}: " + (f"names that the C sources do not have: {' '.join(missing)}" if missing else
                              "its names are those of the C sources"), flush=True)
        passed, failed = passed + (not missing), failed + bool(missing)
    for model, definitions, finds, quick in runs:
        if "--quick" in sys.argv and not quick:
            continue
        good, said = check(here, build, model, definitions, finds)
        print(f"{model} {definitions}: {said}", flush=True)
        passed, failed = passed + good, failed + (not good)
    print(f"{passed} passed, {failed} failed")
    return 0 if failed == 0 else 1
