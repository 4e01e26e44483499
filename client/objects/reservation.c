/* Reservations: read the key's slot, change it, and write it on the condition that no other client has written it.
 * protocol/reservation.h describes the table. */
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>

#include "api/sluice_backup.h"
#include "api/sluice_reservation.h"
#include "client/client__.h"
#include "protocol/reservation.h"

#define SLOT_HEAD_BYTES offsetof(struct reservation_slot, entries)
#define NOT_RELEASED    "{\"released\":false}"

struct reserving {
    struct task task;
    uint32_t seconds; /* 0: a release */
    struct reservation_entry own;
    char slot_key[sizeof(RESERVATION_PREFIX) + 8];
};

static void finish(struct reserving *self, struct sluice_answer answer)
{
    answer.at_ns = self->task.client->seen_time;
    task__answer(&self->task, &answer);
}

static void refuse(struct reserving *self, enum sluice_status status, const char *detail)
{
    finish(self, (struct sluice_answer){
                     .status = status, .detail = detail, .retry_after_ms = status == SLUICE_BUSY ? 1000 : 0});
}

/* Leaves out the objects, which are the store's own. */
static void pass_on(struct reserving *self, const struct sluice_answer *failure)
{
    finish(self, (struct sluice_answer){
                     .status = failure->status, .detail = failure->detail, .retry_after_ms = failure->retry_after_ms});
}

static void succeed(struct reserving *self, const char *json)
{
    finish(self, (struct sluice_answer){.status = SLUICE_OK, .detail = sluice_status_text(SLUICE_OK), .json = json});
}

/* --- The slot --- */

static void read_slot(struct reserving *self);

static void on_written(void *arg, const struct sluice_answer *answer)
{
    struct reserving *self = arg;
    char json[48];
    if (answer->status == SLUICE_CONDITION_FAILED && clock_monotonic_ns() < self->task.deadline_ns) {
        read_slot(self);
    } else if (answer->status == SLUICE_CONDITION_FAILED) {
        refuse(self, SLUICE_BUSY, "other requests kept changing the reservations; nothing was applied, try again");
    } else if (answer->status != SLUICE_OK) {
        pass_on(self, answer);
    } else if (self->seconds == 0) {
        succeed(self, "{\"released\":true}");
    } else {
        (void)snprintf(json, sizeof(json), "{\"expires_ns\":\"%llu\"}", (unsigned long long)self->own.expires_ns);
        succeed(self, json);
    }
}

/* `read` is the version that the slot was made from; NULL: there was none. */
static void write_slot(struct reserving *self, const struct reservation_slot *slot, const struct sluice_object *read)
{
    const struct sluice_operation put = {.kind = SLUICE_PUT,
                                         .key = self->slot_key,
                                         .key_size = strlen(self->slot_key),
                                         .data = slot,
                                         .data_size = SLOT_HEAD_BYTES + slot->count * sizeof(slot->entries[0]),
                                         .if_absent = read == NULL,
                                         .if_match = read != NULL,
                                         .if_version = read != NULL ? read->version : 0,
                                         .if_epoch = read != NULL ? read->epoch : 0};
    const struct sluice_write write = {.call = task__call(&self->task), .operations = &put, .operation_count = 1};
    sluice_write(self->task.client, &write, on_written, self);
}

static bool parse_slot(const struct sluice_object *object, struct reservation_slot *out)
{
    if (object->data_size < SLOT_HEAD_BYTES || object->data_size > sizeof(*out))
        return false;
    memcpy(out, object->data, object->data_size);
    return out->format == RESERVATION_FORMAT &&
           object->data_size == SLOT_HEAD_BYTES + (uint64_t)out->count * sizeof(out->entries[0]);
}

struct findings {
    bool held, held_by_other;
    uint32_t of_subject; /* entries for other keys */
};

/* Removes the expired entries, and the one for the key of `own`. */
static struct findings sift(struct reservation_slot *slot, const struct reservation_entry *own, uint64_t now_ns)
{
    struct findings found = {0};
    uint32_t kept = 0;
    for (uint32_t i = 0; i < slot->count; i++) {
        const struct reservation_entry entry = slot->entries[i];
        if (entry.expires_ns <= now_ns)
            continue;
        if (memcmp(entry.key, own->key, sizeof(entry.key)) == 0) {
            found.held = memcmp(entry.holder, own->holder, sizeof(entry.holder)) == 0;
            found.held_by_other = !found.held;
            continue;
        }
        found.of_subject += memcmp(entry.subject, own->subject, sizeof(entry.subject)) == 0;
        slot->entries[kept++] = entry;
    }
    slot->count = kept;
    return found;
}

static void on_slot(void *arg, const struct sluice_answer *answer)
{
    struct reserving *self = arg;
    const struct sluice_object *read = answer->status == SLUICE_OK ? &answer->objects[0] : NULL;
    const uint64_t now_ns = self->task.client->seen_time; /* the leader has just reported its time with the slot */
    struct reservation_slot slot = {.format = RESERVATION_FORMAT};
    if (read == NULL && answer->status != SLUICE_NOT_FOUND && answer->status != SLUICE_DELETED) {
        pass_on(self, answer);
        return;
    }
    if (read != NULL && !parse_slot(read, &slot)) {
        refuse(self, SLUICE_CORRUPT, "an object below " RESERVATION_PREFIX " is not a list of reservations");
        return;
    }
    const struct findings found = sift(&slot, &self->own, now_ns);
    if (self->seconds == 0 && !found.held) {
        succeed(self, NOT_RELEASED);
    } else if (self->seconds == 0) {
        write_slot(self, &slot, read);
    } else if (found.held_by_other) {
        refuse(self, SLUICE_CONFLICT, "another holder has reserved this key");
    } else if (found.of_subject >= RESERVATION_SLOT_SHARE) {
        refuse(self, SLUICE_BUSY,
               "this subject has too many reservations (16 in one of 1,024 slots); release some or let them expire");
    } else if (slot.count == RESERVATION_SLOT_ENTRIES) {
        refuse(self, SLUICE_BUSY, "the store has too many reservations (128 in one of 1,024 slots); try again later");
    } else {
        self->own.expires_ns = now_ns + self->seconds * NS_PER_S;
        slot.entries[slot.count++] = self->own;
        write_slot(self, &slot, read);
    }
}

static void read_slot(struct reserving *self)
{
    const struct sluice_get get = {
        .call = task__call(&self->task), .key = self->slot_key, .key_size = strlen(self->slot_key)};
    sluice_get(self->task.client, &get, on_slot, self);
}

/* --- The pool --- */

/* Until then, a slot's key belongs to the root pool, where a write would prevent the creation of the pool. */
static bool pool_is_live(const struct reserving *self)
{
    const struct map *map = self->task.client->map;
    const struct map_pool *pool = map != NULL ? map_pool_find(map, RESERVATION_POOL, strlen(RESERVATION_POOL)) : NULL;
    return pool != NULL && pool->state == MAP_POOL_LIVE;
}

static void on_pool(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        read_slot(arg);
    else
        pass_on(arg, answer);
}

static void on_map(void *arg, const struct sluice_answer *answer)
{
    struct reserving *self = arg;
    if (answer->status != SLUICE_OK) {
        pass_on(self, answer);
    } else if (pool_is_live(self)) {
        read_slot(self);
    } else if (self->seconds == 0) {
        succeed(self, NOT_RELEASED);
    } else {
        const struct sluice_call call = task__call(&self->task);
        const struct map_pool *root = map_pool_find(self->task.client->map, "", 0);
        char policy[96];
        (void)snprintf(policy, sizeof(policy),
                       "{\"kind\":\"volatile\",\"shards\":1,\"replicas\":%u,\"retention\":{\"count\":1}}",
                       root != NULL ? root->replicas : 3);
        sluice_pool_put(self->task.client, &call, RESERVATION_POOL, policy, on_pool, self);
    }
}

/* --- Starting --- */

static enum sluice_status check(const struct sluice_reservation *request, const char **why)
{
    static const char allowed[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
    const size_t size = request->holder != NULL ? strlen(request->holder) : 0;
    if (size == 0 || size > SLUICE_RESERVATION_HOLDER_MAX || strspn(request->holder, allowed) != size)
        *why = "holder must be 1 to 64 ASCII letters and digits";
    else if (request->seconds > SLUICE_RESERVATION_SECONDS_MAX)
        *why = "a reservation lasts at most 300 seconds";
    else
        return query__check_key(request->key, request->key_size, request->call.admin, why);
    return SLUICE_INVALID;
}

static bool hash(const char *name, size_t size, uint8_t *out, size_t out_size)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    if (SHA256((const uint8_t *)name, size, digest) == NULL)
        return false;
    memcpy(out, digest, out_size);
    return true;
}

static bool name_entry(const struct sluice_reservation *request, struct reservation_entry *out)
{
    const char *subject = request->subject != NULL ? request->subject : "";
    return hash(request->key, request->key_size, out->key, sizeof(out->key)) &&
           hash(request->holder, strlen(request->holder), out->holder, sizeof(out->holder)) &&
           hash(subject, strlen(subject), out->subject, sizeof(out->subject));
}

static void start(struct sluice_client *client, const struct sluice_reservation *request, uint32_t seconds,
                  sluice_done done, void *arg)
{
    struct reserving *self = task__create(client, sizeof(*self), &request->call, done, arg);
    if (self == NULL)
        return;
    const char *why = NULL;
    const enum sluice_status status = check(request, &why);
    if (status != SLUICE_OK || !name_entry(request, &self->own)) {
        task__refuse(&self->task, status != SLUICE_OK ? status : SLUICE_MEMORY,
                     status != SLUICE_OK ? why : "no memory for the request");
        return;
    }
    self->seconds = seconds;
    (void)snprintf(self->slot_key, sizeof(self->slot_key), RESERVATION_PREFIX "%u",
                   (self->own.key[0] | (unsigned)self->own.key[1] << 8) % RESERVATION_SLOTS);
    if (pool_is_live(self))
        read_slot(self);
    else /* the pool may be newer than this client's map */
        sluice_backup_state(client, &(struct sluice_backup_state){.call = task__call(&self->task)}, on_map, self);
}

void sluice_reserve(struct sluice_client *client, const struct sluice_reservation *request, sluice_done done, void *arg)
{
    start(client, request, request->seconds != 0 ? request->seconds : SLUICE_RESERVATION_SECONDS, done, arg);
}

void sluice_unreserve(struct sluice_client *client, const struct sluice_reservation *request, sluice_done done,
                      void *arg)
{
    start(client, request, 0, done, arg);
}
