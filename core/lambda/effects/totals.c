/* Makes a run's totals behave like state.
 *
 * 1. A get looks for the key's record. With one, it returns the latest value: that of the last result ahead in the
 * line, or the store's once the outbox of the last run is finished. The record joins the run's state, so the run
 * commits.
 * 2. After the run, a key that it has read at its cut and then put gets a record. If that version is outdated, the run
 *    is repeated.
 * 3. If the run has put one direct total, before all other writes and without other state, that put is its commit.
 * 4. Otherwise the run changes the records of the totals that it has written. A direct one first becomes serial. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/effects/effects__.h"
#include "core/lambda/effects/totals__.h"
#include "core/lambda/run/evidence__.h"
#include "core/lambda/run/large__.h"
#include "core/lambda/run/permit__.h"

#define RECORD_TYPE "application/octet-stream"

constexpr uint64_t PROTECT_NS = 10 * NS_PER_S; /* for the steps after a run, which may create the pool of state */

struct name {
    char text[LAMBDA__STATE_NAME_BYTES_MAX + 1];
};

static struct name name_of(char space, const char *key)
{
    struct name name;
    (void)snprintf(name.text, sizeof(name.text), "%c%s", space, key);
    return name;
}

static bool has_totals(const struct sluice_context *context)
{
    return !context->reads_only && context->host->options.env.state_list != NULL &&
           atomic_load(&context->host->delivery.level) >= TOTALS_LEVEL;
}

/* The run waits for the store, and uses no attempt. */
static int postpone(struct sluice_context *context, enum sluice_status status)
{
    if (context->no_room == SLUICE_OK) {
        context->no_room = status;
        context->run->lacks_record = true;
    }
    return SLUICE_LAMBDA_UNAVAILABLE;
}

/* --- Records --- */

static struct lambda__effect *entry_of(const struct sluice_context *context, const char *key)
{
    struct lambda__effect *entry = context->outbox.states;
    while (entry != NULL && (entry->key[0] != LAMBDA__STATE_TOTAL || strcmp(entry->key + 1, key) != 0))
        entry = entry->next;
    return entry;
}

/* One that is lost is replaced by the safe choice. */
static struct total_record record_of(const void *value, uint64_t size)
{
    struct total_record record = {.path = TOTAL_SERIAL};
    if (size == sizeof(record))
        memcpy(&record, value, sizeof(record));
    return record;
}

/* The commit of a direct total does not check its record, so only that of a serial one may come from the cache. */
static int record_load(struct sluice_context *context, const char *key, struct sluice_lambda_object *out)
{
    const struct name name = name_of(LAMBDA__STATE_TOTAL, key);
    const bool reloads = context->reloads_state;
    int result = lambda__state_load(context, name.text, out);
    context->reloads_state = true;
    if (result == 0 && !reloads && out->version != 0 && record_of(out->value, out->size).path != TOTAL_SERIAL)
        result = lambda__state_load(context, name.text, out);
    context->reloads_state = reloads;
    return result != 0 ? postpone(context, SLUICE_UNAVAILABLE) : 0;
}

static int entry_add(struct sluice_context *context, const char *key, const struct sluice_lambda_object *record,
                     struct lambda__effect **out)
{
    const int result = lambda__state_add(context, name_of(LAMBDA__STATE_TOTAL, key).text, record, out);
    if (result == SLUICE_LAMBDA_INVALID)
        (void)snprintf(context->error, sizeof(context->error),
                       "%.1024s: a run uses at most %u names of state and totals, which are keys that it gets and puts",
                       key, RUN_CHECKS_MAX);
    return result;
}

static enum sluice_status write_now(struct sluice_context *context, const char *name, struct lambda_state_write write)
{
    const struct lambda_env *env = &context->host->options.env;
    struct lambda__state_key key;
    lambda__state_key(context->lambda, name, &key);
    write.key = key.text;
    write.key_size = key.size;
    write.content_type = RECORD_TYPE;
    if (!lambda__env_enter(context->host))
        return SLUICE_CLOSED;
    env->state_write(env->arg, &context->call, &write, 1);
    lambda__env_leave(context->host);
    return write.status;
}

/* If another run has been faster, this one is repeated. */
static int record_write(struct sluice_context *context, struct lambda__effect *entry, struct total_record record)
{
    const struct lambda_state_write write = {
        .value = &record, .value_size = sizeof(record), .if_version = entry->was_live ? entry->read_version : 0};
    const enum sluice_status status = write_now(context, entry->key, write);
    entry->read_version++;
    entry->was_live = true;
    if (status != SLUICE_CONDITION_FAILED)
        return status == SLUICE_OK ? 0 : postpone(context, status);
    context->repeats = true;
    return SLUICE_LAMBDA_UNAVAILABLE;
}

/* --- Reading --- */

static bool note_found(void *arg, const struct lambda_object *object)
{
    (void)object;
    *(bool *)arg = true;
    return false;
}

/* A line's totals are known here unless an earlier leader has run it, so a feed asks once, and again whenever it has
 * taken over a run. */
static int may_have_records(struct sluice_context *context, bool *out)
{
    struct lambda_host *host = context->host;
    struct lambda_feed *feed = context->feed;
    pthread_mutex_lock(&host->lock);
    const uint64_t adoptions = feed->adoptions;
    const bool asks = !feed->slot->has_totals && feed->without_totals <= adoptions && host->pools != NULL &&
                      map_pool_find(host->pools, RUN_STATE_POOL, strlen(RUN_STATE_POOL)) != NULL;
    *out = feed->slot->has_totals || (asks && feed->guest != NULL);
    pthread_mutex_unlock(&host->lock);
    if (!asks || *out)
        return 0;
    struct lambda__state_key prefix;
    lambda__state_prefix(context->lambda->first_name, context->lambda->identity, &prefix);
    prefix.text[prefix.size++] = LAMBDA__STATE_TOTAL;
    if (!lambda__env_enter(host))
        return postpone(context, SLUICE_CLOSED);
    const enum sluice_status status = host->options.env.state_list(host->options.env.arg, &context->call, prefix.text,
                                                                   prefix.size, false, note_found, out);
    lambda__env_leave(host);
    if (status != SLUICE_OK)
        return postpone(context, status);
    pthread_mutex_lock(&host->lock);
    feed->slot->has_totals |= *out;
    feed->without_totals = adoptions + 1;
    pthread_mutex_unlock(&host->lock);
    return 0;
}

/* The last write of a key among the results ahead. */
struct pending {
    enum { PENDING_NONE, PENDING_TOTAL, PENDING_OTHER } kind;
    int result;
    struct sluice_lambda_object object;
    struct sluice_lambda_object record; /* of a direct total; else version 0 */
};

static struct pending pending_find(struct sluice_context *context, const char *key)
{
    struct pending self = {0};
    const struct lambda__outbox *outbox = NULL;
    pthread_mutex_lock(&context->host->lock);
    const struct lambda__effect *write =
        context->run->timing == LAMBDA__ABANDONED ? NULL : lambda__write_ahead(context->run->event, key, &outbox);
    if (write != NULL)
        self.kind = write->was_read && write->status == SLUICE_OK ? PENDING_TOTAL : PENDING_OTHER;
    if (self.kind == PENDING_TOTAL)
        self.result = lambda__rewrite_view(context, write, &self.object);
    if (self.kind == PENDING_TOTAL && lambda__outbox_direct(outbox)) {
        const struct lambda__effect *direct = outbox->states;
        self.record = (struct sluice_lambda_object){
            .version = direct->if_version,
            .content_type = RECORD_TYPE,
            .value = lambda__arena_text(&context->arena, direct->value, direct->value_size),
            .size = direct->value_size};
    }
    pthread_mutex_unlock(&context->host->lock);
    return self;
}

/* The writes that follow a direct total in its run come before those of the next run, as with state. */
static int finish_writer(struct sluice_context *context, const struct sluice_lambda_object *total)
{
    const struct lambda_env *env = &context->host->options.env;
    if (!lambda__env_enter(context->host))
        return postpone(context, SLUICE_CLOSED);
    const enum sluice_status status = env->finish(
        env->arg, &context->call,
        &(struct lambda_object){.shard = total->shard, .revision = total->revision, .time = total->time_ns});
    lambda__env_leave(context->host);
    if (status != SLUICE_OK)
        context->no_room = status;
    return status == SLUICE_OK ? 0 : SLUICE_LAMBDA_UNAVAILABLE;
}

static bool is_found(int result)
{
    return result == 0 || result == SLUICE_LAMBDA_NOT_FOUND;
}

static int read_latest(struct sluice_context *context, const struct lambda__effect *entry,
                       const struct pending *pending, struct sluice_lambda_object *out)
{
    if (pending->kind == PENDING_TOTAL) {
        *out = pending->object;
        lambda__evidence_note_one(context, entry->key + 1, &(struct sluice_lambda_object){.version = out->version});
        return pending->result;
    }
    context->repeats |= pending->kind == PENDING_OTHER; /* a repeated run waits for the results ahead */
    const int result = lambda__read_at(context, entry->key + 1, 0, out);
    const bool is_direct = entry->remove || record_of(entry->value, entry->value_size).path != TOTAL_SERIAL;
    const int finished = is_found(result) && out->version != 0 && is_direct ? finish_writer(context, out) : 0;
    return finished != 0 ? finished : result;
}

int lambda__totals_get(struct sluice_context *context, const char *key, struct sluice_lambda_object *out)
{
    bool may_be_total = false;
    const char *bare = key;
    size_t size;
    *out = (struct sluice_lambda_object){0};
    int result = has_totals(context) && lambda__key_good(&bare, &size) ? may_have_records(context, &may_be_total) : 0;
    if (result != 0 || !may_be_total)
        return result != 0 ? result : lambda__read_at(context, key, context->call.at, out);
    struct pending pending = pending_find(context, bare);
    struct lambda__effect *entry = entry_of(context, bare);
    if (entry != NULL)
        return read_latest(context, entry, &pending, out);
    struct sluice_lambda_object *record = &pending.record;
    if (record->value == NULL && (result = record_load(context, bare, record)) != 0)
        return result;
    /* The run of an earlier event has left no commit if it wrote nothing. Repeating it must not change that. */
    if (record->version == 0 || record_of(record->value, record->size).since > context->run->event->time)
        return lambda__read_at(context, key, context->call.at, out);
    if (!lambda__permit(context, PERMISSION_READ, bare, size))
        return SLUICE_LAMBDA_FORBIDDEN;
    if ((result = entry_add(context, bare, record, &entry)) != 0)
        return result;
    result = read_latest(context, entry, &pending, out);
    entry->if_version = is_found(result) ? out->version : RUN_VERSION_UNKNOWN;
    return result;
}

/* --- After the run --- */

/* A volatile shard must not be the only one to know of a run with other writes. */
static bool may_hold_outbox(struct sluice_context *context, const struct lambda__effect *total)
{
    pthread_mutex_lock(&context->host->lock);
    const struct map *pools = context->host->pools;
    const struct map_pool *pool = pools == NULL ? NULL : map_pool_of(pools, total->key, total->key_size);
    const bool persists = pool != NULL && pool->kind == MAP_POOL_PERSISTENT;
    pthread_mutex_unlock(&context->host->lock);
    return persists;
}

static bool suits_direct(struct sluice_context *context)
{
    const struct lambda__effect *first = context->outbox.first;
    if (!first->was_read || context->lambda->options.batch > 1)
        return false;
    for (const struct lambda__effect *entry = context->outbox.states; entry != NULL; entry = entry->next)
        if (entry->key[0] != LAMBDA__STATE_TOTAL || (entry->changed && strcmp(entry->key + 1, first->key) != 0))
            return false;
    for (const struct lambda__effect *effect = first->next; effect != NULL; effect = effect->next)
        if (effect->was_read || (!effect->trigger && strcmp(effect->key, first->key) == 0))
            return false;
    return first->next == NULL || may_hold_outbox(context, first);
}

/* The run has read the key at its cut. */
static int record_create(struct sluice_context *context, const struct lambda__effect *put, bool direct,
                         struct lambda__effect **entry, struct total_record *record)
{
    struct sluice_lambda_object stored, latest;
    int result = record_load(context, put->key, &stored);
    if (result != 0 || (result = entry_add(context, put->key, &stored, entry)) != 0)
        return result;
    const uint64_t time = context->run->event->time;
    *record = stored.version != 0 ? record_of(stored.value, stored.size)
                                  : (struct total_record){UINT64_MAX, direct ? TOTAL_DIRECT : TOTAL_SERIAL};
    const bool changes = time < record->since;
    record->since = MIN(record->since, time);
    const struct pending pending = pending_find(context, put->key);
    if (!is_found(result = read_latest(context, *entry, &pending, &latest)))
        return result;
    context->repeats |= latest.version != put->read_version;
    return changes && (context->repeats || record->path != TOTAL_SERIAL) ? record_write(context, *entry, *record) : 0;
}

/* The record says so first, or a crash could leave a direct total whose commits all fail. */
static int make_serial(struct sluice_context *context, struct lambda__effect *entry, struct total_record record)
{
    const char *key = entry->key + 1;
    const int result = record_write(context, entry, (struct total_record){record.since, TOTAL_STOPPING});
    if (result != 0)
        return result;
    const enum sluice_status status = write_now(context, name_of(LAMBDA__STATE_DIRECT, key).text,
                                                (struct lambda_state_write){.value = "", .beside = key});
    if (status != SLUICE_OK && status != SLUICE_CONDITION_FAILED)
        return postpone(context, status);
    context->repeats = true; /* a direct commit may have followed its read */
    return record_write(context, entry, (struct total_record){record.since, TOTAL_SERIAL});
}

/* The record's entry becomes the result's only name. */
static int make_direct(struct sluice_context *context, struct lambda__effect *entry)
{
    struct lambda__outbox *outbox = &context->outbox;
    entry->key =
        lambda__arena_text(&outbox->arena, name_of(LAMBDA__STATE_DIRECT, entry->key + 1).text, entry->key_size);
    entry->if_version = entry->read_version;
    entry->read_version = outbox->first->read_version;
    entry->next = NULL;
    outbox->states = entry;
    outbox->state_count = 1;
    return entry->key != NULL ? 0 : SLUICE_LAMBDA_MEMORY;
}

static int protect(struct sluice_context *context, const struct lambda__effect *put, bool direct)
{
    struct lambda__effect *entry = entry_of(context, put->key);
    struct total_record record;
    int result = 0;
    if (entry != NULL) {
        record = record_of(entry->value, entry->value_size);
        context->repeats |= entry->if_version != put->read_version; /* its first get was still at the cut */
    } else if ((result = record_create(context, put, direct, &entry, &record)) != 0) {
        return result;
    }
    if (record.path == TOTAL_STOPPING || (record.path == TOTAL_DIRECT && !direct))
        return make_serial(context, entry, record);
    result = lambda__state_set(context, entry, &record, sizeof(record), RECORD_TYPE);
    return result == 0 && record.path == TOTAL_DIRECT ? make_direct(context, entry) : result;
}

static bool is_first_rewrite(const struct lambda__outbox *outbox, const struct lambda__effect *effect)
{
    const struct lambda__effect *each = outbox->first;
    while (each != effect && (!each->was_read || strcmp(each->key, effect->key) != 0))
        each = each->next;
    return each == effect;
}

/* A remove alone makes no total. The next reader of a serial total must follow any write of this run. False: the run
 * has replaced no total. */
static bool weigh_writes(struct sluice_context *context)
{
    bool replaces = false;
    for (struct lambda__effect *effect = context->outbox.first; effect != NULL; effect = effect->next) {
        struct lambda__effect *entry = effect->trigger ? NULL : entry_of(context, effect->key);
        if (effect->remove && effect->was_read && entry == NULL)
            effect->was_read = !lambda__last_write(&context->outbox, effect->key)->remove;
        if (entry != NULL && !entry->remove && record_of(entry->value, entry->value_size).path == TOTAL_SERIAL)
            entry->changed = true;
        replaces |= effect->was_read;
    }
    return replaces;
}

static void deadline_move(struct sluice_context *context, uint64_t deadline_ns)
{
    pthread_mutex_lock(&context->host->lock);
    lambda__deadline_move(context, deadline_ns);
    context->feed->slot->has_totals = true;
    pthread_mutex_unlock(&context->host->lock);
}

bool lambda__totals_protect(struct sluice_context *context)
{
    if (!weigh_writes(context) || !has_totals(context))
        return true;
    const bool direct = suits_direct(context);
    struct lambda__evidence *evidence = context->evidence;
    const uint64_t began_ns = clock_monotonic_ns(), deadline_ns = context->call.deadline_ns;
    int result = 0;
    context->evidence = NULL; /* these reads are not the handler's */
    deadline_move(context, deadline_ns + PROTECT_NS);
    for (const struct lambda__effect *put = context->outbox.first; put != NULL && result == 0; put = put->next)
        if (put->was_read && is_first_rewrite(&context->outbox, put))
            result = protect(context, put, direct);
    deadline_move(context, deadline_ns + (clock_monotonic_ns() - began_ns));
    context->evidence = evidence;
    if (result != 0 && context->error[0] == '\0')
        (void)snprintf(context->error, sizeof(context->error), "the latest version of a total cannot be read");
    return result == 0;
}
