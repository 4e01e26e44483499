/* Decides whether the quotas leave room for a write. */
#include <stdio.h>
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/write/quota__.h"
#include "core/shard/write/write__.h"
#include "core/versions/step.h"
#include "protocol/bulk.h"
#include "protocol/lambda/run.h"
#include "protocol/large.h"

/* After a restart, writes wait this long for the first count, which is enough unless the prefix is large. */
#define COUNT_WAIT_NS (3 * NS_PER_S)

/* ---- What a write adds ---- */

struct demand {
    struct replica *replica;
    struct quota__account *touched;
    bool chunk; /* it stores part of an upload, whose bytes count only from the commit on */
};

static bool is_live(struct replica *replica, struct slice key)
{
    struct version latest;
    if (versions_latest(replica->versions, key, false, &latest) != SLUICE_OK)
        return false;
    bool live = (latest.flags & VERSION_TOMBSTONE) == 0;
    version_release(&latest);
    return live;
}

/* `bytes` is 0 for a deletion. */
static void demand_key(struct demand *self, struct slice key, uint64_t bytes)
{
    const char *text = key.data;
    int live = -1;
    for (size_t end = 1; end < key.size && end <= QUOTA_PREFIX_BYTES_MAX; end++) {
        struct quota__account *account =
            text[end] == '/' ? quota__account_of(self->replica->host->quotas, text, end) : NULL;
        if (account == NULL)
            continue;
        if (!account->touched) {
            account->touched = true;
            account->touched_next = self->touched;
            account->adds_bytes = 0;
            account->adds_objects = 0;
            self->touched = account;
        }
        account->adds_bytes += bytes;
        if (self->chunk || account->quota.limits[QUOTA_OBJECTS] == QUOTA_UNLIMITED)
            continue;
        if (live < 0)
            live = is_live(self->replica, key);
        account->adds_objects += (bytes != 0) - live;
    }
}

bool quota__limits_objects(const struct host *host, struct slice key)
{
    const char *text = key.data;
    for (size_t end = 1; host->quotas != NULL && end < key.size && end <= QUOTA_PREFIX_BYTES_MAX; end++) {
        const struct quota__account *account = text[end] == '/' ? quota__account_of(host->quotas, text, end) : NULL;
        if (account != NULL && account->quota.limits[QUOTA_OBJECTS] != QUOTA_UNLIMITED)
            return true;
    }
    return false;
}

static uint64_t bytes_of(const struct wire_command *command, const struct wire_operation_view *view)
{
    const struct wire_operation *operation = view->operation;
    uint64_t size = operation->value_size;
    if (command->kind == WIRE_COMMAND_RESTORE) {
        struct wire_restored restored;
        memcpy(&restored, view->value, sizeof(restored));
        if ((restored.flags & WIRE_RESTORED_TOMBSTONE) != 0)
            return 0;
        size -= sizeof(restored);
    } else if (operation->kind == WIRE_DELETE) {
        return 0;
    } else if (operation->kind == WIRE_PATCH) {
        size -= sizeof(struct wire_delta);
    }
    return meter_overhead(operation->key_size, operation->content_type_size) +
           large_value_size(view->content_type, operation->content_type_size, size);
}

/* A chunk comes in a batch behind its upload's record, which has the user's key and the size so far. */
static bool demand_chunk(struct demand *self, const struct wire_command *command,
                         const struct wire_operation_view *first)
{
    const size_t prefix_size = sizeof(LARGE_POOL_PREFIX) - 1;
    struct large_record record;
    if (command->operation_count != 2 || first->operation->key_size <= prefix_size ||
        memcmp(first->key, LARGE_POOL_PREFIX, prefix_size) != 0 ||
        !large_record_read(first->value, first->operation->value_size, &record) || record.state == LARGE_DEAD)
        return false;
    self->chunk = true;
    demand_key(self, (struct slice){(const char *)first->value + sizeof(record), record.key_size},
               METER_VERSION_BYTES + record.size);
    return true;
}

static void demand_command(struct demand *self, const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    while (wire_operation_next(command, &offset, &view) && !demand_chunk(self, command, &view))
        if (!wire_is_bulk(view.operation) ||
            !bulk_condition_of(view.operation).restates) /* it ends a refused import too */
            demand_key(self, (struct slice){view.key, view.operation->key_size}, bytes_of(command, &view));
}

/* ---- Writes that are admitted and not yet applied ---- */

static void release_applied(struct quota__part *part, const struct replica *replica)
{
    uint64_t applied = replica == NULL ? UINT64_MAX : versions_applied(replica->versions, NULL);
    bool patches = replica != NULL && patch__waiting(replica);
    bool idle = replica == NULL || (applied == replica->paxos.last && replica->queued_count == 0 && !patches);
    if (!idle && applied < part->older.revision)
        return;
    part->older = idle || (applied >= part->newer.revision && !patches) ? (struct quota__reserved){0} : part->newer;
    part->newer = (struct quota__reserved){0};
}

static struct meter_usage reserved(const struct host *host, const struct quota__account *account)
{
    struct meter_usage sum = {0};
    for (size_t i = 0; i < account->part_count; i++) {
        struct quota__part *part = &account->parts[i];
        if (part->older.revision == 0 && part->newer.revision == 0)
            continue;
        release_applied(part, host__replica(host, part->shard));
        sum.bytes += part->older.usage.bytes + part->newer.usage.bytes;
        sum.objects += part->older.usage.objects + part->newer.usage.objects;
    }
    return sum;
}

static void reserve(const struct replica *replica, const struct quota__account *account)
{
    struct quota__part *part = quota__part_of(account, replica->group);
    if (part == NULL)
        return;
    part->newer.usage.bytes += account->adds_bytes;
    part->newer.usage.objects += account->adds_objects > 0 ? (uint64_t)account->adds_objects : 0;
    part->newer.revision = replica->paxos.last + replica->queued_count + 1;
}

/* ---- The decision ---- */

struct verdict {
    enum sluice_status status; /* OK, BUSY or STORAGE_FULL */
    uint64_t *refused;         /* the counter of the limit that is exceeded */
    struct quota__account *exceeded;
    char text[400];
};

static void must_wait(struct verdict *verdict, const struct quota__account *account, const char *why)
{
    if (verdict->status != SLUICE_OK)
        return;
    verdict->status = SLUICE_BUSY;
    (void)snprintf(verdict->text, sizeof(verdict->text), "the quota of %s %s; nothing was applied, try again",
                   account->quota.prefix, why);
}

static void check_limit(struct verdict *verdict, struct quota__account *account, enum quota_limit kind, uint64_t used,
                        uint64_t in_flight)
{
    const bool bytes = kind == QUOTA_BYTES;
    const uint64_t limit = account->quota.limits[kind];
    const uint64_t adds = bytes ? account->adds_bytes : (uint64_t)account->adds_objects;
    if (used + in_flight + adds <= limit || verdict->status == SLUICE_STORAGE_FULL)
        return;
    if (used + adds <= limit) {
        must_wait(verdict, account, "would be exceeded together with the writes in flight");
        return;
    }
    verdict->status = SLUICE_STORAGE_FULL;
    verdict->exceeded = account;
    verdict->refused = bytes ? &account->refused_bytes : &account->refused_objects;
    (void)snprintf(verdict->text, sizeof(verdict->text),
                   "the quota of %s allows %llu %s; %llu are in use and this write needs %llu more; %s, or have the "
                   "quota raised",
                   account->quota.prefix, (unsigned long long)limit, quota_limit_names[kind], (unsigned long long)used,
                   (unsigned long long)adds, bytes ? "purge objects, shorten the retention" : "delete objects");
}

static void check_account(struct verdict *verdict, const struct replica *replica, struct quota__account *account)
{
    const bool bytes = account->adds_bytes > 0 && account->quota.limits[QUOTA_BYTES] != QUOTA_UNLIMITED;
    const bool objects = account->adds_objects > 0;
    const struct meter_usage in_flight = reserved(replica->host, account);
    struct meter_usage used;
    if (!bytes && !objects)
        return;
    if (!quota__sum(account, &used) &&
        (!replica->leading || host__turn(replica->host) < replica->led_ns + COUNT_WAIT_NS))
        must_wait(verdict, account, "is being counted");
    if (bytes)
        check_limit(verdict, account, QUOTA_BYTES, used.bytes, in_flight.bytes);
    if (objects)
        check_limit(verdict, account, QUOTA_OBJECTS, used.objects, in_flight.objects);
}

static struct demand check_command(struct replica *replica, const struct wire_command *command, struct verdict *verdict)
{
    struct demand demand = {.replica = replica};
    verdict->status = SLUICE_OK;
    if (machine_makes_versions(command))
        demand_command(&demand, command);
    for (struct quota__account *account = demand.touched; account != NULL; account = account->touched_next) {
        account->touched = false;
        check_account(verdict, replica, account);
    }
    return demand;
}

/* A key that would have to be read from the disk counts as new. Only if that decides against the write, it is read. */
static struct demand judge(struct replica *replica, const struct wire_command *command, struct verdict *verdict)
{
    struct versions_fetch *fetch = NULL;
    (void)versions_step_begin(replica->versions, NULL);
    const struct demand demand = check_command(replica, command, verdict);
    const bool complete = versions_step_end(replica->versions, &fetch);
    versions_fetch_release(fetch);
    return complete || verdict->status == SLUICE_OK ? demand : check_command(replica, command, verdict);
}

bool quota__has_room(struct replica *replica, const struct wire_command *command)
{
    struct verdict verdict;
    (void)judge(replica, command, &verdict);
    return verdict.status == SLUICE_OK;
}

bool quota__refuses(struct replica *replica, void *link, const struct wire_header *header,
                    const struct wire_command *command)
{
    struct verdict verdict;
    const struct demand demand = judge(replica, command, &verdict);
    const bool exceeded = verdict.status == SLUICE_STORAGE_FULL;
    if (exceeded && verdict.refused == &verdict.exceeded->refused_bytes && wire_run_of(command) != NULL)
        verdict.exceeded->lambda_refused_ns = host__turn(replica->host);
    if (verdict.status == SLUICE_OK) {
        for (const struct quota__account *account = demand.touched; account != NULL; account = account->touched_next)
            if (!demand.chunk)
                reserve(replica, account);
        return false;
    }
    /* A retry must get its first response. */
    if (machine_answered(replica->machine, command))
        return false;
    if (header->map_epoch > replica->host->map_epoch) {
        serve__text(replica->host, link, header, SLUICE_BUSY,
                    "this node has not seen the latest quotas yet; nothing was applied, try again");
        return true;
    }
    if (exceeded)
        (*verdict.refused)++;
    host_reply(replica->host, link, header, verdict.status, exceeded ? WIRE_FLAG_QUOTA : 0, verdict.text,
               strlen(verdict.text));
    return true;
}
