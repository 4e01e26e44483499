/* In the middle of an import, retention keeps all versions back to a key's current value. To end that, the leader:
 *
 * 1. notes the keys of backdated puts, and scans for those of its predecessors;
 * 2. holds the cutoff before the oldest of those puts;
 * 3. restates a value itself if retention waits for it, with the same conditional put as the client;
 * 4. forgets a key once it has applied an ordinary version of it.
 *
 * If a correction has superseded the current value, the leader reinstates the newest remaining reading instead. */
#include "core/shard/retention/restate.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/shard/background.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_bulk.h"
#include "core/shard/machine/machine_precedence.h"
#include "core/shard/replication/repair.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/step.h"
#include "protocol/lambda/run.h"

#define PATIENCE_NS  (5 * NS_PER_S)    /* for the importer while retention waits, and between two attempts */
#define ABANDONED_NS (600 * NS_PER_S)  /* for the importer otherwise */
#define MIRROR_NS    NS_PER_S          /* for the reinstatement of a mirror's source */
#define DELETED_NS   (100 * NS_PER_MS) /* for further results below a tombstone */
#define STEP_NS      (2 * NS_PER_MS)
#define IDLE_NS      NS_PER_S
#define STEP_KEYS    256U
#define STEP_BYTES   (1U << 20) /* of the restatements in flight */

struct restate_key {
    UT_hash_handle hh;
    uint64_t since;              /* the commit timestamp of its first backdated put; 0: unknown */
    uint64_t noted_ns, retry_ns; /* monotonic */
    uint64_t check_ns;           /* when to check whether its current value is superseded; 0: never */
    struct remaining_search search;
    size_t proposed_bytes;
    bool backfilled; /* by a lambda, which restates nothing itself */
    char name[];
};

/* --- The keys --- */

static struct restate_key *find(const struct restate *self, struct slice name)
{
    struct restate_key *key = NULL;
    HASH_FIND(hh, self->keys, name.data, (unsigned)name.size, key);
    return key;
}

static void note(struct restate *self, struct slice name, uint64_t since, uint64_t now, bool backfilled)
{
    struct restate_key *key = find(self, name);
    if (key != NULL && since == 0 && key->since != 0) {
        key->since = 0;
        self->inherited++;
    }
    if (key != NULL) {
        key->backfilled |= backfilled;
        return;
    }
    key = malloc(sizeof(*key) + name.size);
    if (key == NULL) {
        self->ballot = 0; /* another scan finds it */
        return;
    }
    *key = (struct restate_key){.since = since, .noted_ns = now, .backfilled = backfilled};
    memcpy(key->name, name.data, name.size);
    HASH_ADD_KEYPTR(hh, self->keys, key->name, (unsigned)name.size, key);
    self->inherited += since == 0;
}

static void set_check(struct restate *self, struct restate_key *key, uint64_t check_ns)
{
    self->corrected -= key->check_ns != 0;
    self->corrected += check_ns != 0;
    key->check_ns = check_ns;
}

static void note_corrected(struct restate *self, struct slice name, uint64_t check_ns)
{
    struct restate_key *key = find(self, name);
    if (key == NULL)
        return;
    key->retry_ns = 0;
    set_check(self, key, key->check_ns != 0 ? key->check_ns : check_ns);
    self->due_ns = MIN(self->due_ns, check_ns);
}

static void forget(struct restate *self, struct restate_key *key)
{
    ASSERT(self->keys != NULL && (key->since != 0 || self->inherited > 0));
    ASSERT((key == self->keys) == (key->hh.prev == NULL));
    self->inherited -= key->since == 0;
    set_check(self, key, 0);
    HASH_DEL(self->keys, key);
    free(key);
}

void restate__deinit(struct restate *self)
{
    struct restate_key *key = self->keys;
    HASH_CLEAR(hh, self->keys);
    while (key != NULL) {
        struct restate_key *next = key->hh.next;
        free(key);
        key = next;
    }
    versions_fetch_release(self->fetch);
    *self = (struct restate){0};
}

/* False: this replica has nothing to do. */
static bool follow_ballot(struct restate *self, const struct replica *replica)
{
    const uint64_t ballot = replica->leading ? replica->paxos.ballot : 0;
    const bool active = replica->leading && machine_imports(replica->machine) == IMPORTS_BACKDATED;
    if (self->ballot != ballot) {
        restate__deinit(self);
        self->ballot = ballot;
        self->scanning = active;
    }
    return active;
}

struct backdated {
    uint64_t number;
    uint64_t source_time; /* 0: it is not mirrored */
};

/* A restatement would keep a restore from continuing with a later backup. */
static bool needs_restatement(const struct version *latest)
{
    return version_is_backdated(latest) && (latest->flags & VERSION_RESTORED) == 0;
}

/* The key's latest version. NOT_FOUND: that needs no restatement. */
static enum sluice_status find_backdated(struct replica *replica, struct slice name, struct backdated *out)
{
    struct version latest;
    enum sluice_status status = versions_latest(replica->versions, name, false, &latest);
    if (status != SLUICE_OK)
        return status;
    const struct stored_type type = stored_type_read(latest.content_type, latest.content_type_size);
    *out = (struct backdated){latest.version, sluice_labels_source_time(type.labels, type.labels_size)};
    status = needs_restatement(&latest) ? SLUICE_OK : SLUICE_NOT_FOUND;
    version_release(&latest);
    return status;
}

void restate__applied(struct restate *self, struct replica *replica, const struct entry *entry)
{
    const struct wire_command *command = follow_ballot(self, replica) ? watch__command(entry) : NULL;
    struct wire_operation_view view;
    for (size_t offset = 0; command != NULL && wire_operation_next(command, &offset, &view);) {
        const struct slice name = {view.key, view.operation->key_size};
        const struct bulk_condition condition = bulk_condition_of(view.operation);
        const bool announces = condition.restates && condition.follows == 0;
        const bool imports = wire_is_bulk(view.operation) ? !announces : (view.operation->flags & WIRE_MIRRORED) != 0;
        const bool backfilled = wire_run_of(command) != NULL;
        if ((imports || backfilled) && machine_is_backdated(&view)) {
            note(self, name, entry->time, host__turn(replica->host), backfilled);
            const bool mirrored = (view.operation->flags & WIRE_MIRRORED) != 0;
            if (mirrored ? type_corrects(view.content_type, view.operation->content_type_size)
                         : machine__withdraws(replica->machine, view.operation) ||
                               type_retracts(view.content_type, view.operation->content_type_size))
                note_corrected(self, name, host__turn(replica->host) + (mirrored ? MIRROR_NS : 0));
            continue;
        }
        struct restate_key *key = find(self, name);
        struct backdated latest;
        if (key == NULL && machine_may_backdate(replica->machine, command, &view) &&
            find_backdated(replica, name, &latest) == SLUICE_OK) {
            note(self, name, entry->time, host__turn(replica->host), backfilled);
            if (backfilled) /* the key may be deleted */
                note_corrected(self, name, host__turn(replica->host) + DELETED_NS);
        } else if (key != NULL && find_backdated(replica, name, &latest) == SLUICE_NOT_FOUND) {
            forget(self, key);
        }
    }
}

static bool counts_match(const struct restate *self)
{
    size_t inherited = 0, corrected = 0;
    for (const struct restate_key *key = self->keys; key != NULL; key = key->hh.next) {
        inherited += key->since == 0;
        corrected += key->check_ns != 0;
    }
    return inherited == self->inherited && corrected == self->corrected;
}

bool restate__allows(const struct restate *self, uint64_t cutoff)
{
    for (const struct restate_key *key = self->keys; key != NULL; key = key->hh.next)
        if (key->since <= cutoff)
            return false;
    return !self->scanning;
}

uint64_t restate__cutoff(struct restate *self, struct replica *replica, uint64_t wanted, bool urgent)
{
    uint64_t cutoff = UINT64_MAX, applied_time = 0;
    /* On a slow disk, an entry in flight can be older than the cutoff. */
    if (machine_imports(replica->machine) != IMPORTS_NONE &&
        versions_applied(replica->versions, &applied_time) < replica->paxos.last)
        cutoff = applied_time;
    if (!follow_ballot(self, replica) || !restate__has_work(self))
        return cutoff;
    self->wanted = MAX(self->wanted, wanted);
    self->urgent = urgent;
    self->due_ns = 0;
    return self->scanning || self->inherited > 0 ? 0 : MIN(cutoff, self->keys->since - 1);
}

/* --- The scan --- */

struct scan {
    struct restate *restate;
    uint64_t now;
    uint32_t left;
};

static bool pass_key(void *arg, struct slice name)
{
    struct scan *self = arg;
    memcpy(self->restate->after, name.data, name.size);
    self->restate->after_size = name.size;
    return --self->left > 0;
}

static bool visit_key(void *arg, const struct version *latest)
{
    struct scan *self = arg;
    const struct slice name = {latest->key, latest->key_size};
    if (needs_restatement(latest))
        note(self->restate, name, 0, self->now, false);
    if ((latest->flags & VERSION_CORRECTED) != 0)
        note_corrected(self->restate, name, self->now);
    return pass_key(self, name);
}

/* This and restate_due return AGAIN if there is more to do. */
static enum sluice_status scan_keys(struct restate *self, struct replica *replica, uint64_t now)
{
    char after[WIRE_KEY_BYTES_MAX];
    memcpy(after, self->after, self->after_size);
    const struct versions_range range = {.after = {after, self->after_size}, .at = UINT64_MAX, .skipped = pass_key};
    struct scan scan = {self, now, STEP_KEYS};
    const enum sluice_status status = versions_list(replica->versions, &range, visit_key, &scan);
    self->scanning = status != SLUICE_OK || scan.left == 0;
    return status == SLUICE_OK ? SLUICE_AGAIN : status;
}

/* --- Restating --- */

/* `put` has its kind, flags and condition. */
static enum sluice_status propose_write(struct replica *replica, const struct version *current, struct stored_type type,
                                        struct wire_operation put)
{
    const size_t type_size = stored_type_size(&type);
    put.flags |= WIRE_OBJECT_TIME;
    put.key_size = (uint16_t)current->key_size;
    put.content_type_size = (uint16_t)type_size;
    put.value_size = current->value_size;
    put.size = (uint32_t)wire_operation_bytes(current->key_size, type_size, current->value_size);
    put.object_time = current->object_time;
    const struct wire_command head = {
        .version = 1, .kind = WIRE_COMMAND_WRITE, .operation_count = 1, .size = (uint32_t)sizeof(head) + put.size};
    uint8_t *command = calloc(1, head.size);
    if (command == NULL)
        return SLUICE_MEMORY;
    uint8_t *at = command + sizeof(head);
    memcpy(command, &head, sizeof(head));
    memcpy(at, &put, sizeof(put));
    memcpy(at + sizeof(put), current->key, put.key_size);
    stored_type_put(&type, at + sizeof(put) + put.key_size);
    if (put.value_size > 0)
        memcpy(at + wire_operation_value_offset(put.key_size, type_size), current->value, put.value_size);
    const bool queued = replica__queue_own(replica, command, head.size, ENTRY_COMMAND);
    free(command);
    replica->host->next_tick_ns = 0;
    return queued ? SLUICE_OK : SLUICE_MEMORY;
}

static enum sluice_status propose_put(struct replica *replica, const struct version *current, struct stored_type type,
                                      struct bulk_condition condition)
{
    const struct wire_operation put = {
        .kind = WIRE_PUT, .flags = WIRE_BULK, .if_version = bulk_condition_pack(condition)};
    return propose_write(replica, current, type, put);
}

static bool set_source_time(struct stored_labels *labels, uint64_t time)
{
    const struct stored_labels old = *labels;
    struct sluice_label label;
    char pair[sizeof(SLUICE_SOURCE_TIME_LABEL "=18446744073709551615")];
    const int size = snprintf(pair, sizeof(pair), SLUICE_SOURCE_TIME_LABEL "=%" PRIu64, time);
    if (stored_labels_read(pair, (size_t)size, labels) != NULL)
        return false;
    for (size_t offset = 0; sluice_labels_next(old.text, old.size, &offset, &label);)
        (void)stored_labels_add(labels, &label); /* refuses only the old source time */
    return true;
}

/* `restated` is the event time of the tombstone that it repeats, or 0 if it ends a withdrawal. */
static enum sluice_status propose_delete(struct replica *replica, struct slice name, struct backdated latest,
                                         uint64_t restated)
{
    const struct version tombstone = {
        .key = name.data, .key_size = (uint32_t)name.size, .object_time = restated ?: WITHDRAWAL_TIME};
    const struct wire_operation delete = {.kind = WIRE_DELETE, .flags = WIRE_IF_VERSION, .if_version = latest.number};
    struct stored_labels labels = {0};
    struct stored_type type = stored_type_read("", 0);
    if ((restated != 0 && !labels_add_number(&labels, RESTATED_LABEL, restated)) ||
        (latest.source_time != 0 && !set_source_time(&labels, latest.source_time)))
        return SLUICE_UNPROCESSABLE;
    if (labels.size > 0) {
        type.labels = labels.text;
        type.labels_size = labels.size;
    }
    return propose_write(replica, &tombstone, type, delete);
}

/* UNPROCESSABLE: a live writer has stored a value that cannot be restated. */
static enum sluice_status propose(struct replica *replica, const struct version *current, struct backdated latest,
                                  bool reinstates)
{
    const uint64_t source_time = latest.source_time;
    struct stored_labels labels;
    struct stored_type type = stored_type_read(current->content_type, current->content_type_size);
    if (type.large != NULL ||
        !labels_mark(type.labels, type.labels_size, reinstates ? REINSTATED_LABEL : RESTATED_LABEL,
                     reinstates ? 0 : current->object_time, &labels) ||
        (source_time != 0 && !set_source_time(&labels, source_time)))
        return SLUICE_UNPROCESSABLE;
    type.labels = labels.text;
    type.labels_size = labels.size;
    return propose_put(replica, current, type,
                       (struct bulk_condition){.guarded = true,
                                               .restates = true,
                                               .mirrored = source_time != 0,
                                               .follows = reinstates ? latest.number : current->version,
                                               .backfill = (current->flags & VERSION_LATE) == 0});
}

/* The announcement is a put with the same kind of label that restates version 0, and so stores nothing. */
void restate__announce(struct replica *replica, const struct wire_command *command)
{
    struct wire_operation_view view;
    if (machine_has_corrections(replica->machine) || !replica__takes_writes(replica))
        return;
    bool backdates = machine_imports(replica->machine) == IMPORTS_BACKDATED;
    for (size_t offset = 0; wire_operation_next(command, &offset, &view);) {
        if (wire_is_bulk(view.operation))
            continue;
        const bool corrects = type_corrects(view.content_type, view.operation->content_type_size);
        if (!corrects && (backdates || !machine_is_backdated(&view)))
            continue;
        const struct version empty = {.key = view.key, .key_size = view.operation->key_size, .object_time = 1};
        struct stored_type type = stored_type_read("", 0);
        type.labels = corrects ? REPLACES_LABEL "=\n" : BACKDATED_LABEL "=\n";
        type.labels_size = strlen(type.labels);
        (void)propose_put(replica, &empty, type, (struct bulk_condition){.guarded = true, .restates = true});
        if (corrects)
            return;
        backdates = true;
    }
}

/* NOT_FOUND: the key needs no restatement, or can never get one. Unless it is `due`, only a superseded value or a
 * tombstone gets a successor. */
static enum sluice_status restate_key(struct restate *self, struct replica *replica, struct restate_key *key, bool due)
{
    const struct slice name = {key->name, key->hh.keylen};
    struct version current;
    struct backdated latest = {0};
    enum sluice_status status = find_backdated(replica, name, &latest);
    if (status == SLUICE_OK)
        status = versions_current(replica->versions, name, latest.number, false, &current);
    if (status != SLUICE_OK)
        return status;
    const uint64_t revision = current.revision;
    const uint64_t deleted_at = (current.flags & VERSION_TOMBSTONE) != 0 ? current.object_time : 0;
    uint64_t number = current.version;
    bool superseded = false;
    status = versions_superseded(replica->versions, &current, &superseded);
    version_release(&current);
    if (status == SLUICE_OK && superseded)
        status = versions_remaining(replica->versions, name, &key->search, &number);
    if (status != SLUICE_OK || versions_deferred(replica->versions))
        return status != SLUICE_OK ? status : SLUICE_AGAIN;
    if (!superseded && deleted_at != 0) /* until then, counts and retention take the key for a live one */
        return propose_delete(replica, name, latest, deleted_at);
    if (!superseded && !due) {
        set_check(self, key, 0);
        return SLUICE_OK;
    }
    if (number == 0)
        return propose_delete(replica, name, latest, 0);
    status = number == latest.number && !superseded
                 ? SLUICE_NOT_FOUND
                 : versions_by_version(replica->versions, name, number, true, &current);
    if (status == SLUICE_OK) {
        key->proposed_bytes = current.value_size;
        status = propose(replica, &current, latest, superseded);
        version_release(&current);
    }
    const uint64_t corrupt = status == SLUICE_CORRUPT ? versions_damaged(replica->versions) : 0;
    if (status != SLUICE_UNPROCESSABLE &&
        (status != SLUICE_CORRUPT || !repair__lost(replica, corrupt != 0 ? corrupt : revision)))
        return status;
    LOG_WARN("shard", "group=%u cannot restate %.*s after an import: its value %s; write it again", replica->group,
             (int)name.size, key->name, status == SLUICE_CORRUPT ? "is lost" : "is too large or has too many labels");
    return SLUICE_NOT_FOUND;
}

static bool is_due(const struct restate *self, const struct restate_key *key, uint64_t now)
{
    const bool awaited = self->wanted != 0 && (self->inherited > 0 || key->since <= self->wanted);
    return (awaited && self->urgent) ||
           now >= key->noted_ns + (awaited || key->backfilled ? PATIENCE_NS : ABANDONED_NS);
}

static enum sluice_status restate_due(struct restate *self, struct replica *replica, uint64_t now)
{
    const uint64_t until_ns = host__now(replica->host) + HOST__PAGE_NS;
    size_t count = 0, bytes = 0;
    for (struct restate_key *key = self->keys, *next = NULL; key != NULL; key = next) {
        const bool due = is_due(self, key, now);
        next = key->hh.next;
        if (!due && self->corrected == 0)
            break;
        if (!due && (key->check_ns == 0 || now < key->check_ns))
            continue;
        if (count++ == STEP_KEYS || bytes >= STEP_BYTES || !replica__takes_writes(replica))
            break;
        const bool in_flight = now < key->retry_ns;
        const enum sluice_status status = in_flight ? SLUICE_OK : restate_key(self, replica, key, due);
        bytes += key->proposed_bytes;
        if (status == SLUICE_NOT_FOUND)
            forget(self, key);
        else if (status != SLUICE_OK)
            return status;
        else if (!in_flight && (due || key->check_ns != 0))
            key->retry_ns = now + PATIENCE_NS;
        if (host__now(replica->host) >= until_ns)
            break;
    }
    return count > 0 ? SLUICE_AGAIN : SLUICE_OK;
}

void restate__turn(struct restate *self, struct replica *replica, uint64_t now)
{
    if (!follow_ballot(self, replica) || !restate__has_work(self))
        return;
    if (now >= self->due_ns) {
        enum sluice_status status = SLUICE_AGAIN;
        if (versions_step_begin(replica->versions, self->fetch)) {
            status = self->scanning ? scan_keys(self, replica, now) : restate_due(self, replica, now);
            (void)versions_step_end(replica->versions, &self->fetch);
        }
        if (status != SLUICE_OK && status != SLUICE_AGAIN)
            LOG_WARN("shard", "group=%u retention waits for the current values of an import: %s", replica->group,
                     sluice_status_text(status));
        AUDIT(counts_match(self));
        self->due_ns = now + (status == SLUICE_AGAIN ? STEP_NS : IDLE_NS);
    }
    host__due(replica->host, self->due_ns);
}
