/* Runs each stage's handler once over the final readings of its inputs, and compares that with the stored results.
 *
 * A later stage gets the stored results of the earlier ones, which have just been checked. That settles the one thing
 * that the readings leave open: which of several results with one event time is the last. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/results/results.h"

/* A run of the reference. */
struct sluice_context {
    const struct rows *store; /* by key, and then by event time */
    struct rows *results;
    uint64_t time_ns; /* of a result that names none */
};

struct object {
    struct sluice_lambda_object object;
    char text[24];
};

static void object_init(struct object *self, const struct row *row)
{
    self->object = (struct sluice_lambda_object){
        .key = row->key,
        .value = self->text,
        .size = (uint64_t)snprintf(self->text, sizeof(self->text), "%" PRId64, row->value),
        .version = 1,
        .object_time_ns = row->time_ns};
}

static bool is_below(const struct row *row, const char *prefix)
{
    return strncmp(row->key, prefix, strlen(prefix)) == 0;
}

static int write_result(struct sluice_context *run, const struct sluice_lambda_write *write)
{
    struct row row = {.time_ns = write->object_time_ns ?: run->time_ns,
                      .value = stage_number(write->value, write->size)};
    (void)snprintf(row.key, sizeof(row.key), "%s", write->key);
    rows_add(run->results, row);
    return 0;
}

static int remove_result(struct sluice_context *run, const char *key)
{
    return write_result(run, &(struct sluice_lambda_write){.key = key});
}

static uint64_t distance(uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

static bool is_better(const struct sluice_query *query, const struct row *row, const struct row *best)
{
    if (query->kind == SLUICE_QUERY_AT)
        return row->time_ns <= query->time_ns;
    const uint64_t off = distance(row->time_ns, query->time_ns);
    return off <= query->tolerance_ns &&
           (best == nullptr || row->time_ns == best->time_ns || off < distance(best->time_ns, query->time_ns));
}

static int read_store(struct sluice_context *run, const struct sluice_query *query, sluice_visit visit, void *arg)
{
    const struct row *best = nullptr;
    struct object found;
    for (const struct row *row = run->store->items; row < run->store->items + run->store->count; row++) {
        if (strcmp(row->key, query->key) != 0)
            continue;
        if (query->kind != SLUICE_QUERY_RANGE) {
            best = is_better(query, row, best) ? row : best;
        } else if (row->time_ns >= query->from_ns && row->time_ns <= query->to_ns) {
            object_init(&found, row);
            (void)visit(arg, &found.object);
        }
    }
    if (best == nullptr)
        return query->kind == SLUICE_QUERY_RANGE ? 0 : SLUICE_LAMBDA_NOT_FOUND;
    object_init(&found, best);
    return visit(arg, &found.object);
}

static void run_handler(const struct stage *stage, struct sluice_context run, const struct sluice_event *event)
{
    static const struct sluice_host host = {.write = write_result, .remove = remove_result, .query = read_store};
    ASSERT(stage->handle(&run, event, &(struct stage_code){stage, &host, stage->version}) == 0);
}

/* Runs the windows in which this reading is its key's first. */
static void run_windows(const struct stage *stage, struct sluice_context run, const struct row *row)
{
    const bool is_first = row == run.store->items || strcmp(row[-1].key, row->key) != 0;
    struct sluice_event event = {.object.key = row->key};
    for (uint64_t start = row->time_ns - row->time_ns % stage->step_ns;
         start + stage->size_ns > row->time_ns && (is_first || row[-1].time_ns < start); start -= stage->step_ns) {
        event.window_start_ns = start;
        event.window_end_ns = start + stage->size_ns;
        run.time_ns = event.window_end_ns - 1;
        run_handler(stage, run, &event);
    }
}

static void run_branch(const struct stage *stage, struct sluice_context run, const struct sluice_event *origin)
{
    struct rows inputs = {};
    struct object input;
    if (stage->before == nullptr) {
        run_handler(stage, run, origin);
        return;
    }
    run_branch(stage->before, (struct sluice_context){run.store, &inputs, run.time_ns}, origin);
    if (inputs.count > 0) {
        object_init(&input, inputs.items);
        run_handler(stage, run, &(struct sluice_event){.object = input.object});
    }
    rows_free(&inputs);
}

static void run_fan_in(const struct stage *stage, struct sluice_context run, const struct sluice_event *origin)
{
    struct rows results[BRANCH_COUNT] = {};
    struct object objects[BRANCH_COUNT] = {};
    struct sluice_lambda_object inputs[BRANCH_COUNT];
    for (size_t i = 0; i < BRANCH_COUNT; i++) {
        run_branch(stage_branches[i], (struct sluice_context){run.store, &results[i], run.time_ns}, origin);
        if (results[i].count > 0)
            object_init(&objects[i], results[i].items);
        inputs[i] = objects[i].object;
    }
    run_handler(stage, run, &(struct sluice_event){.inputs = inputs, .input_count = BRANCH_COUNT});
    for (size_t i = 0; i < BRANCH_COUNT; i++)
        rows_free(&results[i]);
}

static void run_list(const struct stage *stage, struct sluice_context run, const struct rows *found,
                     const struct row *list)
{
    struct object objects[3] = {};
    struct sluice_lambda_object inputs[3];
    struct rows classes[3] = {};
    const char *name = strchr(list->key, '/') + 2;
    uint32_t count = 1;
    object_init(objects, list);
    inputs[0] = objects->object;
    for (const struct row *row = found->items; row < found->items + found->count; row++) {
        if (!is_below(row, stage->before->input) || !strstr(row->key + strlen(stage->before->input), name))
            continue;
        struct object crop;
        object_init(&crop, row);
        run_handler(stage->before, (struct sluice_context){run.store, &classes[count], run.time_ns},
                    &(struct sluice_event){.object = crop.object});
        if (classes[count].count > 0)
            object_init(&objects[count], classes[count].items);
        inputs[count] = objects[count].object;
        count++;
    }
    run_handler(stage, run, &(struct sluice_event){.inputs = inputs, .input_count = count});
    for (uint32_t i = 0; i < count; i++)
        rows_free(&classes[i]);
}

static void run_lists(const struct stage *stage, struct sluice_context run, const struct sluice_event *origin)
{
    struct rows found = {};
    run_handler(stage_detect, (struct sluice_context){run.store, &found, run.time_ns}, origin);
    for (const struct row *row = found.items; row < found.items + found.count; row++)
        if (!is_below(row, stage->before->input))
            run_list(stage, run, &found, row);
    rows_free(&found);
}

static struct rows compute(const struct stage *stage, const struct rows *store)
{
    struct rows results = {};
    for (const struct row *row = store->items; row < store->items + store->count; row++) {
        if (!is_below(row, stage->input))
            continue;
        const struct sluice_context run = {store, &results, row->time_ns};
        struct object reading;
        object_init(&reading, row);
        const struct sluice_event event = {.object = reading.object};
        if (stage->kind == STAGE_WINDOWS)
            run_windows(stage, run, row);
        else if (stage->kind == STAGE_FAN_IN)
            run_fan_in(stage, run, &event);
        else if (stage->kind == STAGE_LISTS)
            run_lists(stage, run, &event);
        else
            run_handler(stage, run, &event);
    }
    return results;
}

/* ---- Comparing ---- */

static size_t count_equal(const struct rows *rows, const struct row *wanted)
{
    size_t count = 0;
    for (const struct row *row = rows->items; row < rows->items + rows->count; row++)
        count += row->time_ns == wanted->time_ns && row->value == wanted->value && strcmp(row->key, wanted->key) == 0;
    return count;
}

static bool refuse(char *why, size_t why_size, const struct row *row, const char *what)
{
    (void)snprintf(why, why_size, "%s at %" PRId64 " ms with the value %" PRId64 " (version %" PRIu64 ") %s", row->key,
                   ms_of(row->time_ns), row->value, row->version, what);
    return false;
}

static bool is_delete(const struct stage *stage, const struct row *row)
{
    return stage->deletes && row->value == 0;
}

/* A delete of a key without a value is not stored, so a history needs only those that follow a value. Of a put and a
 * delete with one event time, either may be the last. */
static bool deletes_agree(const struct stage *stage, const struct rows *expected, char *why, size_t why_size)
{
    bool agrees = true;
    for (const struct row *row = expected->items; agrees && row < expected->items + expected->count; row++) {
        if (!is_delete(stage, row))
            continue;
        struct rows history = {};
        struct row last = {};
        calls_history(row->key, true, &history);
        for (size_t i = 0; i < history.count && history.items[i].time_ns <= row->time_ns; i++)
            last = history.items[i];
        agrees =
            last.value == 0 || last.time_ns == row->time_ns || refuse(why, why_size, row, "has not deleted its key");
        rows_free(&history);
    }
    return agrees;
}

static bool histories_agree(const struct stage *stage, const struct rows *expected, const struct rows *store, char *why,
                            size_t why_size)
{
    for (const struct row *row = expected->items; row < expected->items + expected->count; row++)
        if (!is_delete(stage, row) && count_equal(store, row) < count_equal(expected, row))
            return refuse(why, why_size, row, "is missing");
    for (const struct row *row = store->items; row < store->items + store->count; row++)
        if (is_below(row, stage->output) && count_equal(store, row) > count_equal(expected, row))
            return refuse(why, why_size, row, count_equal(expected, row) > 0 ? "counts too often" : "is wrong");
    return true;
}

static const struct row *find(const struct rows *rows, const char *key)
{
    for (const struct row *row = rows->items; row < rows->items + rows->count; row++)
        if (strcmp(row->key, key) == 0)
            return row;
    return nullptr;
}

static bool is_deleted_since(const struct row *result)
{
    struct rows history = {};
    calls_history(result->key, true, &history);
    const struct row last = history.count > 0 ? history.items[history.count - 1] : *result;
    rows_free(&history);
    return last.value == 0 && last.time_ns >= result->time_ns;
}

static bool currents_agree(const struct stage *stage, const struct rows *expected, const struct rows *currents,
                           char *why, size_t why_size)
{
    for (const struct row *row = currents->items; row < currents->items + currents->count; row++)
        if (is_below(row, stage->output) && count_equal(expected, row) == 0)
            return refuse(why, why_size, row, "is current, but no result");
    for (const struct row *row = expected->items; row < expected->items + expected->count; row++) {
        const struct row *current = find(currents, row->key);
        if (is_delete(stage, row))
            continue;
        if (stage->deletes && is_deleted_since(row)) {
            if (current != nullptr)
                return refuse(why, why_size, current, "is current, although a delete follows it");
            continue;
        }
        if (current == nullptr || (!stage->merges && current->time_ns < row->time_ns))
            return refuse(why, why_size, row, "is newer than the key's current value");
    }
    return true;
}

bool reference_agrees(char *why, size_t why_size)
{
    uint64_t at_ns = 0;
    struct rows keys = calls_list(&at_ns, true), currents = calls_list(&at_ns, false), store = {};
    for (size_t i = 0; i < keys.count; i++)
        calls_history(keys.items[i].key, false, &store);
    bool agrees = true;
    sim.totals.results = 0;
    for (const struct stage *stage = stages; agrees && stage < stages + STAGE_COUNT; stage++) {
        if (!stage->is_used)
            continue;
        struct rows expected = compute(stage, &store);
        agrees = histories_agree(stage, &expected, &store, why, why_size) &&
                 deletes_agree(stage, &expected, why, why_size) &&
                 currents_agree(stage, &expected, &currents, why, why_size);
        sim.totals.results += expected.count;
        rows_free(&expected);
    }
    rows_free(&store);
    rows_free(&currents);
    rows_free(&keys);
    return agrees;
}
