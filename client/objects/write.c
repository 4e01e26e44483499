/* Writes: puts, deletes and batches of one shard, built once as the log entry's body and sent, as it is, until somebody
 * answers. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_removal.h"
#include "client/client.h"
#include "client/large/large__.h"
#include "client/objects/write__.h"
#include "core/base/crc.h"
#include "core/base/memory/shared.h"
#include "core/base/text.h"
#include "protocol/bulk.h"
#include "protocol/lambda/call.h"
#include "protocol/stored_type.h"

#define PREFIX_BYTES_MAX (12u << 10) /* of a command before its value; the fabric takes 16 KiB with the header */

static void write_deinit(struct job *job)
{
    struct write_job *self = (struct write_job *)job;
    ask__cancel(&self->ask);
    if (self->order.next != NULL)
        list__remove(&self->order);
    buf_unref(self->value);
    buf_unref(self->operations);
    free(self->command);
    if (self->reference != NULL)
        free(self->reference);
}

static enum sluice_status write_closed(const struct job *job)
{
    const struct write_job *self = (const struct write_job *)job;
    return self->ask.link.next != NULL && ask__maybe_applied(&self->ask) ? SLUICE_OUTCOME_UNKNOWN : SLUICE_UNAVAILABLE;
}

/* --- The answer --- */

static const struct wire_operation *operation_number(const struct write_job *self, uint32_t number)
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (wire_operation_next(self->command, &offset, &view))
        if (number-- == 0)
            return view.operation;
    return NULL;
}

/* The version that decided, named by the operation that it decided; 0 objects where the record says nothing. */
static size_t refusal_object(struct write_job *self, const struct reply *reply)
{
    struct wire_record_view view;
    size_t offset = 0;
    if ((reply->flags & WIRE_FLAG_RECORD) == 0 || wire_record_next(reply->body, reply->body_size, &offset, &view) != 1)
        return 0;
    record__object(&view, false, NULL, &self->objects[0]);
    const struct wire_operation *operation = operation_number(self, view.record->operation);
    if (operation == NULL)
        return 0;
    self->objects[0].key = (const char *)(operation + 1);
    self->objects[0].key_size = operation->key_size;
    if (reply->status == SLUICE_DELETED)
        self->objects[0].deleted = true;
    return 1;
}

static bool written_objects(struct write_job *self, const struct reply *reply)
{
    struct wire_record_view view;
    size_t offset = 0, count = 0;
    while (count < self->count && wire_record_next(reply->body, reply->body_size, &offset, &view) == 1)
        record__object(&view, false, NULL, &self->objects[count++]);
    return count == self->count && offset == reply->body_size;
}

static bool is_volatile(const struct map *map, uint32_t shard_id)
{
    const struct map_shard *shard = map == NULL ? NULL : map_shard_find(map, shard_id);
    return shard != NULL && map->pools[shard->pool].kind == MAP_POOL_VOLATILE;
}

static void written(struct ask *ask, const struct reply *reply)
{
    struct write_job *self = ask->owner;
    struct sluice_answer answer = {
        .status = reply->status,
        .detail = reply->detail,
        .objects = self->objects,
        .at_ns = reply->header == NULL ? self->job.client->seen_time : reply->header->time,
        .replayed = (reply->flags & WIRE_FLAG_REPLAYED) != 0 && self->keyed && !ask->maybe_applied,
        .durable = (reply->flags & WIRE_FLAG_DELIVERED) == 0,
    };
    /* The repetition of a run's write is answered without records. */
    bool bare = wire_run_of(self->command) != NULL && reply->body_size == 0;
    if (reply->status == SLUICE_OK && self->command->kind == WIRE_COMMAND_WRITE && !bare) {
        answer.object_count = self->count;
        if (!written_objects(self, reply)) {
            job__fail(&self->job, SLUICE_INTERNAL,
                      "the write was applied, but the node's response cannot be read; read the object to see it");
            return;
        }
        answer.durable = answer.durable && !is_volatile(self->job.client->map, self->objects[0].shard);
    } else if (reply->status == SLUICE_STALE_MAP) {
        job__fail_reply(&self->job, reply);
        return;
    } else {
        answer.object_count = refusal_object(self, reply);
        answer.retry_after_ms = reply->status == SLUICE_BUSY ? 100 : reply->status == SLUICE_UNAVAILABLE ? 1000 : 0;
    }
    job__answer(&self->job, &answer);
}

/* --- Starting --- */

/* "The setting that would join them": keys that share their first segments do so under this affinity. */
static void suggest_affinity(const struct write_job *self, char *out, size_t size)
{
    struct wire_operation_view first, view;
    size_t offset = 0, shared = SIZE_MAX;
    out[0] = '\0';
    if (!wire_operation_next(self->command, &offset, &first))
        return;
    while (wire_operation_next(self->command, &offset, &view)) {
        size_t same = 0, segments = 0;
        size_t both =
            first.operation->key_size < view.operation->key_size ? first.operation->key_size : view.operation->key_size;
        for (; same < both && first.key[same] == view.key[same]; same++)
            segments += first.key[same] == '/';
        if (segments < shared)
            shared = segments;
    }
    if (shared > 0 && shared != SIZE_MAX)
        snprintf(out, size, "((?:[^/]+/){%zu}).*", shared);
}

static void answer_shards(struct write_job *self)
{
    char affinity[64];
    struct wire_operation_view view;
    size_t offset = 0;
    json_t *keys = json_array();
    while (wire_operation_next(self->command, &offset, &view)) {
        const struct route *route = route__of_key(self->job.client, view.key, view.operation->key_size);
        json_array_append_new(keys, json_pack("{s:s%, s:I}", "key", view.key, (size_t)view.operation->key_size, "shard",
                                              route == NULL ? (json_int_t)0 : (json_int_t)route->id));
    }
    suggest_affinity(self, affinity, sizeof(affinity));
    json_t *document = json_pack("{s:o}", "keys", keys);
    if (document != NULL && affinity[0] != '\0')
        json_object_set_new(document, "affinity", json_string(affinity));
    char *text = document == NULL ? NULL : json_dumps(document, JSON_COMPACT);
    json_decref(document);
    char detail[CLIENT_DETAIL_BYTES];
    snprintf(detail, sizeof(detail),
             "a batch needs all its keys in one shard, but these are in several. Use a pool whose \"affinity\" "
             "captures their common part%s%s",
             affinity[0] == '\0' ? "" : ", such as ", affinity);
    job__answer_json(&self->job, SLUICE_CONFLICT, detail, text);
    free(text);
}

static bool one_shard(const struct write_job *self)
{
    struct wire_operation_view view;
    size_t offset = 0;
    const struct route *first = NULL;
    while (wire_operation_next(self->command, &offset, &view)) {
        const struct route *route = route__of_key(self->job.client, view.key, view.operation->key_size);
        if (first != NULL && route != first)
            return false;
        first = route;
    }
    return true;
}

/* What the keys' pools say of patches. False: it is answered. */
static bool follow_pools(struct write_job *self)
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (self->patches && wire_operation_next(self->command, &offset, &view)) {
        const struct map *map = self->job.client->map;
        const struct map_pool *pool = map == NULL ? NULL : map_pool_of(map, view.key, view.operation->key_size);
        struct wire_delta *delta = (struct wire_delta *)(uintptr_t)view.value;
        if (view.operation->kind != WIRE_PATCH || pool == NULL)
            continue;
        if (!map_pool_takes(pool, delta->codec)) {
            char detail[CLIENT_DETAIL_BYTES];
            snprintf(detail, sizeof(detail),
                     "the pool \"%.64s\" does not accept patches of this kind (%s); see \"deltas\" in its policy",
                     pool->prefix[0] == '\0' ? "/" : pool->prefix,
                     delta->codec == WIRE_CODEC_LAMBDA ? "of a lambda" : wire_codec_name(delta->codec));
            job__fail(&self->job, SLUICE_UNSUPPORTED_MEDIA, detail);
            return false;
        }
        delta->chain = (uint16_t)pool->delta_chain;
    }
    return true;
}

/* Does the pool take this kind of write? False: it is answered. */
static bool pool_takes(struct write_job *self)
{
    const struct map *map = self->job.client->map;
    const struct map_pool *pool = map_pool_of(map, self->ask.key, self->ask.key_size);
    bool triggers = pool != NULL && pool->kind == MAP_POOL_TRIGGER;
    if (self->into == SLUICE_INTO_STORED && triggers)
        job__fail(&self->job, SLUICE_TRIGGER_POOL,
                  "the key is in a trigger pool, which dispatches single events and stores nothing");
    else if (self->into == SLUICE_INTO_TRIGGER && pool != NULL && !triggers)
        job__fail(&self->job, SLUICE_METHOD_NOT_ALLOWED,
                  "the key is in a pool that stores objects: put it, or trigger in a pool of kind \"trigger\"");
    else
        return true;
    return false;
}

/* Finds the first operation whose condition names another epoch than its key has now. */
static bool find_stale_condition(const struct write_job *self, struct wire_operation_view *view, uint64_t *epoch)
{
    size_t offset = 0;
    for (size_t i = 0; self->epochs && wire_operation_next(self->command, &offset, view); i++) {
        *epoch = history__current_epoch(self->job.client, view->key, view->operation->key_size);
        if (self->objects[i].epoch != 0 && *epoch != 0 && *epoch != self->objects[i].epoch)
            return true;
    }
    return false;
}

static void go(struct job *job)
{
    struct write_job *self = (struct write_job *)job;
    const struct sluice_client *client = job->client;
    if (!follow_pools(self) || !pool_takes(self))
        return;
    if (!one_shard(self)) {
        answer_shards(self);
        return;
    }
    struct wire_operation_view view;
    uint64_t epoch;
    if (find_stale_condition(self, &view, &epoch)) {
        char detail[CLIENT_DETAIL_BYTES];
        snprintf(detail, sizeof(detail),
                 "If-Match names a version of another epoch of the key: %s, and its epoch is now %llu; read the object "
                 "again, and use its ETag",
                 history__epoch_cause(client->map, view.key, view.operation->key_size), (unsigned long long)epoch);
        job__fail(job, SLUICE_CONDITION_FAILED, detail);
        return;
    }
    ask__start(&self->ask);
}

static struct write_job *write_create(struct sluice_client *client, const struct sluice_write *request,
                                      const struct wire_run *run, uint64_t until_ns, sluice_done done, void *arg)
{
    size_t room = request->operation_count * sizeof(struct sluice_object);
    struct write_job *self = job__create(client, sizeof(*self) + room, &request->call, done, arg, write_deinit);
    if (self == NULL)
        return NULL;
    list__init(&self->order);
    self->job.closed = write_closed;
    self->until_ns = until_ns;
    self->count = request->operation_count;
    if (self->count == 0 || self->count > WIRE_OPERATIONS_MAX) {
        job__refuse(&self->job, SLUICE_INVALID, "a batch must have 1 to %u operations; got %zu", WIRE_OPERATIONS_MAX,
                    self->count);
        return NULL;
    }
    for (size_t i = 0; i < self->count; i++) {
        enum sluice_status status;
        const char *why = write__operation_error(&request->operations[i], request->call.admin, &status);
        if (why == NULL && until_ns == 0 &&
            large_find(request->operations[i].content_type, request->operations[i].content_type_size) != NULL)
            why = "the content type ends with the descriptor of a large object, which only an upload can write";
        if (why != NULL) {
            job__refuse(&self->job, status, "%s", why);
            return NULL;
        }
        self->patches = self->patches || request->operations[i].kind == SLUICE_PATCH;
        self->objects[i].epoch = request->operations[i].if_match ? request->operations[i].if_epoch : 0;
        self->epochs = self->epochs || self->objects[i].epoch != 0;
    }
    return write__build(self, request, run) ? self : NULL;
}

/* A node receives a bulk message in slices, straight into the buffer that it keeps; any other it must copy in one step.
 * The fabric may still be reading the previous copy, so each sealing makes a new one. */
static void send_in_bulk(struct write_job *self)
{
    size_t size = self->command_size - sizeof(*self->command);
    buf_unref(self->operations);
    self->operations = size >= FABRIC_BULK_BYTES_MIN ? buf_dup(self->command + 1, (uint32_t)size) : NULL;
    self->ask.payload = self->operations;
    self->ask.payload_size = self->operations != NULL ? (uint32_t)size : 0;
    self->ask.body_size = self->command_size - self->ask.payload_size;
}

/* A bulk message has room for only a short text before its payload, and a run's outbox can be longer. */
static void send_joined(struct write_job *self, uint32_t value_size)
{
    uint32_t head_size = (uint32_t)self->command_size;
    struct buf *whole = NULL;
    if (head_size > PREFIX_BYTES_MAX && shared_is_value(self->value) && value_size == self->value->size)
        whole = shared_join(self->command, head_size, self->value);
    if (head_size > PREFIX_BYTES_MAX && whole == NULL && (whole = buf_create(head_size + value_size)) != NULL) {
        memcpy(whole->data, self->command, head_size);
        memcpy(whole->data + head_size, self->value->data, value_size);
    }
    buf_unref(self->operations);
    self->operations = whole;
    self->ask.payload = whole != NULL ? whole : self->value;
    self->ask.payload_size = whole != NULL ? whole->size : value_size;
    self->ask.body_size = whole != NULL ? 0 : head_size;
}

/* Before it is sent for the first time, when nodes have told what time it is with them, and what they understand. */
static void seal(struct ask *ask)
{
    struct write_job *self = ask->owner;
    uint64_t now = clock_monotonic_ns();
    struct wire_operation_view view;
    uint64_t epoch;
    /* Shards compare only version numbers. If the history changed while the write waited, it must match none. */
    if (find_stale_condition(self, &view, &epoch))
        ((struct wire_operation *)(uintptr_t)view.operation)->if_version = UINT64_MAX;
    else if (self->command->deadline != 0 && !ask->renews_deadline)
        return;
    if (self->command->deadline == 0 || ask->renews_deadline)
        self->command->deadline =
            client__cluster_time(ask->client) + (ask->deadline_ns > now ? ask->deadline_ns - now : 0);
    if (self->until_ns != 0 && self->command->deadline > self->until_ns)
        self->command->deadline = self->until_ns;
    ask->renews_deadline = false;
    ask->body_crc = crc32c(self->command, self->command_size);
    if (self->value == NULL) {
        send_in_bulk(self);
        return;
    }
    uint32_t value_size = self->command->size - (uint32_t)self->command_size;
    ask->body_crc = shared_crc_extend(ask->body_crc, self->value, value_size);
    send_joined(self, value_size);
}

static void write_start(struct write_job *self, const struct sluice_write *request)
{
    struct wire_command *command = self->command;
    const bool keyed = request->idempotency_key != NULL;
    self->keyed = self->keyed || keyed;
    self->into = request->into;
    if (keyed && !write__digest(self, request)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the write; nothing was applied");
        return;
    }
    const struct wire_operation_view view = wire_operation_first(command);
    job__ask(&self->job, &self->ask, WIRE_WRITE, written);
    self->ask.target = self->shard != 0 ? ASK_SHARD : ASK_KEY;
    self->ask.shard = self->shard != 0 ? self->shard : self->key_shard;
    self->ask.writes = true;
    self->ask.flags |= request->ack_delivered ? WIRE_FLAG_DELIVERED : 0;
    self->ask.key = view.key;
    self->ask.key_size = view.operation->key_size;
    self->ask.body = command;
    self->ask.body_size = self->command_size;
    self->ask.prepare = seal;
    self->ask.reference = self->reference;
    self->ask.one_patch = self->count == 1 && self->patches;
    if (self->value != NULL) {
        self->ask.payload = self->value;
        self->ask.payload_size = (uint32_t)wire_pad(view.operation->value_size);
    }
    /* A single plain write finds its way itself, map or not. */
    if (wire_is_chained(view.operation) ||
        (self->count == 1 && !self->epochs && !self->patches && !self->purges && self->into == SLUICE_INTO_ANY))
        ask__start(&self->ask);
    else if (wire_command_in_ledger(command) && self->job.client->map != NULL)
        go(&self->job); /* at once, so that the linked writes of runs leave in their order */
    else
        job__later(&self->job, go);
}

static void write_own(struct write_job *self, const struct sluice_write *request)
{
    struct sluice_client *client = self->job.client;
    self->sequence = ++client->sequence;
    list__append(&client->sequences, &self->order);
    self->command->client = client->id;
    self->command->sequence = self->sequence;
    self->command->watermark = LIST__OF(client->sequences.next, struct write_job, order)->sequence;
    write_start(self, request);
}

void sluice_write(struct sluice_client *client, const struct sluice_write *request, sluice_done done, void *arg)
{
    write__large(client, request, 0, done, arg);
}

void write__large(struct sluice_client *client, const struct sluice_write *request, uint64_t until_ns, sluice_done done,
                  void *arg)
{
    struct write_job *self = write_create(client, request, NULL, until_ns, done, arg);
    if (self != NULL)
        write_own(self, request);
}

void write__try(struct sluice_client *client, const struct sluice_write *request, const struct write__attempt *attempt,
                sluice_done done, void *arg)
{
    struct sluice_write unkeyed = *request;
    unkeyed.idempotency_key = NULL;
    struct write_job *self = write_create(client, &unkeyed, NULL, attempt->until_ns, done, arg);
    if (self == NULL)
        return;
    if (attempt->key != NULL) {
        self->keyed = true;
        memcpy(self->command->idempotency, attempt->key->name, sizeof(attempt->key->name));
        self->command->request_digest = attempt->key->digest;
    }
    if (attempt->tentative)
        ((struct wire_operation *)(void *)(self->command + 1))->flags |= WIRE_TENTATIVE;
    write_own(self, &unkeyed);
}

struct job *write__start(struct sluice_client *client, const struct sluice_write *request, sluice_done done, void *arg)
{
    struct write_job *self = write_create(client, request, NULL, 0, job__nothing, NULL);
    if (self == NULL)
        return NULL;
    self->job.done = done;
    self->job.arg = arg;
    write_own(self, request);
    return &self->job;
}

struct job *write__hold_call(struct sluice_client *client, const struct sluice_write *request, sluice_done done,
                             void *arg)
{
    struct write_job *self = write_create(client, request, NULL, 0, done, arg);
    if (self == NULL)
        return NULL;
    ((struct wire_operation *)(void *)(self->command + 1))->reserved = WIRE_OPERATION_CALL;
    self->keyed = request->idempotency_key != NULL;
    if (self->keyed && !write__digest_call(self, request)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the write; nothing was applied");
        return NULL;
    }
    return &self->job;
}

void write__release(struct job *job)
{
    write_own((struct write_job *)job, &(struct sluice_write){0});
}

uint64_t write__bulk(struct sluice_client *client, const struct sluice_write *request, sluice_done done, void *arg)
{
    struct write_job *self = write_create(client, request, NULL, 0, job__nothing, NULL);
    if (self == NULL)
        return 0;
    self->job.done = done;
    self->job.arg = arg;
    struct wire_operation_view view;
    for (size_t offset = 0; wire_operation_next(self->command, &offset, &view);)
        ((struct wire_operation *)(uintptr_t)view.operation)->flags |=
            request->idempotency_key != NULL ? WIRE_BULK | WIRE_TENTATIVE : WIRE_BULK;
    write_own(self, request);
    return self->sequence;
}

void sluice_purge(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                  sluice_done done, void *arg)
{
    const struct sluice_operation operation = {.kind = SLUICE_DELETE, .key = key, .key_size = key_size};
    const struct sluice_write request = {.call = *call, .operations = &operation, .operation_count = 1};
    struct write_job *self = write_create(client, &request, NULL, 0, done, arg);
    if (self == NULL)
        return;
    ((struct wire_operation *)(void *)(self->command + 1))->flags |= WIRE_PURGE;
    self->purges = true;
    write_own(self, &request);
}

void write__as(struct sluice_client *client, const struct sluice_write *request, const struct write__identity *as,
               sluice_done done, void *arg)
{
    struct write_job *self = write_create(client, request, as->run, 0, done, arg);
    if (self == NULL)
        return;
    if (as->kind != 0)
        self->command->kind = as->kind;
    if (as->run != NULL)
        ((struct wire_run *)(void *)(self->command + 1))->flags |= as->run_flags;
    self->command->client = as->client;
    self->command->sequence = as->sequence;
    self->command->watermark = as->watermark;
    self->command->request_digest = as->origin_time; /* of no use without an idempotency key */
    self->shard = as->shard;
    self->key_shard = as->key_shard;
    if (as->reference != NULL && (self->reference = malloc(sizeof(*self->reference))) != NULL)
        *self->reference = *as->reference;
    write_start(self, request);
}
