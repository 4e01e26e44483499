"""The four stages of a gate's pipeline in each language. ROLE selects one, and MODEL is the detector's parameter.

calibrate  raw/scale -> weights/scale: twice the reading
detect     cams/gate -> people/gate: (frame + MODEL) % 4, unless that is 0
pair       people/gate -> pairs/gate: ten times the weight at that event time, plus the people; -1 if it is not final
total      pairs/gate -> totals/gate: the sum of each window of five seconds

A stage stands still while the file GATE exists.
"""

import subprocess

from harness import ROOT

ROLES = ["calibrate", "detect", "pair", "total"]

PYTHON = """
import os, time
from sluice_lambda import on_key, on_window

def number(found):
    while os.path.exists("GATE"):
        time.sleep(0.01)
    return int(bytes(found.value))

def calibrate(event, context):
    context.put("weights/scale", 2 * number(event), event_time=event.object_time_ns)

def detect(event, context):
    if people := (number(event) + MODEL) % 4:
        context.put("people/gate", people, event_time=event.object_time_ns)

def pair(event, context):
    weight = context.get("weights/scale", event_time=event.object_time_ns)
    value = (10 * number(weight) if weight else 0) + number(event) if context.last_read_final() else -1
    context.put("pairs/gate", value, event_time=event.object_time_ns)

def total(window, context):
    context.put("totals/gate", sum(map(number, window.versions())), event_time=window.end_ns - 1)

def unless_deleted(handler):
    return lambda event, context: event.deleted or handler(event, context)

if ROLE == 3:
    on_window("pairs/gate", size=5)(total)
else:
    on_key(["raw/scale", "cams/gate", "people/gate"][ROLE])(unless_deleted([calibrate, detect, pair][ROLE]))
"""

C = """
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include "api/sluice_lambda.h"

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

static long number(const struct sluice_lambda_object *found)
{
    char text[24];
    while (access("GATE", F_OK) == 0)
        usleep(10000);
    snprintf(text, sizeof(text), "%.*s", (int)found->size, (const char *)found->value);
    return atol(text);
}

static int put(const struct sluice_host *host, struct sluice_context *context, const char *key, long value, uint64_t time)
{
    char text[24];
    const uint64_t size = (uint64_t)snprintf(text, sizeof(text), "%ld", value);
    return host->write(context, &(struct sluice_lambda_write){key, text, size, "application/json", time});
}

static int add(void *sum, const struct sluice_lambda_object *found)
{
    *(long *)sum += found->deleted ? 0 : number(found);
    return 0;
}

static int run(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_host *host = closure;
    const uint64_t time = event->object.object_time_ns;
    struct sluice_lambda_object weight;
    long sum = 0;
    if (ROLE == 3) {
        const struct sluice_query query = {sizeof(query), SLUICE_QUERY_RANGE, SLUICE_QUERY_EVENT_TIME | SLUICE_QUERY_VALUES,
                                           .key = "pairs/gate", .from_ns = event->window_start_ns, .to_ns = event->window_end_ns - 1};
        return host->query(context, &query, add, &sum) ?: put(host, context, "totals/gate", sum, query.to_ns);
    }
    if (event->object.deleted)
        return 0;
    const long value = number(&event->object);
    if (ROLE == 0)
        return put(host, context, "weights/scale", 2 * value, time);
    if (ROLE == 1)
        return (value + MODEL) % 4 != 0 ? put(host, context, "people/gate", (value + MODEL) % 4, time) : 0;
    const int result = sluice_get_by_event_time(host, context, "weights/scale", time, &weight);
    if (result != 0 && result != SLUICE_LAMBDA_NOT_FOUND)
        return result;
    return put(host, context, "pairs/gate", host->last_read_final(context) ? (result == 0 ? 10 * number(&weight) : 0) + value : -1, time);
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config, void **state)
{
    const char *keys[] = {"raw/scale", "cams/gate", "people/gate", "pairs/gate"};
    return ROLE == 3 ? host->on_window(host, SLUICE_KEY, keys[ROLE], 5000000000, 0, run, (void *)host)
                     : host->watch(host, SLUICE_KEY, keys[ROLE], run, (void *)host);
}
"""

# Compiling takes seconds, so one file serves all stages and takes the three parameters from its configuration.
CPP = """
#include <unistd.h>
#include "api/sluice_lambda.hpp"
using namespace std::chrono_literals;

SLUICE_LAMBDA(config)
{
    const auto setting = [&](const std::string &name) { return config.substr(config.find(':', config.find('"' + name + '"')) + 1); };
    const int role = std::stoi(setting("role")), model = std::stoi(setting("model"));
    const std::string rest = setting("gate").substr(setting("gate").find('"') + 1), gate = rest.substr(0, rest.find('"'));
    const auto number = [gate](const sluice::object &found) {
        while (access(gate.c_str(), F_OK) == 0)
            usleep(10000);
        return std::stol(std::string(found.value()));
    };
    const auto put = [](sluice::context &context, const char *key, long value, sluice::instant time) {
        context.put(key, std::to_string(value), sluice::options().event_time(time), "application/json");
    };
    if (role == 3)
        return sluice::on_window("pairs/gate", 5s, 5s, [=](const sluice::window &window, sluice::context &context) {
            long sum = 0;
            for (const auto &each : window.versions(context))
                sum += number(each);
            put(context, "totals/gate", sum, window.end() - 1ns);
        }, SLUICE_KEY);
    const char *keys[] = {"raw/scale", "cams/gate", "people/gate"};
    sluice::on_key(keys[role], [=](const sluice::event &event, sluice::context &context) {
        if (event.deleted())
            return;
        const long value = number(event);
        if (role == 0) {
            put(context, "weights/scale", 2 * value, event.object_time());
        } else if (role == 1 && (value + model) % 4 != 0) {
            put(context, "people/gate", (value + model) % 4, event.object_time());
        } else if (role == 2) {
            const auto weight = context.get_by_event_time("weights/scale", event.object_time());
            put(context, "pairs/gate", context.last_read_final() ? (weight ? 10 * number(*weight) : 0) + value : -1, event.object_time());
        }
    });
}
"""


def upload_arguments(language, folder, role, model):
    """The file and the options of `sluice lambda put` for a stage, whose gate is the file of its name in the folder."""
    settings = {"ROLE": str(ROLES.index(role)), "MODEL": str(model), "GATE": str(folder / role)}
    options = ["--name", role, "--isolation", "inprocess", "--deadline-ms", "60000", "--load-timeout-ms", "30000",
               *(["--wait-for", "weights/"] if role == "pair" else [])]
    if language == "cpp":
        file = folder / "stages.so"
        if not file.exists():
            subprocess.run(["g++", "-std=c++17", "-shared", "-fPIC", "-fno-gnu-unique", f"-I{ROOT}", "-xc++", "-", "-o", file], input=CPP.encode(), check=True)
        return [file, *options, "--config", '{{"role": {ROLE}, "model": {MODEL}, "gate": "{GATE}"}}'.format(**settings)]
    source = PYTHON if language == "python" else C
    for name, value in settings.items():
        source = source.replace(name, value)
    file = folder / f"{role}-{model}.{'py' if language == 'python' else 'so'}"
    if language == "python":
        file.write_text(source)
    else:
        subprocess.run(["gcc", "-shared", "-fPIC", f"-I{ROOT}", "-xc", "-", "-o", file], input=source.encode(), check=True)
    return [file, *options]
