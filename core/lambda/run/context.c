/* What a lambda sees of the store while one of its callbacks runs. Everything it is given lives until the callback
 * returns. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/effects/effects__.h"
#include "core/lambda/effects/totals__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/copies__.h"
#include "core/lambda/run/evidence__.h"
#include "core/lambda/run/large__.h"
#include "core/lambda/run/lost_pools__.h"
#include "core/lambda/run/members__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/run/query__.h"
#include "core/lambda/run/values__.h"
#include "protocol/event_time/corrections.h"
#include "protocol/stored_type.h"
#include "protocol/wire.h"

bool lambda__key_good(const char **key, size_t *size)
{
    if (*key == NULL)
        return false;
    if (**key == '/')
        ++*key;
    *size = strlen(*key);
    return text_key_error(*key, *size) == NULL;
}

static void release(struct sluice_context *self, void *owner)
{
    if (owner != NULL)
        self->host->options.env.release(self->host->options.env.arg, owner);
}

struct sluice_lambda_object lambda__object_view(const struct lambda_object *in, const char *key,
                                                const char *content_type, const void *value)
{
    return (struct sluice_lambda_object){
        .key = key,
        .content_type = content_type,
        .value = value,
        .size = in->value_size,
        .version = in->version,
        .revision = in->revision,
        .time_ns = in->time,
        .object_time_ns = in->object_time,
        .shard = in->shard,
        .deleted = in->deleted,
    };
}

/* Makes the lambda's view of what the env gave, and takes over its owner. */
static int adopt(struct sluice_context *self, const struct lambda_object *in, struct sluice_lambda_object *out)
{
    const void *value = in->value;
    struct lambda__owned *owned = NULL;
    char *key = lambda__arena_text(&self->arena, in->key, in->key_size);
    char *content_type = lambda__arena_text(&self->arena, in->content_type, in->content_type_size);
    if (key == NULL || content_type == NULL)
        goto fail;
    if (in->owner != NULL) {
        owned = lambda__arena_take(&self->arena, sizeof(*owned));
        if (owned == NULL)
            goto fail;
        *owned = (struct lambda__owned){.next = self->owned, .owner = in->owner};
        self->owned = owned;
        (void)lambda__value_note(self, in->buf, value, in->value_size);
    } else if (value != NULL) {
        void *copy = lambda__arena_take(&self->arena, in->value_size);
        if (copy == NULL)
            goto fail;
        memcpy(copy, value, in->value_size);
        value = copy;
    }
    *out = lambda__object_view(in, key, content_type, value);
    return 0;

fail:
    release(self, in->owner);
    return SLUICE_LAMBDA_MEMORY;
}

/* As env.get, but a large object comes without its value. */
static enum sluice_status get_object(struct sluice_context *self, struct lambda_call *call, const char *key,
                                     size_t size, uint64_t version, struct lambda_object *out)
{
    const struct lambda_env *env = &self->host->options.env;
    enum sluice_status status = env->get(env->arg, call, key, size, version, out);
    if (status == SLUICE_CORRUPT) {
        snprintf(self->error, sizeof(self->error), "%.1024s cannot be read: its value is corrupt", key);
        lambda__print(self->feed->slot, "%s", self->error);
    }
    if (status != SLUICE_TOO_LARGE)
        return status;
    call->without_value = true;
    status = env->get(env->arg, call, key, size, version, out);
    if (status != SLUICE_OK || out->deleted || out->value_size > WIRE_VALUE_BYTES_MAX)
        return status;
    /* The origin's cut hides the large version, and shows this one. */
    release(self, out->owner);
    call->without_value = false;
    call->cut_origin = 0;
    status = env->get(env->arg, call, key, size, out->version, out);
    return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
}

static int read_one(struct sluice_context *self, const char *key, uint64_t version, uint64_t at,
                    struct sluice_lambda_object *out)
{
    memset(out, 0, sizeof(*out));
    size_t size;
    if (!lambda__key_good(&key, &size))
        return SLUICE_LAMBDA_INVALID;
    if (!lambda__permit(self, PERMISSION_READ, key, size))
        return SLUICE_LAMBDA_FORBIDDEN;
    /* The event's own object is the newest one of its key then, and it is here. */
    const struct sluice_lambda_object *own = &self->event->object;
    if (self->event->timer == NULL && strcmp(key, own->key) == 0 &&
        (version == 0 ? at == own->time_ns : version == own->version)) {
        *out = *own;
        return own->deleted ? SLUICE_LAMBDA_NOT_FOUND : 0;
    }
    if (!lambda__env_enter(self->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    struct lambda_call call = self->call;
    struct lambda_object object = {0};
    call.at = at;
    if (version != 0) /* a read by event time may have named it */
        lambda__join_extend(&call, self->join.reach);
    int result = lost_pools__code(self, key, get_object(self, &call, key, size, version, &object));
    if (result == 0 && version != 0 &&
        (object.time > call.at || (object.labels != NULL && labels_retract(object.labels, strlen(object.labels))))) {
        release(self, object.owner);
        result = SLUICE_LAMBDA_NOT_FOUND;
    } else if (result == 0) {
        result = adopt(self, &object, out);
    }
    lambda__env_leave(self->host);
    if (result == 0 && out->size > WIRE_VALUE_BYTES_MAX && (result = lambda__large_load(self, out)) != 0) {
        lambda__print(self->feed->slot, "get: %s", self->error); /* the handler learns only the result */
        memset(out, 0, sizeof(*out));
    }
    if (result == 0 || result == SLUICE_LAMBDA_NOT_FOUND)
        lambda__evidence_note_one(self, key, out);
    return result == 0 && out->deleted ? SLUICE_LAMBDA_NOT_FOUND : result;
}

int lambda__read_at(struct sluice_context *self, const char *key, uint64_t at, struct sluice_lambda_object *out)
{
    return read_one(self, key, 0, at, out);
}

static int context_get(struct sluice_context *self, const char *key, struct sluice_lambda_object *out)
{
    return lambda__rewrites_get(self, key, lambda__totals_get, out);
}

static int context_get_version(struct sluice_context *self, const char *key, uint64_t version,
                               struct sluice_lambda_object *out)
{
    if (version == 0) {
        memset(out, 0, sizeof(*out));
        return SLUICE_LAMBDA_NOT_FOUND;
    }
    return read_one(self, key, version, self->call.at, out);
}

static int context_get_at(struct sluice_context *self, const char *key, uint64_t time_ns,
                          struct sluice_lambda_object *out)
{
    if (time_ns > self->call.at) {
        memset(out, 0, sizeof(*out));
        return SLUICE_LAMBDA_INVALID;
    }
    return read_one(self, key, 0, time_ns, out);
}

/* What the env finds is gathered first and shown to the lambda when the env is done: a visitor may read on, and user
 * code never runs on a thread of the env's. */
struct found {
    struct found *next;
    struct sluice_lambda_object object;
};
struct gathering {
    struct sluice_context *context;
    struct found *first, *last;
    int result;
};

static bool gather(void *arg, const struct lambda_object *object)
{
    struct gathering *self = arg;
    struct sluice_context *context = self->context;
    struct found *found = lambda__arena_take(&context->arena, sizeof(*found));
    if (found == NULL || context->arena.bytes > LAMBDA_RUN_BYTES_MAX) {
        release(context, object->owner);
        self->result = SLUICE_LAMBDA_MEMORY;
        return false;
    }
    found->next = NULL;
    self->result = adopt(context, object, &found->object);
    if (self->result != 0)
        return false;
    if (self->last != NULL)
        self->last->next = found;
    else
        self->first = found;
    self->last = found;
    return true;
}

/* Without a `reading`, each object counts as a read of its own. */
static void note(const struct gathering *self, struct evidence_item *reading)
{
    for (const struct found *found = self->first; found != NULL; found = found->next) {
        if (reading != NULL)
            lambda__reading_add(reading, &found->object);
        else
            lambda__evidence_note_one(self->context, found->object.key, &found->object);
    }
    if (reading != NULL)
        lambda__evidence_note(self->context, reading, false, false);
}

static int show(const struct gathering *self, enum sluice_status status, struct evidence_item *reading,
                sluice_visit visit, void *arg)
{
    if (self->result != 0 || status != SLUICE_OK)
        return self->result != 0 ? self->result : lambda__code_of(status);
    note(self, reading);
    for (const struct found *found = self->first; found != NULL && visit(arg, &found->object) == 0;)
        found = found->next;
    return 0;
}

static int context_list_at(struct sluice_context *self, const char *prefix, uint64_t time_ns, sluice_visit visit,
                           void *arg)
{
    if (prefix == NULL || visit == NULL || strlen(prefix) > KEY_BYTES_MAX || time_ns > self->call.at)
        return SLUICE_LAMBDA_INVALID;
    if (*prefix == '/')
        prefix++;
    if (!lambda__permit(self, PERMISSION_READ, prefix, strlen(prefix)))
        return SLUICE_LAMBDA_FORBIDDEN;
    if (!lambda__env_enter(self->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    const struct lambda_env *env = &self->host->options.env;
    struct gathering gathering = {.context = self};
    struct lambda_call call = lost_pools__call(self);
    call.at = time_ns;
    enum sluice_status status = env->list(env->arg, &call, prefix, strlen(prefix), gather, &gathering);
    lost_pools__report(self);
    lambda__env_leave(self->host);
    struct evidence_item reading = lambda__reading(EVIDENCE_PREFIX, prefix);
    reading.to = time_ns == self->call.at ? 0 : time_ns;
    return show(&gathering, status, &reading, visit, arg);
}

static int context_list(struct sluice_context *self, const char *prefix, sluice_visit visit, void *arg)
{
    return context_list_at(self, prefix, self->call.at, visit, arg);
}

static int context_history(struct sluice_context *self, const char *key, uint32_t limit, int with_values,
                           sluice_visit visit, void *arg)
{
    size_t size;
    if (visit == NULL || !lambda__key_good(&key, &size))
        return SLUICE_LAMBDA_INVALID;
    if (!lambda__permit(self, PERMISSION_READ, key, size))
        return SLUICE_LAMBDA_FORBIDDEN;
    if (limit == 0)
        return 0;
    if (!lambda__env_enter(self->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    const struct lambda_env *env = &self->host->options.env;
    struct gathering gathering = {.context = self};
    enum sluice_status status =
        env->history(env->arg, &self->call, key, size, limit, with_values != 0, gather, &gathering);
    lambda__env_leave(self->host);
    struct evidence_item reading = lambda__reading(EVIDENCE_RANGE, key);
    return show(&gathering, status, &reading, visit, arg);
}

static int context_snapshot_at(struct sluice_context *self, const char *const *keys, size_t count, uint64_t time_ns,
                               sluice_visit visit, void *arg)
{
    if (visit == NULL || (count > 0 && keys == NULL) || count > WIRE_OPERATIONS_MAX || time_ns > self->call.at)
        return SLUICE_LAMBDA_INVALID;
    if (count == 0)
        return 0;
    const char **names = lambda__arena_take(&self->arena, count * sizeof(*names));
    size_t *sizes = lambda__arena_take(&self->arena, count * sizeof(*sizes));
    if (names == NULL || sizes == NULL)
        return SLUICE_LAMBDA_MEMORY;
    for (size_t i = 0; i < count; i++) {
        names[i] = keys[i];
        if (!lambda__key_good(&names[i], &sizes[i]))
            return SLUICE_LAMBDA_INVALID;
        if (!lambda__permit(self, PERMISSION_READ, names[i], sizes[i]))
            return SLUICE_LAMBDA_FORBIDDEN;
    }
    if (!lambda__env_enter(self->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    const struct lambda_env *env = &self->host->options.env;
    struct gathering gathering = {.context = self};
    struct lambda_call call = self->call;
    call.at = time_ns;
    enum sluice_status status = env->snapshot(env->arg, &call, names, sizes, count, gather, &gathering);
    lambda__env_leave(self->host);
    return show(&gathering, status, NULL, visit, arg);
}

static int context_snapshot(struct sluice_context *self, const char *const *keys, size_t count, sluice_visit visit,
                            void *arg)
{
    return context_snapshot_at(self, keys, count, self->call.at, visit, arg);
}

/* Words for those who do not look at what a call returns. */
static int forbid(struct sluice_context *self, const struct lambda__effect *effect)
{
    self->refused = true;
    snprintf(self->error, sizeof(self->error),
             "%s %.200s: a lambda with the placement \"all\" may not change the store, since each replica would do it",
             effect->remove ? "remove" : "put", effect->key == NULL ? "" : effect->key);
    return SLUICE_LAMBDA_FORBIDDEN;
}

static bool options_good(const struct lambda__effect *effect)
{
    const uint8_t conditions = WIRE_IF_VERSION | WIRE_IF_ABSENT | WIRE_IF_PRESENT;
    return (effect->flags & ~(conditions | WIRE_OBJECT_TIME)) == 0 && effect->codec <= WIRE_CODEC_LAMBDA &&
           ((effect->flags & WIRE_OBJECT_TIME) == 0 || effect->object_time != 0) &&
           (!effect->remove || (effect->codec == 0 && effect->value_size == 0 && !effect->trigger)) &&
           (!effect->trigger || (effect->codec == 0 && (effect->flags & conditions) == 0));
}

/* The content type with its labels and a NUL, in the outbox. NULL: no memory. */
static char *labeled_type(struct lambda__outbox *outbox, const struct stored_type *type, size_t *size)
{
    *size = stored_type_size(type);
    char *field = lambda__arena_take(&outbox->arena, *size + 1);
    if (field != NULL) {
        stored_type_put(type, field);
        field[*size] = '\0';
    }
    return field;
}

static bool labels_good(struct sluice_context *self, const struct lambda__effect *given, const struct stored_type *type)
{
    struct stored_labels checked;
    const char *why =
        given->remove ? "a remove carries no labels" : stored_labels_read(type->labels, type->labels_size, &checked);
    if (why != NULL)
        snprintf(self->error, sizeof(self->error), "write %.200s: %s", given->key, why);
    return why == NULL;
}

int lambda__effect_add(struct sluice_context *self, const struct lambda__effect *given, const char *labels)
{
    struct lambda__outbox *outbox = &self->outbox;
    const char *key = given->key, *content_type = given->content_type;
    size_t key_size, type_size;
    if (self->reads_only && !given->trigger)
        return forbid(self, given);
    if (given->value_size > WIRE_VALUE_BYTES_MAX) {
        snprintf(self->error, sizeof(self->error), "put %.200s: the value has %llu bytes; an effect has at most 64 MiB",
                 key == NULL ? "" : key, (unsigned long long)given->value_size);
        return SLUICE_LAMBDA_INVALID;
    }
    if (!lambda__key_good(&key, &key_size) || text_prefix_holds("_sluice", 7, key, key_size) || !options_good(given) ||
        (given->value == NULL && given->value_size > 0))
        return SLUICE_LAMBDA_INVALID;
    if (!lambda__permit(self, PERMISSION_WRITE, key, key_size))
        return SLUICE_LAMBDA_FORBIDDEN;
    if (given->remove || given->codec != 0)
        content_type = "";
    else if (content_type == NULL)
        content_type = "application/octet-stream";
    type_size = strlen(content_type);
    if (type_size > WIRE_CONTENT_TYPE_BYTES_MAX || outbox->count == LAMBDA_EFFECTS_MAX)
        return SLUICE_LAMBDA_INVALID;
    const struct stored_type type = {.type = content_type,
                                     .type_size = type_size,
                                     .labels = labels,
                                     .labels_size = labels != NULL && labels[0] != '\0' ? strlen(labels) : 0};
    if (type.labels_size > 0 && !labels_good(self, given, &type))
        return SLUICE_LAMBDA_INVALID;
    if (outbox->arena.bytes + given->value_size > LAMBDA_RUN_BYTES_MAX)
        return SLUICE_LAMBDA_MEMORY;

    struct lambda__effect *effect = lambda__arena_take(&outbox->arena, sizeof(*effect));
    char *own_key = lambda__arena_text(&outbox->arena, key, key_size);
    char *own_type = type.labels_size > 0 ? labeled_type(outbox, &type, &type_size)
                                          : lambda__arena_text(&outbox->arena, content_type, type_size);
    struct lambda__value *shared = lambda__value_for_effect(self, given->value, given->value_size);
    void *own_value = shared != NULL ? shared->buf->data : lambda__arena_take(&outbox->arena, given->value_size);
    if (effect == NULL || own_key == NULL || own_type == NULL || own_value == NULL)
        return SLUICE_LAMBDA_MEMORY;
    if (shared != NULL)
        outbox->arena.bytes += given->value_size; /* the limit is on what the run writes */
    else if (given->value_size > 0)
        memcpy(own_value, given->value, given->value_size);
    *effect = *given;
    effect->next = NULL;
    effect->member = given->member != 0 ? given->member : self->member;
    effect->key = own_key;
    effect->key_size = key_size;
    effect->content_type = own_type;
    effect->content_type_size = type_size;
    effect->value = own_value;
    effect->shared = shared;
    if (outbox->last != NULL)
        outbox->last->next = effect;
    else
        outbox->first = effect;
    outbox->last = effect;
    outbox->count++;
    return 0;
}

/* The handler's own write, unlike one that is taken from another process. */
static int write_add(struct sluice_context *self, const struct lambda__effect *effect, const char *labels)
{
    const int result = lambda__effect_add(self, effect, labels);
    if (result == 0)
        lambda__rewrites_mark(self);
    return result;
}

static int context_put(struct sluice_context *self, const char *key, const void *value, uint64_t size,
                       const char *content_type)
{
    return write_add(
        self, &(struct lambda__effect){.key = key, .value = value, .value_size = size, .content_type = content_type},
        NULL);
}

static int context_remove(struct sluice_context *self, const char *key)
{
    return write_add(self, &(struct lambda__effect){.key = key, .remove = true}, NULL);
}

static int context_trigger(struct sluice_context *self, const char *key, const void *value, uint64_t size,
                           const char *content_type)
{
    return lambda__effect_add(
        self,
        &(struct lambda__effect){
            .key = key, .value = value, .value_size = size, .content_type = content_type, .trigger = true},
        NULL);
}

static int context_write(struct sluice_context *self, const struct sluice_lambda_write *write)
{
    _Static_assert(SLUICE_LAMBDA_APPEND == WIRE_CODEC_APPEND && SLUICE_LAMBDA_MERGE == WIRE_CODEC_MERGE &&
                       SLUICE_LAMBDA_ZSTD == WIRE_CODEC_ZSTD && SLUICE_LAMBDA_CUSTOM == WIRE_CODEC_LAMBDA,
                   "the same numbers");
    const uint32_t known =
        SLUICE_LAMBDA_IF_ABSENT | SLUICE_LAMBDA_IF_PRESENT | SLUICE_LAMBDA_REMOVE | SLUICE_LAMBDA_TRIGGER;
    if (write == NULL || (write->flags & ~known) != 0 || write->patch > SLUICE_LAMBDA_CUSTOM)
        return SLUICE_LAMBDA_INVALID;
    if ((write->flags & SLUICE_LAMBDA_IF_ABSENT) != 0 &&
        (write->if_version != 0 || (write->flags & SLUICE_LAMBDA_IF_PRESENT) != 0))
        return SLUICE_LAMBDA_INVALID; /* no object meets both conditions */
    const struct lambda__effect effect = {
        .key = write->key,
        .value = write->value,
        .value_size = write->size,
        .content_type = write->content_type,
        .remove = (write->flags & SLUICE_LAMBDA_REMOVE) != 0,
        .trigger = (write->flags & SLUICE_LAMBDA_TRIGGER) != 0,
        .codec = (uint8_t)write->patch,
        .flags = (uint8_t)((write->if_version != 0 ? WIRE_IF_VERSION : 0) |
                           ((write->flags & SLUICE_LAMBDA_IF_ABSENT) != 0 ? WIRE_IF_ABSENT : 0) |
                           ((write->flags & SLUICE_LAMBDA_IF_PRESENT) != 0 ? WIRE_IF_PRESENT : 0) |
                           (write->object_time_ns != 0 ? WIRE_OBJECT_TIME : 0)),
        .if_version = write->if_version,
        .object_time = write->object_time_ns,
    };
    return write_add(self, &effect, write->labels);
}

static void context_log(struct sluice_context *self, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    lambda__vprint(self->feed->slot, format, arguments);
    va_end(arguments);
}

static void context_counter(struct sluice_context *self, const char *name, int64_t delta)
{
    lambda__count(self->feed->slot, name, delta);
}

static void context_fail(struct sluice_context *self, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(self->error, sizeof(self->error), format, arguments);
    va_end(arguments);
}

/* Delta codecs run in processes of their own: see run_child.c. */
static int context_give(struct sluice_context *self, const void *bytes, uint64_t size)
{
    (void)self;
    (void)bytes;
    (void)size;
    return SLUICE_LAMBDA_INVALID;
}

/* --- Memory that outlives the run -----------------------------------------------------------------------------------
 */

static void memory_free(struct lambda_host *host, struct lambda__arena *arena, struct lambda__owned *owned)
{
    for (; owned != NULL; owned = owned->next) {
        /* Nobody may be asked any more once the env is closed; the process is ending then. */
        if (lambda__env_enter(host)) {
            host->options.env.release(host->options.env.arg, owned->owner);
            lambda__env_leave(host);
        }
    }
    lambda__arena_free(arena);
}

static void context_let_go(void *kept)
{
    struct lambda__kept *self = kept;
    if (self == NULL || atomic_fetch_sub(&self->refs, 1) != 1)
        return;
    struct lambda_host *host = self->host;
    memory_free(host, &self->arena, self->owned);
    buf_unref(self->event_value);
    lambda__batch_unref(self->batch);
    free(self);
    atomic_fetch_sub(&host->kept, 1); /* last: the host may go now */
}

static void *context_keep(struct sluice_context *self)
{
    if (self->kept == NULL) {
        self->kept = calloc(1, sizeof(*self->kept));
        if (self->kept == NULL)
            return NULL;
        self->kept->host = self->host;
        self->kept->event_value = self->event_value == NULL ? NULL : buf_ref(self->event_value);
        self->kept->batch = lambda__batch_ref(self->batch);
        atomic_init(&self->kept->refs, 1);
        atomic_fetch_add(&self->host->kept, 1);
    }
    atomic_fetch_add(&self->kept->refs, 1);
    return self->kept;
}

static int context_extend_deadline(struct sluice_context *self, uint64_t duration_ns)
{
    const uint64_t limit_ns = self->host->options.caps.load_timeout_ms * NS_PER_MS;
    ASSERT(self->extended_ns <= limit_ns);
    pthread_mutex_lock(&self->host->lock);
    const bool granted = duration_ns <= limit_ns - self->extended_ns && clock_monotonic_ns() < self->call.deadline_ns;
    if (granted) {
        /* The run's start moves too, and must not pass the present. */
        const uint64_t spent_ns = clock_monotonic_ns() - self->run->started_ns;
        self->extended_ns += duration_ns;
        lambda__deadline_move(self, self->call.deadline_ns + (duration_ns < spent_ns ? duration_ns : spent_ns));
    }
    pthread_mutex_unlock(&self->host->lock);
    return granted ? 0 : SLUICE_LAMBDA_DEADLINE;
}

const struct sluice_host lambda__host_interface = {
    .abi = SLUICE_LAMBDA_ABI,
    .size = sizeof(struct sluice_host),
    .get = context_get,
    .get_version = context_get_version,
    .get_at = context_get_at,
    .list = context_list,
    .history = context_history,
    .snapshot = context_snapshot,
    .put = context_put,
    .remove = context_remove,
    .trigger = context_trigger,
    .log = context_log,
    .counter = context_counter,
    .fail = context_fail,
    .list_at = context_list_at,
    .snapshot_at = context_snapshot_at,
    .keep = context_keep,
    .let_go = context_let_go,
    .give = context_give,
    .query = lambda__query,
    .write = context_write,
    .state_get = lambda__state_get,
    .state_put = lambda__state_put,
    .state_remove = lambda__state_remove,
    .buffer = lambda__buffer,
    .pin = lambda__pin,
    .unpin = lambda__unpin,
    .resource = lambda__resource,
    .extend_deadline = context_extend_deadline,
    .last_read_final = lambda__last_read_final,
    .copy_on_write = lambda__copy_on_write,
    .conventions = 6,
    .for_event = lambda__for_event,
};

void lambda__context_forget(struct sluice_context *self)
{
    memory_free(self->host, &self->arena, self->owned);
    self->owned = NULL;
}

void lambda__context_free(struct sluice_context *self)
{
    lost_pools__explain(self);
    if (self->large != NULL)
        lambda__large_release(self);
    if (self->kept != NULL) {
        self->kept->arena = self->arena;
        self->kept->owned = self->owned;
        context_let_go(self->kept);
    } else if (self->owned != NULL || self->arena.chunks != NULL) {
        lambda__context_forget(self);
    }
    lambda__arena_free(&self->outbox.arena);
}
