/* Translates between a run's outbox and the commit protocol (protocol/lambda/run.h). */
#include <stdlib.h>
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "protocol/lambda/outbox.h"

#define NAMED_BYTES_MIN (16u << 10) /* a shorter value is cheaper to copy than to compare and read again */
/* Without a ledger, shards remember an effect for 15 minutes. Only its feed knows that an older one is unsent. */
#define FINISH_WITHIN_NS (600 * NS_PER_S)

/* --- Another run's outbox -------------------------------------------------------------------------------------------
 */

static bool effect_append(struct lambda__outbox *outbox, const struct lambda_write *write)
{
    struct lambda__effect *effect = lambda__arena_take(&outbox->arena, sizeof(*effect));
    if (effect == NULL)
        return false;
    *effect = (struct lambda__effect){
        .purpose = write->internal ? LAMBDA__SETTLED : LAMBDA__EFFECT,
        .client = write->client,
        .sequence = write->sequence,
        .remove = write->remove,
        .codec = write->codec,
        .flags = write->flags,
        .if_version = write->if_version,
        .object_time = write->object_time,
        .key = lambda__arena_text(&outbox->arena, write->key, write->key_size),
        .key_size = write->key_size,
        .content_type = lambda__arena_text(&outbox->arena, write->content_type, write->content_type_size),
        .content_type_size = write->content_type_size,
        .value = lambda__arena_text(&outbox->arena, write->value, write->value_size),
        .value_size = write->value_size,
    };
    if (write->trace != NULL)
        outbox->trace =
            (const void *)lambda__arena_text(&outbox->arena, (const void *)write->trace, sizeof(*write->trace));
    outbox->origin = write->origin;
    outbox->map_stamp = write->map_stamp;
    *(outbox->last != NULL ? &outbox->last->next : &outbox->first) = effect;
    outbox->last = effect;
    return effect->key != NULL && effect->content_type != NULL && effect->value != NULL &&
           (write->trace == NULL || outbox->trace != NULL);
}

enum sluice_status lambda__outbox_read(struct lambda_host *host, const struct lambda_call *call, struct slice bytes,
                                       struct lambda__outbox *out)
{
    const struct lambda_env *env = &host->options.env;
    struct lambda_write write;
    size_t offset = 0;
    int more = 0;
    while (bytes.size > 0 && (more = outbox_next(bytes.data, bytes.size, &offset, &write)) == 1) {
        struct lambda_object source = {0};
        enum sluice_status status = SLUICE_OK;
        if (write.source_version != 0) {
            status = env->get(env->arg, call, write.source, write.source_size, write.source_version, &source);
            write.value = source.value;
            write.value_size = source.value_size;
        }
        if (status == SLUICE_OK && !effect_append(out, &write))
            status = SLUICE_MEMORY;
        if (source.owner != NULL)
            env->release(env->arg, source.owner);
        if (status == SLUICE_GONE || status == SLUICE_CORRUPT || status == SLUICE_NOT_FOUND)
            out->lost++;
        else if (status != SLUICE_OK)
            return status;
    }
    return more < 0 ? SLUICE_CORRUPT : SLUICE_OK;
}

enum sluice_status lambda__finish_writer(struct lambda_host *host, const struct lambda_call *call,
                                         const struct lambda_object *state)
{
    const struct lambda_env *env = &host->options.env;
    struct lambda_object stored = {0};
    struct lambda__outbox outbox = {0};
    struct lambda_call after = *call;
    enum sluice_status status = env->outbox(env->arg, call, state->shard, state->revision, &stored);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    status = lambda__outbox_read(host, call, (struct slice){stored.value, stored.value_size}, &outbox);
    env->release(env->arg, stored.owner);
    after.at = state->time;
    if (outbox.map_stamp == 0 && state->time + FINISH_WITHIN_NS < clock_realtime_ns())
        outbox.first = NULL;
    for (const struct lambda__effect *effect = outbox.first; effect != NULL && status == SLUICE_OK;
         effect = effect->next) {
        struct lambda_write write = lambda__write_of(&outbox, effect);
        write.oldest = true; /* the reader may be; the room for outboxes bounds these writes */
        status = env->write(env->arg, &after, &write);
        if (run_write_refused(status)) /* the run's own feed reports that */
            status = SLUICE_OK;
    }
    lambda__arena_free(&outbox.arena);
    return status;
}

/* --- This run's -----------------------------------------------------------------------------------------------------
 */

static bool hands_on(const struct lambda__event *event, const struct lambda_write *write)
{
    return write->value_size >= NAMED_BYTES_MIN && write->value_size == event->value_size && event->value != NULL &&
           event->version != 0 && !event->replays && !wire_key_internal(lambda__event_key(event), event->key_size) &&
           (write->value == event->value || memcmp(write->value, event->value, write->value_size) == 0);
}

static void name_source(const struct lambda__event *event, struct lambda_write *write)
{
    if (!hands_on(event, write))
        return;
    write->source = lambda__event_key(event);
    write->source_size = event->key_size;
    write->source_version = event->version;
}

void lambda__refer(const struct lambda__event *event, struct lambda_write *write)
{
    if (event->ballot != 0 && write->codec == 0 && hands_on(event, write))
        write->reference = (struct wire_reference){.magic = REFERENCE_MAGIC,
                                                   .group = event->item.feed->shard,
                                                   .epoch = event->item.feed->epoch,
                                                   .index = event->revision,
                                                   .ballot = event->ballot,
                                                   .time = event->time,
                                                   .operation = event->operation,
                                                   .size = (uint32_t)event->value_size};
}

static bool list_writes(const struct lambda__event *event, struct lambda__arena *scratch, uint64_t *made,
                        struct run_commit *commit)
{
    size_t count = 0;
    for (const struct lambda__effect *effect = event->outbox.first; effect != NULL; effect = effect->next)
        count++;
    struct lambda_write *writes = lambda__arena_take(scratch, count * sizeof(*writes));
    if (writes == NULL)
        return false;
    commit->writes = writes;
    for (const struct lambda__effect *effect = event->outbox.first; effect != NULL; effect = effect->next) {
        struct lambda_write *write = &writes[commit->write_count++];
        *write = lambda__write_of(&event->outbox, effect);
        write->watermark = commit->watermark;
        write->made = write == writes ? made : NULL;
        if (count > 1 || event->outbox.states != NULL)
            name_source(event, write);
        if (write == writes)
            lambda__refer(event, write);
    }
    return true;
}

static bool list_states(const struct lambda__event *event, struct lambda__arena *scratch, struct run_commit *commit)
{
    commit->states = lambda__arena_take(scratch, event->outbox.state_count * sizeof(*commit->states));
    if (commit->states == NULL)
        return false;
    for (const struct lambda__effect *entry = event->outbox.states; entry != NULL; entry = entry->next) {
        struct lambda__state_key key;
        lambda__state_key(event->lambda, entry->key, &key);
        struct run_state *state = &commit->states[commit->state_count++];
        *state = (struct run_state){.key = lambda__arena_text(scratch, key.text, key.size),
                                    .key_size = key.size,
                                    .version = entry->read_version,
                                    .changed = entry->changed,
                                    .removed = entry->remove,
                                    .content_type = entry->content_type,
                                    .value = entry->value,
                                    .value_size = entry->value_size};
        if (state->key == NULL)
            return false;
    }
    return true;
}

static enum sluice_status take_over(struct lambda__event *event, const struct lambda_call *call,
                                    const struct run_commit *commit)
{
    struct lambda__outbox earlier = {.backfill_to = event->outbox.backfill_to};
    enum sluice_status status =
        lambda__outbox_read(event->lambda->host, call, (struct slice){commit->outbox, commit->outbox_size}, &earlier);
    lambda__arena_free(status == SLUICE_OK ? &event->outbox.arena : &earlier.arena);
    if (status == SLUICE_OK)
        event->outbox = earlier;
    return status;
}

enum sluice_status lambda__commit(struct lambda__event *event, const struct lambda_call *call, uint64_t *made,
                                  struct run_commit *commit)
{
    const struct lambda_env *env = &event->lambda->host->options.env;
    struct lambda__arena scratch = {0};
    enum sluice_status status = SLUICE_MEMORY;
    if (list_writes(event, &scratch, made, commit) && list_states(event, &scratch, commit))
        status = env->commit(env->arg, call, commit);
    const struct run_state *state = commit->states;
    for (struct lambda__effect *entry = event->outbox.states; entry != NULL && status == SLUICE_OK && !commit->preceded;
         entry = entry->next)
        entry->read_version = state++->version;
    lambda__arena_free(&scratch);
    if (status == SLUICE_OK && commit->preceded)
        status = take_over(event, call, commit);
    free(commit->outbox);
    return status;
}
