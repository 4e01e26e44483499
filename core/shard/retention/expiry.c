/* Deletes objects by a pool's TTL and size limit (docs/design/storage.md, "Expiry and purges"). The leader:
 *
 * 1. walks the log, which is in the order of age, from its oldest entry; on disk, with an index walk;
 * 2. proposes a conditional delete for each version that is still the latest, until it meets one that is not due;
 * 3. continues once those deletes are applied, or starts again if they are lost or the ballot has changed.
 *
 * Replicas read no clock, and watches, lambdas and backups see ordinary deletes. Retention later removes the values and
 * the tombstones.
 *
 * Invariant: no step begins while it awaits the deletes of another, whose bytes would count as excess twice. */
#include "core/shard/retention/expiry.h"

#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_scopes.h"
#include "core/shard/read/entry_reader.h"
#include "core/versions/step.h"

#define PAUSE_NS          (10 * NS_PER_MS) /* between steps, so that one command carries the deletes of many puts */
#define IDLE_NS           NS_PER_S
#define LOST_NS           (10 * NS_PER_S) /* commands that are not applied by then count as lost */
#define FETCH_NS          NS_PER_MS
#define COMMANDS_MAX      16U /* of one step */
#define OPERATIONS_A_LOOK 32U /* between two looks at the clock */

struct step {
    struct expiry *expiry;
    struct replica *replica;
    uint64_t cutoff;   /* objects of entries up to this time have expired */
    uint64_t excess;   /* bytes that are still to be deleted */
    uint64_t until_ns; /* monotonic */
    uint32_t looked;
    struct bytes command;
    uint16_t count; /* of its operations */
    bool lost;      /* a command could not be queued */
};

void expiry__set(struct expiry *self, uint64_t ttl_ns, uint64_t max_bytes)
{
    if (self->ttl_ns == ttl_ns && self->max_bytes == max_bytes)
        return;
    self->ttl_ns = ttl_ns;
    self->max_bytes = max_bytes;
    self->spared = 0;
    if (self->proposed == 0)
        self->due_ns = 0;
}

void expiry__deinit(struct expiry *self)
{
    versions_fetch_release(self->fetch);
    versions_fetch_release(self->count_fetch);
    self->fetch = self->count_fetch = NULL;
    index_walk_destroy(self->walk);
    self->walk = NULL;
}

static void start_again(struct expiry *self, uint64_t ballot)
{
    expiry__deinit(self);
    *self = (struct expiry){
        .scopes = self->scopes, .ttl_ns = self->ttl_ns, .max_bytes = self->max_bytes, .ballot = ballot, .revision = 1};
}

static bool covers(const struct expiry *self, const struct replica *replica, struct slice key)
{
    return self->scopes == 0 || (self->scopes & scope_bit(versions_scope_of(replica->versions, key))) != 0;
}

static bool live_bytes(const struct expiry *self, const struct replica *replica, uint64_t *out)
{
    if (self->scopes == 0)
        return machine_live_bytes(replica->machine, out);
    const struct machine_objects *objects = machine_usage_objects(replica->machine, self->scopes);
    *out = objects == NULL ? 0 : objects->bytes;
    return objects != NULL;
}

static uint64_t excess_bytes(const struct expiry *self, const struct replica *replica)
{
    uint64_t bytes = 0;
    if (self->max_bytes == 0 || !live_bytes(self, replica, &bytes))
        return 0;
    return bytes > self->max_bytes ? bytes - self->max_bytes : 0;
}

static bool is_expiry(const struct expiry *self, const struct replica *replica, const struct entry *entry)
{
    const struct wire_command *command = watch__command(entry);
    struct wire_operation_view view;
    size_t offset = 0;
    return command != NULL && wire_operation_next(command, &offset, &view) && view.operation->kind == WIRE_DELETE &&
           (view.operation->flags & WIRE_EXPIRED) != 0 &&
           covers(self, replica, (struct slice){view.key, view.operation->key_size});
}

void expiry__applied(struct expiry *self, struct replica *replica, const struct entry *entry)
{
    bool finished = self->proposed > 0 && is_expiry(self, replica, entry) && --self->proposed == 0;
    if (!replica->leading || self->proposed > 0 || (!finished && excess_bytes(self, replica) == 0))
        return;
    if (self->stepped_ns + PAUSE_NS < self->due_ns)
        self->due_ns = self->stepped_ns + PAUSE_NS;
    host__busy(replica);
}

/* ---- Commands ---- */

static void propose(struct step *self)
{
    if (self->count == 0)
        return;
    const struct wire_command head = {
        .version = 1, .kind = WIRE_COMMAND_WRITE, .operation_count = self->count, .size = (uint32_t)self->command.size};
    memcpy(self->command.data, &head, sizeof(head));
    if (replica__queue_own(self->replica, self->command.data, self->command.size, ENTRY_COMMAND))
        self->expiry->proposed++;
    else
        self->lost = true;
    self->replica->host->next_tick_ns = 0;
    self->command.size = 0;
    self->count = 0;
}

static enum sluice_status add_delete(struct step *self, const struct version *version)
{
    const struct wire_operation operation = {.kind = WIRE_DELETE,
                                             .flags = WIRE_IF_VERSION | WIRE_EXPIRED,
                                             .key_size = (uint16_t)version->key_size,
                                             .size = (uint32_t)wire_operation_bytes(version->key_size, 0, 0),
                                             .if_version = version->version};
    size_t head = self->count == 0 ? sizeof(struct wire_command) : 0;
    enum sluice_status status = bytes_reserve(&self->command, head + operation.size);
    if (status != SLUICE_OK)
        return status;
    uint8_t *at = self->command.data + self->command.size + head;
    memset(at, 0, operation.size);
    memcpy(at, &operation, sizeof(operation));
    memcpy(at + sizeof(operation), version->key, version->key_size);
    self->command.size += head + operation.size;
    if (++self->count == WIRE_OPERATIONS_MAX)
        propose(self);
    return SLUICE_OK;
}

/* ---- The walk. Its functions return OK to go on, NOT_FOUND if nothing more is due, and BUSY if the step is full ----
 */

static bool is_full(struct step *self)
{
    return self->expiry->proposed >= COMMANDS_MAX || !replica__takes_writes(self->replica) ||
           (++self->looked % OPERATIONS_A_LOOK == 0 && host__now(self->replica->host) >= self->until_ns);
}

/* The size limit spares the last object, or one that is larger than the limit could never be read. */
static bool is_due(const struct step *self, const struct entry *entry, uint64_t bytes)
{
    return entry->time <= self->cutoff || (self->excess > 0 && self->excess + self->expiry->max_bytes > bytes);
}

static enum sluice_status visit_operation(struct step *self, const struct entry *entry, struct slice key)
{
    struct version latest;
    if (!covers(self->expiry, self->replica, key))
        return SLUICE_OK;
    enum sluice_status status = versions_latest(self->replica->versions, key, false, &latest);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    uint64_t bytes = latest.revision == entry->index ? machine_live_cost(&latest) : 0;
    if (bytes > 0 && is_due(self, entry, bytes)) {
        status = add_delete(self, &latest);
        self->excess -= bytes < self->excess ? bytes : self->excess;
    } else if (bytes > 0) {
        self->expiry->time = entry->time;
        self->expiry->spared = self->excess > 0 ? versions_applied(self->replica->versions, NULL) : 0;
        status = SLUICE_NOT_FOUND;
    }
    version_release(&latest);
    return status;
}

static enum sluice_status visit_entry(struct step *self, struct entry_reader *log)
{
    struct expiry *expiry = self->expiry;
    /* To look further ahead would only read from the disk early. */
    if (expiry->walk != NULL && self->excess == 0 && log->entry.time > self->cutoff) {
        expiry->time = log->entry.time;
        return SLUICE_NOT_FOUND;
    }
    for (; entry_reader__seek(log, expiry->operation); expiry->operation++) {
        const struct slice key = {log->view.key, log->view.operation->key_size};
        if (log->view.operation->kind == WIRE_DELETE)
            continue;
        const enum sluice_status status = is_full(self) ? SLUICE_BUSY : visit_operation(self, &log->entry, key);
        if (status != SLUICE_OK)
            return status;
    }
    expiry->revision++;
    expiry->operation = 0;
    return SLUICE_OK;
}

/* The first entry that is kept from the walk's place on. AGAIN: it is being read. */
static enum sluice_status visit_log(struct step *self)
{
    struct expiry *expiry = self->expiry;
    struct entry_reader log = {.replica = self->replica};
    uint64_t next = 0;
    enum sluice_status status = versions_next(self->replica->versions, expiry->revision, &next);
    if (status != SLUICE_OK)
        return status;
    if (next != expiry->revision)
        expiry->operation = 0;
    expiry->revision = next;
    status = entry_reader__open(&log, next);
    if (status != SLUICE_OK)
        return status;
    (void)entry_reader__pay(&log, expiry->walk);
    status = visit_entry(self, &log);
    entry_reader__close(&log);
    return status;
}

static void update_walk(struct expiry *self, struct versions *versions)
{
    const bool stored = versions_on_disk_only(versions, self->revision);
    if (stored && self->revision <= index_walk_end(self->walk) && self->walk_scopes == self->scopes)
        return;
    index_walk_destroy(self->walk);
    self->walk = stored ? index_walk_create(versions, &(struct walk_options){.latest = true}) : NULL;
    self->walk_scopes = self->scopes;
    if (self->scopes == 0 || (self->scopes & scope_bit(0)) != 0)
        index_walk_add_prefix(self->walk, (struct slice){"", 0});
    for (uint64_t rest = self->scopes & ~scope_bit(0); rest != 0; rest &= rest - 1)
        index_walk_add_prefix(self->walk, versions_scope_folder(versions, scope_first(rest)));
}

static enum sluice_status visit_next(struct step *self)
{
    struct expiry *expiry = self->expiry;
    struct walk_place at = {.revision = expiry->revision, .operation = expiry->operation};
    struct version version;
    update_walk(expiry, self->replica->versions);
    enum sluice_status status = index_walk_next(expiry->walk, &at, &version);
    expiry->revision = at.revision;
    expiry->operation = at.operation;
    /* A restored version's age counts from its entry. */
    if (status == SLUICE_NOT_FOUND || (status == SLUICE_OK && (version.flags & VERSION_RESTORED) != 0))
        return visit_log(self);
    if (status == SLUICE_BUSY)
        return host__now(self->replica->host) < self->until_ns ? SLUICE_OK : SLUICE_BUSY;
    if (status == SLUICE_OK)
        status = visit_operation(self, &(struct entry){.index = version.revision, .time = version.time},
                                 (struct slice){version.key, version.key_size});
    expiry->operation += status == SLUICE_OK;
    return status;
}

static enum sluice_status walk(struct step *self)
{
    struct expiry *expiry = self->expiry;
    bool fits = self->excess == 0 || expiry->spared == versions_applied(self->replica->versions, NULL);
    if (fits && (expiry->ttl_ns == 0 || expiry->time > self->cutoff))
        return SLUICE_NOT_FOUND;
    expiry->time = 0;
    while (!is_full(self)) {
        if (!versions_step_begin(self->replica->versions, expiry->fetch))
            return SLUICE_AGAIN;
        const enum sluice_status status = visit_next(self);
        (void)versions_step_end(self->replica->versions, &expiry->fetch);
        if (status != SLUICE_OK)
            return status;
    }
    return SLUICE_BUSY;
}

/* ---- Steps ---- */

static uint64_t pause_after(const struct step *step, enum sluice_status status)
{
    const struct expiry *self = step->expiry;
    if (self->proposed > 0)
        return LOST_NS;
    if (status == SLUICE_AGAIN || status == SLUICE_BUSY)
        return FETCH_NS;
    /* Whatever is written from now on expires no sooner than a whole TTL later. */
    uint64_t left = self->time > step->cutoff ? self->time - step->cutoff : self->ttl_ns;
    if (status != SLUICE_NOT_FOUND || self->ttl_ns == 0 || left > IDLE_NS)
        return IDLE_NS;
    return left > PAUSE_NS ? left : PAUSE_NS;
}

static uint64_t take_step(struct expiry *self, struct replica *replica)
{
    struct host *host = replica->host;
    struct step step = {.expiry = self,
                        .replica = replica,
                        .excess = excess_bytes(self, replica),
                        .until_ns = host__now(host) + HOST__PAGE_NS};
    if (self->ttl_ns != 0 && !clock__skewed(host))
        step.cutoff = clock__before(host, self->ttl_ns);
    ASSERT(replica->leading && self->ballot == replica->paxos.ballot && self->proposed == 0);
    enum sluice_status status = walk(&step);
    self->stopped = status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    propose(&step);
    ASSERT(self->proposed <= COMMANDS_MAX);
    bytes_free(&step.command);
    if (step.lost)
        self->ballot = 0;
    if (status != SLUICE_NOT_FOUND && status != SLUICE_BUSY && status != SLUICE_AGAIN)
        LOG_WARN("shard", "group=%u expiry waits at revision %llu: %s", replica->group,
                 (unsigned long long)self->revision, sluice_status_text(status));
    /* A backlog does not wait for more deletes to gather. */
    self->stepped_ns = status == SLUICE_NOT_FOUND ? host__turn(host) : 0;
    return pause_after(&step, status);
}

/* True: there are more objects to count. */
static bool count_live(struct expiry *self, struct replica *replica)
{
    if (!versions_step_begin(replica->versions, self->count_fetch))
        return true;
    const bool more = machine_count_live(replica->machine, replica->host->options.scan_keys_max);
    return !versions_step_end(replica->versions, &self->count_fetch) || more;
}

void expiry__turn(struct expiry *self, struct replica *replica, bool current, uint64_t now)
{
    if (self->ttl_ns == 0 && self->max_bytes == 0)
        return;
    if (now >= self->due_ns) {
        /* Followers count too, so that a new leader knows the size at once. */
        bool counting = self->max_bytes != 0 && self->scopes == 0 && count_live(self, replica);
        if (self->ballot != replica->paxos.ballot || self->proposed > 0)
            start_again(self, replica->paxos.ballot);
        if (self->scopes != 0 && self->revision == 1)
            self->revision = machine_usage_objects(replica->machine, self->scopes)->revision;
        uint64_t pause = replica->leading && current ? take_step(self, replica) : IDLE_NS;
        self->due_ns = now + (counting && self->proposed == 0 ? FETCH_NS : pause);
    }
    host__due(replica->host, self->due_ns);
}

void expiry__sample(const struct expiry *self, const struct replica *replica, struct activities *out)
{
    const struct activity_sample sample = {.kind = ACTIVITY_EXPIRY,
                                           .shard = replica->group,
                                           .part = self->scopes == 0 ? 0 : scope_first(self->scopes),
                                           .position = self->revision};
    if (self->ttl_ns == 0 && self->max_bytes == 0)
        return;
    if (self->ttl_ns != 0 && clock__skewed(replica->host))
        activities_note(out, sample, "this node's clock to agree with the cluster's");
    else if (self->stopped == SLUICE_BUSY || self->proposed > 0)
        activities_note(out, sample, "the shard to commit its deletes");
    else if (self->stopped != SLUICE_OK)
        activities_note(out, sample, "revision %llu to be read from storage: %s", (unsigned long long)self->revision,
                        sluice_status_text(self->stopped));
}
