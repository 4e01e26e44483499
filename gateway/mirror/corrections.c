/* Decides how corrections pass a mirror's filters, so that the target keeps no superseded reading.
 *
 * - A withdrawal or a retraction has no value, and passes all filters but the glob.
 * - A replacement of a reading that may have been sent is not sampled out, nor is a spare or a reinstatement.
 * - If the filters reject such a replacement, a withdrawal takes its place. One stands for a whole run if it can. */
#include <sys/param.h>

#include "client/objects/reads.h"
#include "gateway/mirror/mirror__.h"
#include "protocol/event_time/backdated.h"

static bool has(const struct sluice_object *object, const char *label)
{
    return labels_have(object->labels, object->labels_size, label);
}

static bool accepts(const struct settings *settings, const struct sluice_object *object)
{
    return labels_retract(object->labels, object->labels_size) || settings__accept(settings, object);
}

/* Replacements of one key, without other versions of it in between. The filters accept all of them or none. */
struct run {
    const struct sluice_object *members[LOCAL_BATCH];
    size_t count;
    bool accepted;
};

static void find_run(const struct settings *settings, const struct sluice_object *first,
                     const struct sluice_object *end, struct run *out)
{
    out->members[0] = first;
    out->count = 1;
    out->accepted = accepts(settings, first);
    for (const struct sluice_object *each = first + 1; each < end; each++) {
        if (strcmp(each->key, first->key) != 0)
            continue;
        if (!has(each, REPLACES_LABEL) || accepts(settings, each) != out->accepted)
            return;
        out->members[out->count++] = each;
    }
}

static struct withdrawn_range range_of(const struct run *run)
{
    struct withdrawn_range range = {UINT64_MAX, 0};
    for (size_t i = 0; i < run->count; i++) {
        range.from = MIN(range.from, run->members[i]->object_time_ns);
        range.to = MAX(range.to, run->members[i]->object_time_ns);
    }
    return range;
}

/* Can the run's range have had a reading that the filters accept, just before the run or just after it? */
static bool may_have_readings(struct local_store *store, const struct settings *settings, const struct run *run,
                              bool before, bool *out)
{
    const struct sluice_object *first = run->members[0], *last = run->members[run->count - 1];
    const struct withdrawn_range range = range_of(run);
    const struct sluice_history history = {.call = local__call(store),
                                           .key = first->key,
                                           .key_size = first->key_size,
                                           .time_from_ns = range.from,
                                           .time_to_ns = range.to,
                                           .limit = 2 * LOCAL_BATCH,
                                           .by_object_time = true};
    struct sluice_answer *answer = NULL;
    sluice__history_known(store->client, &history, before ? first->time_ns - 1 : last->time_ns, LOCAL_KEEP(answer));
    const bool found = local__await(store, &answer), absent = answer->status == SLUICE_NOT_FOUND;
    const bool removed = answer->status == SLUICE_GONE || answer->status == SLUICE_EPOCH_LOST;
    /* A final range can have late versions, which this history omits. */
    *out = removed || answer->cursor != NULL || (before && answer->fixed);
    for (size_t i = 0; found && i < answer->object_count; i++)
        *out |= settings__accept(settings, &answer->objects[i]);
    sluice_answer_free(answer);
    return found || absent || removed;
}

/* Shortens a rejected run until its range has nothing that the target must keep. */
static bool check_run(struct local_store *store, const struct settings *settings, struct run *run, bool *supersedes)
{
    if (!may_have_readings(store, settings, run, true, supersedes))
        return false;
    for (bool keeps = *supersedes && !run->accepted; keeps && run->count > 1; run->count /= keeps ? 2 : 1)
        if (!may_have_readings(store, settings, run, false, &keeps))
            return false;
    return true;
}

bool corrections__choose(struct local_store *store, const struct settings *settings,
                         const struct sluice_object *objects, size_t count, enum choice *choices,
                         struct withdrawn_range *ranges)
{
    bool decided[LOCAL_BATCH] = {false};
    for (size_t i = 0; i < count; i++) {
        const struct sluice_object *object = &objects[i];
        struct run run;
        bool supersedes = false;
        if (decided[i] || object->labels_size == 0 || !settings__has_key(settings, object))
            continue;
        if (labels_withdrawal(object->labels, object->labels_size, &ranges[i]))
            choices[i] = WITHDRAW;
        if (has(object, REINSTATED_LABEL) && settings__accept(settings, object))
            choices[i] = SEND;
        if (choices[i] != SKIP || !has(object, REPLACES_LABEL))
            continue;
        find_run(settings, object, objects + count, &run);
        if (!check_run(store, settings, &run, &supersedes))
            return false;
        for (size_t j = 0; j < run.count; j++) {
            decided[run.members[j] - objects] = true;
            if (supersedes && run.accepted)
                choices[run.members[j] - objects] = SEND;
        }
        if (supersedes && !run.accepted) {
            choices[i] = WITHDRAW;
            ranges[i] = range_of(&run);
        }
    }
    return true;
}

bool corrections__retarget(struct local_store *store, struct sluice_object *object, struct stored_labels *labels)
{
    const uint64_t target = labels_target(object->labels, object->labels_size);
    if (target == 0 || !has(object, SLUICE_SOURCE_TIME_LABEL))
        return true;
    const struct sluice_history history = {.call = local__call(store),
                                           .key = object->key,
                                           .key_size = object->key_size,
                                           .time_from_ns = object->object_time_ns,
                                           .time_to_ns = object->object_time_ns,
                                           .by_object_time = true};
    struct sluice_answer *answer = NULL;
    struct sluice_label label;
    sluice__history_known(store->client, &history, object->time_ns - 1, LOCAL_KEEP(answer));
    const bool good = local__await(store, &answer) || answer->status == SLUICE_NOT_FOUND ||
                      answer->status == SLUICE_GONE || answer->status == SLUICE_EPOCH_LOST;
    uint64_t time = target;
    for (const struct sluice_object *each = answer->objects; each < answer->objects + answer->object_count; each++)
        time = labels_are_of_target(each->labels, each->labels_size, each->time_ns, target) ? each->time_ns : time;
    sluice_answer_free(answer);
    labels->size = 0;
    (void)labels_add_revision(labels, time, false);
    for (size_t offset = 0; sluice_labels_next(object->labels, object->labels_size, &offset, &label);)
        (void)stored_labels_add(labels, &label); /* refuses only the old target */
    object->labels = labels->text;
    object->labels_size = labels->size;
    return good;
}

void corrections__add_withdrawal(struct emit *records, const struct sluice_object *object, struct withdrawn_range range,
                                 size_t prefix_size)
{
    struct stored_labels labels;
    labels_of_withdrawal(range, &labels);
    const struct sluice_object withdrawal = {.key = object->key,
                                             .key_size = object->key_size,
                                             .content_type = "",
                                             .data = "",
                                             .time_ns = object->time_ns,
                                             .object_time_ns = WITHDRAWAL_TIME,
                                             .labels = labels.text,
                                             .labels_size = labels.size};
    page_add_record(records, &withdrawal, prefix_size);
}
