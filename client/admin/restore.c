/* Versions from a backup on their way to the shards that hold their keys now. Each shard gets its own in their order,
 * one command at a time, all shards at once. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/admin/restore_clock.h"
#include "client/admin/retained.h"
#include "client/large/large__.h"
#include "client/objects/objects__.h"
#include "core/base/crc.h"
#include "core/base/text.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/backup/restored_order.h"
#include "protocol/lambda/restored.h"
#include "protocol/lambda/result_origin.h"
#include "protocol/retained.h"
#include "protocol/stored_type.h"

#define COMMAND_BYTES    (1u << 20) /* that a command takes, or one version */
#define COMMAND_VERSIONS (WIRE_OPERATIONS_MAX / 4)
#define RETRY_NS         (250 * NS_PER_MS)
#define RETRIES_MAX      16U

struct part {
    struct restore_job *restore;
    struct ask ask;
    uint32_t shard;
    struct wire_command *command; /* under way */
    size_t next, *items;          /* of this shard, in order */
    size_t count, first;          /* first: of the command under way */
    size_t most;                  /* versions in the next command */
    struct timer again;
    uint32_t retries; /* of the command under way */
    /* While the keys of that command are examined for held versions: */
    struct query *query;
    size_t examined, stand_in_count;
    struct sluice_version *stand_ins;
};

struct restore_job {
    struct job job;
    struct restore_clock clock;
    const struct sluice_version *versions;
    const uint64_t *tags; /* by version; NULL: none */
    size_t count;
    struct part *parts;
    size_t part_count, left;
    uint64_t step_ns;
    uint64_t until_ns; /* the deadline of its commands; 0: none */
};

static void restore_deinit(struct job *job)
{
    struct restore_job *self = (struct restore_job *)job;
    for (size_t i = 0; i < self->part_count; i++) {
        ask__cancel(&self->parts[i].ask);
        timer__stop(&job->client->timers, &self->parts[i].again);
        free(self->parts[i].command);
        free(self->parts[i].query);
        free(self->parts[i].stand_ins);
        free(self->parts[i].items);
    }
    free(self->parts);
    restore_clock__deinit(&self->clock, job);
}

/* Writes the version's stored type, and returns its size. */
static size_t type_of(const struct sluice_version *version, char out[WIRE_STORED_TYPE_BYTES_MAX])
{
    const struct stored_type type = {.type = version->content_type,
                                     .type_size = version->content_type_size,
                                     .labels = version->labels,
                                     .labels_size = version->labels_size,
                                     .trace = version->trace};
    return result_origin_restore(type, out);
}

static size_t operation_bytes(const struct sluice_version *version)
{
    char type[WIRE_STORED_TYPE_BYTES_MAX];
    return wire_operation_bytes(version->key_size, type_of(version, type),
                                sizeof(struct wire_restored) + version->data_size);
}

/* Versions of one key follow each other: a command names a key at most once. */
static bool named_before(const struct part *part, const struct sluice_version *versions, size_t from, size_t to)
{
    const struct sluice_version *version = &versions[part->items[to]];
    for (size_t i = from; i < to; i++) {
        const struct sluice_version *other = &versions[part->items[i]];
        if (other->key_size == version->key_size && memcmp(other->key, version->key, version->key_size) == 0)
            return true;
    }
    return false;
}

static uint8_t *put(const struct part *part, uint8_t *at, const struct sluice_version *version, uint64_t tag)
{
    char type[WIRE_STORED_TYPE_BYTES_MAX];
    const size_t type_size = type_of(version, type);
    struct wire_operation operation = {
        .kind = WIRE_PUT,
        .flags = WIRE_OBJECT_TIME,
        .key_size = (uint16_t)version->key_size,
        .content_type_size = (uint16_t)type_size,
        .value_size = (uint32_t)(sizeof(struct wire_restored) + version->data_size),
        .size = (uint32_t)operation_bytes(version),
        .if_version = version->version,
        .object_time = version->object_time_ns,
    };
    const uint64_t cut = version->cut_ns;
    struct wire_restored head = {.time = version->time_ns,
                                 .cut = cut,
                                 .flags = (version->deleted ? WIRE_RESTORED_TOMBSTONE : 0) |
                                          (version->late ? WIRE_RESTORED_LATE : 0) |
                                          (version->late && version->delayed ? WIRE_RESTORED_DELAYED : 0) |
                                          (!version->ordered && cut != 0 ? WIRE_RESTORED_FOLLOWS : 0) |
                                          (version->ordered && cut != 0 ? WIRE_RESTORED_ORDERED : 0)};
    restored_set_tag(&head, tag);
    restored_set_order(&operation, &head, tag);
    if (cut != 0 && restored_is_stand_in(version->deleted, version->content_type, version->content_type_size))
        head.flags |= WIRE_RESTORED_FOLLOWS;
    uint8_t *value = at + wire_operation_value_offset(version->key_size, type_size);
    memcpy(at, &operation, sizeof(operation));
    memcpy(at + sizeof(operation), version->key, version->key_size);
    memcpy(at + sizeof(operation) + version->key_size, type, type_size);
    const struct sluice_large *large = large_find((char *)at + sizeof(operation) + version->key_size, type_size);
    if (large != NULL) { /* its chunks are placed as its pool is here */
        large_restored_id(large, (char *)(uintptr_t)large->id);
        (void)large__place(part->restore->job.client, version->key, version->key_size, (char *)(uintptr_t)large->id);
    }
    memcpy(value, &head, sizeof(head));
    if (version->data_size > 0)
        memcpy(value + sizeof(head), version->data, version->data_size);
    return at + operation.size;
}

/* Returns the place of its first operation. NULL: no memory. */
static uint8_t *begin_command(struct part *part, size_t count, size_t size)
{
    free(part->command);
    part->command = calloc(1, size);
    if (part->command == NULL)
        return NULL;
    *part->command = (struct wire_command){.version = 1,
                                           .kind = WIRE_COMMAND_RESTORE,
                                           .operation_count = (uint16_t)count,
                                           .size = (uint32_t)size,
                                           .deadline = part->restore->until_ns};
    return (uint8_t *)(part->command + 1);
}

static void send_command(struct part *part, void (*done)(struct ask *ask, const struct reply *reply))
{
    job__ask(&part->restore->job, &part->ask, WIRE_WRITE, done);
    part->ask.owner = part;
    write__ask(&part->ask, part->command, part->shard);
    part->ask.deadline_ns = clock_monotonic_ns() + part->restore->step_ns;
    ask__start(&part->ask);
}

static bool is_purge(const struct sluice_version *version)
{
    uint64_t from_time;
    return version->deleted && purge_type_read(version->content_type, version->content_type_size, &from_time) &&
           from_time != PURGE_TYPE_NONE;
}

/* The next command of this shard. False: no memory. */
static bool build(struct part *part)
{
    const struct sluice_version *versions = part->restore->versions;
    size_t size = sizeof(struct wire_command), end = part->next;
    /* The comparison of each key with all before it is what the bound on their number is for. */
    while (end < part->count && end - part->next < part->most &&
           (end == part->next ||
            (size + operation_bytes(&versions[part->items[end]]) <= COMMAND_BYTES &&
             !is_purge(&versions[part->items[part->next]]) && !is_purge(&versions[part->items[end]]))) &&
           !named_before(part, versions, part->next, end))
        size += operation_bytes(&versions[part->items[end++]]);
    uint8_t *at = begin_command(part, end - part->next, size);
    if (at == NULL)
        return false;
    part->first = part->next;
    const uint64_t *tags = part->restore->tags;
    for (; part->next < end; part->next++)
        at = put(part, at, &versions[part->items[part->next]], tags != NULL ? tags[part->items[part->next]] : 0);
    return true;
}

static void send_next(struct part *part);

static void send_again(struct timer *timer)
{
    struct part *part = LIST__OF(timer, struct part, again);
    part->next = part->first;
    send_next(part);
}

static void retry_later(struct part *part)
{
    part->retries++;
    part->again.fire = send_again;
    timer__set(&part->restore->job.client->timers, &part->again, clock_monotonic_ns() + RETRY_NS);
}

/* --- Stand-ins, see RESTORED_STAND_IN_TYPE --- */

static void stand_ins_stored(struct ask *ask, const struct reply *reply)
{
    struct part *part = ask->owner;
    if (reply->status == SLUICE_OK)
        send_again(&part->again);
    else
        job__fail_reply(&part->restore->job, reply);
}

static void send_stand_ins(struct part *part)
{
    size_t size = sizeof(struct wire_command);
    for (size_t i = 0; i < part->stand_in_count; i++)
        size += operation_bytes(&part->stand_ins[i]);
    uint8_t *at = begin_command(part, part->stand_in_count, size);
    if (at == NULL) {
        job__refuse(&part->restore->job, SLUICE_MEMORY, "no memory for the versions");
        return;
    }
    for (size_t i = 0; i < part->stand_in_count; i++)
        at = put(part, at, &part->stand_ins[i], 0);
    send_command(part, stand_ins_stored);
}

/* The latest hold before a version that may follow a gap; 0: none. */
static uint64_t hold_before(const struct part *part, const struct sluice_version *version)
{
    const struct map *map = part->restore->job.client->map;
    uint64_t time = 0;
    for (size_t i = 0; i < map->hold_count && map->holds[i].time < version->time_ns; i++)
        time = map->holds[i].time;
    return version->version > 2 && version->time_ns <= version->cut_ns ? time : 0;
}

static void examine_next(struct part *part);

static void latest_came(struct ask *ask, const struct reply *reply)
{
    struct part *part = ask->owner;
    const struct sluice_version *version = &part->restore->versions[part->items[part->examined++]];
    const uint64_t hold = hold_before(part, version);
    struct wire_record_view latest;
    size_t offset = 0;
    if (reply->status != SLUICE_OK && reply->status != SLUICE_NOT_FOUND) {
        job__fail_reply(&part->restore->job, reply);
        return;
    }
    if (reply->status != SLUICE_NOT_FOUND && wire_record_next(reply->body, reply->body_size, &offset, &latest) == 1 &&
        latest.record->time <= hold && latest.record->version + 1 < version->version &&
        !restored_is_stand_in((latest.record->flags & WIRE_RECORD_TOMBSTONE) != 0, latest.content_type,
                              latest.record->content_type_size))
        part->stand_ins[part->stand_in_count++] =
            (struct sluice_version){.key = version->key,
                                    .key_size = version->key_size,
                                    .content_type = RESTORED_STAND_IN_TYPE,
                                    .content_type_size = strlen(RESTORED_STAND_IN_TYPE),
                                    .version = latest.record->version + 1,
                                    .time_ns = hold + 1,
                                    .object_time_ns = hold + 1,
                                    .cut_ns = version->cut_ns,
                                    .deleted = true};
    examine_next(part);
}

static void ask_latest(struct part *part, const struct sluice_version *version)
{
    free(part->query);
    /* A get returns the current value, which backdated versions may follow. */
    part->query = query_dup(&(struct query){.kind = QUERY_HISTORY,
                                            .key = {version->key, version->key_size},
                                            .limit = 1,
                                            .time_to = UINT64_MAX,
                                            .history = {.descending = true, .version_to = UINT64_MAX}});
    if (part->stand_ins == NULL)
        part->stand_ins = calloc(COMMAND_VERSIONS, sizeof(*part->stand_ins));
    if (part->query == NULL || part->stand_ins == NULL) {
        job__refuse(&part->restore->job, SLUICE_MEMORY, "no memory for the versions");
        return;
    }
    job__ask_shard(&part->restore->job, &part->ask, part->query, part->shard, latest_came);
    part->ask.owner = part;
    part->ask.deadline_ns = clock_monotonic_ns() + part->restore->step_ns;
    ask__start(&part->ask);
}

static void examine_next(struct part *part)
{
    const struct sluice_version *versions = part->restore->versions;
    while (part->examined < part->next && hold_before(part, &versions[part->items[part->examined]]) == 0)
        part->examined++;
    if (part->examined < part->next)
        ask_latest(part, &versions[part->items[part->examined]]);
    else if (part->stand_in_count > 0)
        send_stand_ins(part);
    else
        retry_later(part); /* the shard still has a hold that the map has dropped */
}

/* --- Responses --- */

static struct sluice_object object_of(const struct sluice_version *version, uint32_t shard)
{
    return (struct sluice_object){.key = version->key,
                                  .key_size = version->key_size,
                                  .content_type = "",
                                  .version = version->version,
                                  .shard = shard};
}

static void came(struct ask *ask, const struct reply *reply)
{
    struct part *part = ask->owner;
    struct restore_job *self = part->restore;
    if (reply->status == SLUICE_OK) {
        ask->client->restored_time = ask->client->seen_time;
        group__publish_times(ask->client);
        part->retries = 0;
        part->most = part->most < COMMAND_VERSIONS / 2 ? part->most * 2 : COMMAND_VERSIONS;
        send_next(part);
        return;
    }
    if (reply->status == SLUICE_UNPROCESSABLE && part->next - part->first > 1) { /* see WIRE_RESTORED_ORDERED */
        part->most = (part->next - part->first) / 2;
        send_again(&part->again);
        return;
    }
    if (reply->status == SLUICE_RANGE && part->retries < RETRIES_MAX) {
        part->examined = part->first;
        part->stand_in_count = 0;
        examine_next(part);
        return;
    }
    if (reply->status != SLUICE_CONFLICT && reply->status != SLUICE_RANGE) {
        /* Whether it was applied or not: it may be repeated. */
        job__fail_reply(&self->job, reply);
        return;
    }
    const struct sluice_object object = object_of(&self->versions[part->items[part->first]], part->shard);
    const struct sluice_answer answer = {
        .status = SLUICE_CONFLICT, .detail = reply->detail, .objects = &object, .object_count = 1};
    job__answer(&self->job, &answer);
}

static void send_next(struct part *part)
{
    struct restore_job *self = part->restore;
    if (part->next == part->count) {
        if (--self->left > 0)
            return;
        const struct sluice_answer answer = {.status = SLUICE_OK,
                                             .detail = sluice_status_text(SLUICE_OK),
                                             .at_ns = self->job.client->seen_time,
                                             .durable = true};
        job__answer(&self->job, &answer);
        return;
    }
    if (!build(part)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the versions");
        return;
    }
    send_command(part, came);
}

static struct part *part_of(struct restore_job *self, uint32_t shard)
{
    for (size_t i = 0; i < self->part_count; i++)
        if (self->parts[i].shard == shard)
            return &self->parts[i];
    struct part *part = &self->parts[self->part_count];
    *part = (struct part){
        .restore = self, .shard = shard, .most = COMMAND_VERSIONS, .items = malloc(self->count * sizeof(size_t))};
    if (part->items == NULL)
        return NULL;
    self->part_count++;
    return part;
}

static void go(struct job *job)
{
    struct restore_job *self = (struct restore_job *)job;
    if (restore_clock__waits(&self->clock, job, go))
        return;
    self->parts = calloc(job->client->map->shard_count + 1, sizeof(*self->parts));
    bool good = self->parts != NULL;
    for (size_t i = 0; good && i < self->count; i++) {
        const struct route *route = route__of_key(job->client, self->versions[i].key, self->versions[i].key_size);
        if (route == NULL) {
            job__refuse(job, SLUICE_UNAVAILABLE, "no live pool holds one of the keys now; try again");
            return;
        }
        struct part *part = part_of(self, route->id);
        good = part != NULL;
        if (good)
            part->items[part->count++] = i;
    }
    if (!good) {
        job__refuse(job, SLUICE_MEMORY, "no memory for the versions");
        return;
    }
    self->left = self->part_count;
    for (size_t i = 0, count = self->part_count; i < count; i++)
        send_next(&self->parts[i]);
}

static const char *version_error(const struct sluice_version *version)
{
    const char *why = text_key_error(version->key, version->key_size);
    if (why != NULL)
        return why;
    if (version->content_type_size > WIRE_CONTENT_TYPE_BYTES_MAX || version->data_size > WIRE_VALUE_BYTES_MAX)
        return "a version's content type has at most 255 bytes, and its value 64 MiB";
    struct stored_labels labels;
    const size_t origin = result_origin_label_size(version->labels, version->labels_size);
    why = stored_labels_read(origin > 0 ? version->labels + origin : version->labels, version->labels_size - origin,
                             &labels);
    if (why != NULL)
        return why;
    if (version->version == 0 || version->time_ns == 0 || version->object_time_ns == 0)
        return "a version from a backup has a number and both times";
    if ((version->deleted || version->data_size > 0) &&
        large_find(version->content_type, version->content_type_size) != NULL)
        return "a version with the descriptor of a large object cannot be a tombstone or have a value of its own";
    return version->deleted && version->data_size > 0 ? "a tombstone has no value" : NULL;
}

void restore__until(struct sluice_client *client, const struct sluice_call *call, const struct sluice_version *versions,
                    const uint64_t *tags, size_t count, uint64_t until_ns, sluice_done done, void *arg)
{
    struct restore_job *self = job__create(client, sizeof(*self), call, done, arg, restore_deinit);
    if (self == NULL)
        return;
    self->versions = versions;
    self->tags = tags;
    self->count = count;
    self->until_ns = until_ns;
    self->step_ns = job__left_ns(&self->job);
    self->clock.object = object_of(&versions[0], 0);
    for (size_t i = 0; i < count; i++)
        self->clock.time = MAX(self->clock.time, MAX(versions[i].time_ns, versions[i].cut_ns));
    job__when_mapped(&self->job, NULL, go);
}

void sluice__restore_tagged(struct sluice_client *client, const struct sluice_call *call,
                            const struct sluice_version *versions, const uint64_t *tags, size_t count, sluice_done done,
                            void *arg)
{
    const char *why = !call->admin ? "restoring versions needs admin" : count == 0 ? "no version was given" : NULL;
    bool large = false;
    for (size_t i = 0; why == NULL && i < count; i++) {
        why = version_error(&versions[i]);
        large = large || large_find(versions[i].content_type, versions[i].content_type_size) != NULL;
    }
    if (why != NULL) {
        struct job *job = job__create(client, sizeof(*job), call, done, arg, NULL);
        if (job != NULL)
            job__refuse(job, SLUICE_INVALID, "%s", why);
    } else if (large) {
        large__restore(client, call, versions, tags, count, done, arg);
    } else {
        restore__until(client, call, versions, tags, count, 0, done, arg);
    }
}

void sluice_restore(struct sluice_client *client, const struct sluice_call *call, const struct sluice_version *versions,
                    size_t count, sluice_done done, void *arg)
{
    sluice__restore_tagged(client, call, versions, NULL, count, done, arg);
}
