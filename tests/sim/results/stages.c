/* The lambdas of a run. Each one's configuration names its stage, and the version of its code.
 *
 *     raw/ -> calibrate -> split -> merge        tags/ -> weigh, which joins raw/a or cal/a -> alarm
 *     raw/ -> width and (tint ->) colour -> decide        raw/ -> latch, which also deletes
 *     raw/ -> peak, whose results have other times        two stages of windows over those prefixes, which may join
 *     raw/ -> detect, which writes lists and crops -> classify -> answer */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "tests/sim/platform/threads.h"
#include "tests/sim/results/results.h"

constexpr uint64_t REACH_NS = 3 * TICK_OF_READINGS_NS;

int64_t stage_number(const void *text, size_t size)
{
    char digits[24];
    (void)snprintf(digits, sizeof(digits), "%.*s", (int)size, size == 0 ? "" : (const char *)text);
    return strtoll(digits, nullptr, 10);
}

static int64_t value_of(const struct sluice_lambda_object *object)
{
    return stage_number(object->value, object->size);
}

/* What follows the first part of the key. */
static const char *name_of(const struct sluice_lambda_object *object)
{
    return strchr(object->key, '/') + 1;
}

/* `time_ns` 0: the event's. */
static int put_text(const struct stage_code *code, struct sluice_context *context, const char *name, const char *text,
                    uint64_t time_ns)
{
    char key[KEY_BYTES];
    (void)snprintf(key, sizeof(key), "%s%s", code->stage->output, name);
    const struct sluice_lambda_write write = {
        .key = key, .value = text, .size = strlen(text), .content_type = "text/plain", .object_time_ns = time_ns};
    return code->host->write(context, &write);
}

static int put(const struct stage_code *code, struct sluice_context *context, const char *name, int64_t value,
               uint64_t time_ns)
{
    char text[24];
    (void)snprintf(text, sizeof(text), "%" PRId64, value);
    return put_text(code, context, name, text, time_ns);
}

/* Some readings have no result, and some corrections leave it as it is. */
static int calibrate(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    const int64_t value = value_of(&event->object) + code->version;
    return value % 5 == 0 ? 0 : put(code, context, name_of(&event->object), value / 2, 0);
}

/* Each bit of the value decides on one result. */
static int split(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    const int64_t value = value_of(&event->object) + code->version;
    int result = 0;
    for (int part = 0; part < 2 && result == 0; part++) {
        char name[KEY_BYTES / 2];
        (void)snprintf(name, sizeof(name), "%s%d", name_of(&event->object), part);
        result = (value >> part & 1) != 0 ? put(code, context, name, part == 0 ? value : value / 8, 0) : 0;
    }
    return result;
}

/* The value decides on the result's time, as with the peak in a block of samples. */
static int peak(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    const int64_t value = value_of(&event->object) + code->version;
    const uint64_t time_ns = event->object.object_time_ns + (uint64_t)(value % 7) * TICK_OF_READINGS_NS - REACH_NS;
    return value % 5 == 0 ? 0 : put(code, context, name_of(&event->object), value, time_ns);
}

static int merge(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    const int64_t value = value_of(&event->object) + code->version;
    return put(code, context, value % 3 == 0 ? "high" : "low", value, 0);
}

/* An alarm is on while its key exists. Its values are not 0, which stands for a delete. */
static int latch(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    const int64_t value = value_of(&event->object) + code->version;
    char key[KEY_BYTES];
    (void)snprintf(key, sizeof(key), "%s%s", code->stage->output, name_of(&event->object));
    return value % 2 != 0 ? put(code, context, name_of(&event->object), value, 0) : code->host->remove(context, key);
}

struct sum {
    int64_t total, count;
};

static int add(void *arg, const struct sluice_lambda_object *object)
{
    struct sum *sum = arg;
    sum->total += object->deleted ? 0 : value_of(object);
    sum->count += !object->deleted;
    return 0;
}

/* Adds the readings of the stage's other key, if it has one. */
static int join(const struct stage_code *code, struct sluice_context *context, const struct sluice_event *event,
                struct sum *sum)
{
    const uint64_t time_ns = event->object.object_time_ns;
    const uint32_t kind = code->stage->query;
    const struct sluice_query query = {.size = sizeof(query),
                                       .kind = kind,
                                       .flags = SLUICE_QUERY_EVENT_TIME | SLUICE_QUERY_VALUES,
                                       .key = code->stage->joined,
                                       .time_ns = kind == SLUICE_QUERY_RANGE ? 0 : time_ns,
                                       .tolerance_ns = kind == SLUICE_QUERY_NEAREST ? REACH_NS : 0,
                                       .from_ns = kind == SLUICE_QUERY_RANGE ? time_ns - REACH_NS : 0,
                                       .to_ns = kind == SLUICE_QUERY_RANGE ? time_ns + REACH_NS : 0};
    const int result = query.key != nullptr ? code->host->query(context, &query, add, sum) : 0;
    return result == SLUICE_LAMBDA_NOT_FOUND ? 0 : result;
}

static int weigh(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    struct sum sum = {};
    const int result = join(code, context, event, &sum);
    if (result != 0 || sum.count == 0)
        return result;
    return put(code, context, name_of(&event->object), sum.total + value_of(&event->object) + code->version, 0);
}

/* Windows of one stage have their start as their time, and those of the other the default. */
static int total(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    struct sluice_query query = {.size = sizeof(query),
                                 .kind = SLUICE_QUERY_RANGE,
                                 .flags = SLUICE_QUERY_EVENT_TIME | SLUICE_QUERY_VALUES,
                                 .key = event->object.key,
                                 .from_ns = event->window_start_ns,
                                 .to_ns = event->window_end_ns - 1};
    struct sum sum = {.total = code->version};
    int result = code->host->query(context, &query, add, &sum);
    if (result == 0 && code->stage->joined != nullptr) {
        query.key = code->stage->joined;
        query.from_ns -= code->stage->query * REACH_NS;
        result = code->host->query(context, &query, add, &sum);
    }
    return result != 0 && result != SLUICE_LAMBDA_NOT_FOUND
               ? result
               : put(code, context, name_of(&event->object), sum.total,
                     code->stage->name[0] == 't' ? event->window_start_ns : 0);
}

static int width(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    return put(closure, context, name_of(&event->object), value_of(&event->object) / 4, 0);
}

static int decide(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_lambda_object *inputs = event->inputs;
    const struct stage_code *code = closure;
    if (inputs[0].version == 0 || (inputs[1].version == 0 && code->stage->timeout_ns != SHORT_TIMEOUT_NS))
        return 0;
    const int64_t second = inputs[1].version != 0 ? value_of(&inputs[1]) : 9999;
    return put(code, context, name_of(&inputs[0]), 10000 * value_of(&inputs[0]) + second, 0);
}

/* Up to two lists, "lKEY0" and "lKEY1", with up to two crops each, as "cKEY10". */
static int detect(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    struct sum sum = {.total = value_of(&event->object)};
    int result = join(code, context, event, &sum);
    for (int list = 0; list < 2 && result == 0 && sum.total % (7 - 5 * list) != 0; list++) {
        char name[KEY_BYTES / 2], text[KEY_BYTES * 2] = "[";
        for (int crop = 0; crop < 2 && result == 0; crop++) {
            if ((sum.total >> (1 + 2 * list + crop) & 1) == 0)
                continue;
            (void)snprintf(name, sizeof(name), "c%s%d%d", name_of(&event->object), list, crop);
            (void)snprintf(text + strlen(text), KEY_BYTES, "%s\"%s\"", text[1] != '\0' ? "," : "", name);
            result = put(code, context, name, sum.total + crop, 0);
        }
        (void)snprintf(text + strlen(text), 2, "]");
        (void)snprintf(name, sizeof(name), "l%s%d", name_of(&event->object), list);
        result = result ?: put_text(code, context, name, text, 0);
    }
    return result;
}

static int classify(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    struct sum sum = {.total = value_of(&event->object)};
    return join(closure, context, event, &sum) ?: put(closure, context, name_of(&event->object), sum.total / 2, 0);
}

/* The results decide on the answer's key, and on whether there is one. */
static int answer(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    char name[KEY_BYTES / 2];
    int64_t value = 1;
    for (size_t i = 1; i < event->input_count; i++)
        value += event->inputs[i].version != 0 ? value_of(&event->inputs[i]) : 9999;
    (void)snprintf(name, sizeof(name), "%s%s", name_of(event->inputs), value % 2 == 0 ? "even" : "odd");
    return value % 5 == 0 ? 0 : put(closure, context, name, value, 0);
}

enum {
    CALIBRATE,
    SPLIT,
    MERGE,
    WEIGH,
    ALARM,
    WIDTH,
    TINT,
    COLOUR,
    DECIDE,
    DETECT,
    CLASSIFY,
    ANSWER,
    LATCH,
    PEAK,
    TOTAL,
    SUM
};

struct stage stages[STAGE_COUNT] = {
    [CALIBRATE] = {"calibrate", STAGE_EVENTS, calibrate, "raw/", "cal/"},
    [SPLIT] = {"split", STAGE_EVENTS, split, "cal/", "parts/"},
    [MERGE] = {"merge", STAGE_EVENTS, merge, "parts/", "merged/", .merges = true},
    [WEIGH] = {"weigh", STAGE_JOIN, weigh, "tags/", "weights/"},
    [ALARM] = {"alarm", STAGE_EVENTS, merge, "weights/", "alarms/", .merges = true},
    [WIDTH] = {"width", STAGE_EVENTS, width, "raw/", "widths/", .is_in_branch = true},
    [TINT] = {"tint", STAGE_EVENTS, calibrate, "raw/", "tints/", .is_in_branch = true},
    [COLOUR] = {"colour", STAGE_EVENTS, calibrate, "raw/", "colours/", .is_in_branch = true},
    [DECIDE] = {"decide", STAGE_FAN_IN, decide, "raw/", "verdicts/"},
    [DETECT] = {"detect", STAGE_EVENTS, detect, "raw/", "found/", .is_in_branch = true},
    [CLASSIFY] = {"classify", STAGE_EVENTS, classify, "found/c", "classes/", .before = &stages[DETECT],
                  .is_in_branch = true},
    [ANSWER] = {"answer", STAGE_LISTS, answer, "raw/", "answers/", .before = &stages[CLASSIFY]},
    [LATCH] = {"latch", STAGE_EVENTS, latch, "raw/", "latches/", .deletes = true},
    [PEAK] = {"peak", STAGE_EVENTS, peak, "raw/", "peaks/", .merges = true},
    [TOTAL] = {"total", STAGE_WINDOWS, total, nullptr, "totals/"},
    [SUM] = {"sum", STAGE_WINDOWS, total, nullptr, "sums/"},
};

struct stage *const stage_detect = &stages[DETECT];
const struct stage *const stage_branches[BRANCH_COUNT] = {&stages[WIDTH], &stages[COLOUR]};

static void draw_window(struct stage *self)
{
    const struct stage *earlier = &stages[draw_below((uint64_t)(self - stages))];
    self->is_used = one_in(3);
    self->input =
        earlier->is_used && earlier->kind != STAGE_WINDOWS && earlier != stage_detect ? earlier->output : "raw/";
    self->step_ns = (2 + draw_below(6)) * TICK_OF_READINGS_NS;
    self->size_ns = self->step_ns * (1 + draw_below(2));
    self->joined = one_in(2) ? nullptr : one_in(2) ? "tags/a" : stages[CALIBRATE].is_used ? "cal/a" : "raw/a";
    self->query = (uint32_t)draw_below(2);
}

/* An input that comes after the timeout is no input, so a join's repeats need a timeout that never comes. */
static void draw_fan_in()
{
    struct stage *colour = &stages[COLOUR];
    stages[WIDTH].is_used = colour->is_used = stages[DECIDE].is_used = one_in(4);
    stages[DECIDE].timeout_ns = one_in(4) ? SHORT_TIMEOUT_NS : 3600 * NS_PER_S;
    if (colour->is_used && one_in(2)) {
        stages[TINT].is_used = true;
        colour->before = &stages[TINT];
        colour->input = stages[TINT].output;
    }
    if (stages[DECIDE].timeout_ns == SHORT_TIMEOUT_NS || one_in(2))
        return;
    colour->kind = STAGE_JOIN;
    colour->handle = weigh;
    colour->joined = "tags/a";
    colour->query = SLUICE_QUERY_AT + (uint32_t)draw_below(3);
}

static void draw_lists()
{
    stages[DETECT].is_used = stages[CLASSIFY].is_used = stages[ANSWER].is_used = one_in(4);
    stages[ANSWER].timeout_ns = one_in(4) ? SHORT_TIMEOUT_NS : 3600 * NS_PER_S;
    if (stages[ANSWER].timeout_ns == SHORT_TIMEOUT_NS) {
        stages[CLASSIFY].handle = calibrate;
        return;
    }
    for (struct stage *each = &stages[DETECT]; each < &stages[ANSWER]; each++) {
        each->joined = one_in(3) ? "tags/a" : nullptr;
        each->kind = each->joined != nullptr ? STAGE_JOIN : STAGE_EVENTS;
        each->query = SLUICE_QUERY_AT + (uint32_t)draw_below(3);
    }
}

static void draw_options(struct stage *self)
{
    const bool batches = self->kind <= STAGE_JOIN && one_in(4);
    const bool waits = self->joined != nullptr && one_in(3);
    (void)snprintf(self->options, sizeof(self->options), "%s%s%s%s%s", batches ? ",\"batch\":4" : "",
                   one_in(2) ? ",\"placement\":\"leader\"" : "", waits ? ",\"wait_for\":[\"" : "",
                   waits ? self->joined : "", waits ? "\"]" : "");
}

void stages_draw()
{
    stages[CALIBRATE].is_used = !one_in(4);
    stages[SPLIT].is_used = stages[CALIBRATE].is_used && one_in(2);
    stages[MERGE].is_used = stages[SPLIT].is_used && one_in(2);
    stages[WEIGH].is_used = !stages[CALIBRATE].is_used || one_in(2);
    stages[WEIGH].joined = stages[CALIBRATE].is_used && !one_in(3) ? "cal/a" : "raw/a";
    stages[WEIGH].query = SLUICE_QUERY_AT + (uint32_t)draw_below(3);
    stages[ALARM].is_used = stages[WEIGH].is_used && one_in(2);
    stages[LATCH].is_used = one_in(3);
    stages[PEAK].is_used = one_in(3);
    draw_fan_in();
    draw_lists();
    draw_window(&stages[TOTAL]);
    draw_window(&stages[SUM]);
    for (struct stage *each = stages; each < stages + STAGE_COUNT; each++) {
        draw_options(each);
        if (each->is_used)
            sim_say("stage %s: %s -> %s, joins %s by query %u, windows of %" PRIu64 " ms every %" PRIu64 " ms%s",
                    each->name, each->input, each->output, each->joined ?: "nothing", each->query,
                    each->size_ns / NS_PER_MS, each->step_ns / NS_PER_MS, each->options);
    }
}

/* ---- What the nodes load ---- */

static int handle(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct stage_code *code = closure;
    sim_thread_sleep(draw_below(sim_fault(20000) ? 300 * NS_PER_MS : 2 * NS_PER_MS));
    const int result = code->stage->handle(context, event, closure);
    sim_say("node %u: %s ran for %s version %" PRIu64 " at %" PRId64 ", with result %d", sim_process->node->id,
            code->stage->name, event->object.key, event->object.version,
            ms_of(event->window_start_ns ?: event->object.object_time_ns), result);
    return result;
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    json_auto_t *config = json_loads(config_json, 0, nullptr);
    const struct stage *stage = &stages[json_integer_value(json_object_get(config, "stage"))];
    struct stage_code *code = *state = malloc(sizeof(*code));
    ASSERT(code != nullptr);
    *code = (struct stage_code){stage, host, json_integer_value(json_object_get(config, "version"))};
    const char *const branches[] = {stage_branches[0]->output, stage_branches[1]->output};
    if (stage->kind == STAGE_FAN_IN)
        return host->on_all(host, branches, BRANCH_COUNT, stage->timeout_ns, handle, code);
    if (stage->kind == STAGE_LISTS)
        return host->on_results(host, "found/l", stage->before->output, stage->timeout_ns, handle, code);
    if (stage->kind == STAGE_WINDOWS)
        return host->on_window(host, SLUICE_PREFIX, stage->input, stage->size_ns, stage->step_ns, handle, code);
    return host->watch(host, SLUICE_PREFIX, stage->input, handle, code);
}
