#include "core/shard/machine/machine_runs.h"

#include <stdlib.h>

#include "core/shard/machine/machine__.h"
#include "core/shard/machine/machine_cursors.h"
#include "core/versions/readings/backdated.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/refusals.h"
#include "protocol/lambda/waiting.h"

#define FEED_FACT    'g'
#define OUTBOX_FACT  'o'
#define CHUNK_BYTES  (60u << 10) /* of an outbox in one fact */
#define RELEASES_MAX 256u        /* outboxes that one entry drops */

/* The frozen value of a feed's fact, whose name is FEED_FACT and the ID. */
struct feed_fact {
    uint64_t generation;
    uint64_t covered; /* as in wire_fenced */
    uint32_t targets[];
};
_Static_assert(sizeof(struct feed_fact) + RUN_TARGETS_MAX * sizeof(uint32_t) <= 65536, "fits in a fact");

/* The frozen name, after OUTBOX_FACT, of a fact whose value is a chunk of an outbox. */
struct chunk_name {
    uint64_t revision, feed, event;
    uint64_t time; /* from which it ages; 0: it never expires */
    uint32_t size; /* of the whole outbox */
    uint32_t offset;
};
_Static_assert(sizeof(struct chunk_name) == 40, "frozen layout");

struct runs_outbox {
    struct chunk_name name; /* with offset 0 */
    struct buf *owner;
    const uint8_t *data;
    uint32_t loaded;          /* bytes, while facts are read */
    struct runs_outbox *next; /* of the feed, in log order */
    UT_hash_handle hh;
};

struct runs_feed {
    uint64_t id;
    struct feed_fact *fact; /* NULL: the feed has never been fenced here */
    uint32_t target_count;
    struct runs_outbox *first, *last;
    uint64_t outbox_count, outbox_bytes;
    UT_hash_handle hh;
};

struct change {
    uint8_t name[1 + sizeof(struct chunk_name)];
    uint8_t name_size;
    bool fresh;
    struct slice value;
};

static struct runs_feed *feed_find(const struct runs *self, uint64_t id)
{
    struct runs_feed *feed = NULL;
    HASH_FIND(hh, self->feeds, &id, sizeof(id), feed);
    return feed;
}

static struct runs_feed *feed_get(struct runs *self, uint64_t id)
{
    struct runs_feed *feed = feed_find(self, id);
    if (feed != NULL)
        return feed;
    feed = calloc(1, sizeof(*feed));
    if (feed == NULL)
        return NULL;
    feed->id = id;
    HASH_ADD(hh, self->feeds, id, sizeof(id), feed);
    return feed;
}

static struct runs_outbox *outbox_find(const struct runs *self, uint64_t revision)
{
    struct runs_outbox *outbox = NULL;
    HASH_FIND(hh, self->outboxes, &revision, sizeof(revision), outbox);
    return outbox;
}

/* ---- Facts ---- */

enum sluice_status runs__facts_add(struct runs_facts *facts, uint8_t kind, struct slice name, struct slice value,
                                   bool fresh)
{
    struct change change = {.name = {kind}, .name_size = (uint8_t)(1 + name.size), .fresh = fresh, .value = value};
    memcpy(change.name + 1, name.data, name.size);
    return bytes_append(&facts->changes, &change, sizeof(change));
}

static enum sluice_status change_add(struct runs_facts *facts, uint8_t kind, struct slice name, struct slice value)
{
    return runs__facts_add(facts, kind, name, value, false);
}

static enum sluice_status change_chunks(struct runs_facts *facts, const struct runs_outbox *outbox, bool keeps)
{
    enum sluice_status status = SLUICE_OK;
    for (struct chunk_name name = outbox->name; name.offset < name.size && status == SLUICE_OK;
         name.offset += CHUNK_BYTES) {
        uint32_t left = name.size - name.offset;
        const struct slice chunk = {outbox->data + name.offset, left < CHUNK_BYTES ? left : CHUNK_BYTES};
        status = change_add(facts, OUTBOX_FACT, (struct slice){&name, sizeof(name)}, keeps ? chunk : (struct slice){0});
    }
    return status;
}

enum sluice_status runs__facts_merge(struct runs_facts *self, const struct versions_fact **items, uint32_t *count)
{
    const struct change *changes = (const void *)self->changes.data;
    size_t more = self->changes.size / sizeof(*changes);
    self->merged = calloc(*count + more, sizeof(*self->merged));
    if (self->merged == NULL)
        return SLUICE_MEMORY;
    memcpy(self->merged, *items, *count * sizeof(**items));
    for (size_t i = 0; i < more; i++)
        self->merged[(*count)++] = (struct versions_fact){
            .name = {changes[i].name, changes[i].name_size}, .value = changes[i].value, .fresh = changes[i].fresh};
    *items = self->merged;
    return SLUICE_OK;
}

void runs__facts_free(struct runs_facts *self)
{
    bytes_free(&self->changes);
    free(self->merged);
}

/* ---- Admitting a command ---- */

static enum sluice_status refuse(struct machine_outcome *outcome, enum sluice_status status, const char *detail)
{
    outcome->status = status;
    outcome->detail = detail;
    return SLUICE_OK;
}

static enum sluice_status admit_checks(struct machine *self, const struct wire_run *run,
                                       struct machine_outcome *outcome)
{
    const struct wire_check *check = wire_run_checks(run);
    for (uint32_t i = 0; i < run->check_count; i++, check = wire_check_next(check)) {
        const struct slice key = {wire_check_key(check), check->key_size};
        struct version latest = {0};
        enum sluice_status status = versions_latest(self->versions, key, false, &latest);
        if (status == SLUICE_OK)
            status = versions_to_current(self->versions, key, false, &latest);
        if (status != SLUICE_OK && status != SLUICE_NOT_FOUND && status != SLUICE_GONE)
            return status;
        uint64_t version = status == SLUICE_OK ? latest.version : 0;
        if (status == SLUICE_OK)
            version_release(&latest);
        if (version != check->version)
            return refuse(outcome, SLUICE_CONFLICT, "another run has changed state that this run has read");
    }
    return SLUICE_OK;
}

static enum sluice_status admit_guard(struct machine *self, const struct wire_command *command,
                                      struct machine_outcome *outcome)
{
    const struct wire_operation_view view = wire_operation_first(command);
    struct version latest;
    const enum sluice_status status =
        versions_latest(self->versions, (struct slice){view.key, view.operation->key_size}, false, &latest);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
    const bool changed =
        (wire_run_of(command)->flags & WIRE_RUN_SUCCEEDS) == 0
            ? latest.revision >= command->request_digest
            : version_is_backdated(&latest) ||
                  latest.revision != ledger__applied_at(&self->ledgers, command->client, command->request_digest);
    version_release(&latest);
    return changed ? refuse(outcome, SLUICE_CONFLICT, "the key has changed since the backfill read it") : SLUICE_OK;
}

static bool is_oldest(const struct wire_command *command, const struct wire_run *run)
{
    if ((run->flags & WIRE_RUN_LEDGER) != 0)
        return (run->flags & WIRE_RUN_OLDEST) != 0;
    return run_event_revision(run_sequence_event(command->sequence)) <= run->settled + 1;
}

static bool outbox_fits(const struct runs *self, const struct wire_command *command, const struct wire_run *run)
{
    if (run->outbox_size == 0 || is_oldest(command, run))
        return true;
    const struct runs_feed *feed = feed_find(self, run->feed);
    const uint64_t count = feed == NULL ? 0 : feed->outbox_count, bytes = feed == NULL ? 0 : feed->outbox_bytes;
    if (bytes + run->outbox_size <= RUNS_SHARE_BYTES && self->share_bytes + run->outbox_size <= RUNS_RESERVE_BYTES)
        return true;
    return HASH_COUNT(self->outboxes) + count < RUNS_OUTBOXES_MAX &&
           self->outbox_bytes + bytes + run->outbox_size <= RUNS_OUTBOX_BYTES_MAX;
}

static bool fits(const struct machine *self, const struct wire_command *command, const struct wire_run *run)
{
    return outbox_fits(&self->runs, command, run) &&
           ((run->flags & WIRE_RUN_LEDGER) == 0 || ledger__fits(&self->ledgers, command));
}

bool machine_outbox_waits(const struct machine *self, const struct wire_command *command)
{
    const struct wire_run *run = wire_run_of(command);
    return run != NULL && !fits(self, command, run) && !machine_answered(self, command);
}

/* A plain effect belongs to a run that has committed, or that is deterministic: anybody may send it. */
static bool is_plain_effect(const struct wire_command *command, const struct wire_run *run)
{
    return command->kind == WIRE_COMMAND_WRITE && (run->flags & WIRE_RUN_COMMITS) == 0;
}

bool runs__fenced_off(const struct machine *self, const struct wire_command *command, struct machine_outcome *outcome)
{
    const struct wire_run *run = wire_run_of(command);
    const struct runs_feed *feed = is_plain_effect(command, run) ? NULL : feed_find(&self->runs, run->feed);
    const bool fenced = feed != NULL && feed->fact != NULL && run->generation < feed->fact->generation;
    if (!fenced && !ledger__superseded(&self->ledgers, command))
        return false;
    (void)refuse(outcome, SLUICE_EPOCH_LOST, "a later leader runs this lambda's events");
    return true;
}

enum sluice_status runs__admit(struct machine *self, const struct wire_command *command,
                               struct machine_outcome *outcome)
{
    const struct wire_run *run = wire_run_of(command);
    if (!ledger__follows(&self->ledgers, wire_run_link(run)))
        return refuse(outcome, SLUICE_CONFLICT, "the write that this one follows has not been applied");
    if (!fits(self, command, run))
        return refuse(outcome, SLUICE_BUSY, "too many committed effects of lambdas have yet to be sent");
    if (run->check_count == 0 && wire_command_has_guard(command))
        return admit_guard(self, command, outcome);
    return admit_checks(self, run, outcome);
}

/* ---- Applying it ---- */

static uint64_t share_of(uint64_t bytes)
{
    return bytes < RUNS_SHARE_BYTES ? bytes : RUNS_SHARE_BYTES;
}

static void feed_holds(struct runs *self, struct runs_feed *feed, uint64_t count, uint64_t bytes)
{
    self->share_bytes = self->share_bytes - share_of(feed->outbox_bytes) + share_of(bytes);
    feed->outbox_count = count;
    feed->outbox_bytes = bytes;
}

/* Drops the feed's outbox after `before`, or its first. */
static enum sluice_status drop_next(struct runs *self, struct runs_feed *feed, struct runs_outbox *before,
                                    struct runs_facts *facts)
{
    struct runs_outbox **link = before != NULL ? &before->next : &feed->first, *outbox = *link;
    enum sluice_status status = change_chunks(facts, outbox, false);
    *link = outbox->next;
    if (feed->last == outbox)
        feed->last = before;
    feed_holds(self, feed, feed->outbox_count - 1, feed->outbox_bytes - outbox->name.size);
    self->outbox_bytes -= outbox->name.size;
    HASH_DEL(self->outboxes, outbox); // NOLINT(clang-analyzer-core.NullDereference): the table holds it
    buf_unref(outbox->owner);
    free(outbox);
    return status;
}

/* Not bsearch, so that replicas with different C libraries agree even if the list is not sorted. */
static bool is_listed(struct slice events, uint64_t event)
{
    for (size_t low = 0, high = events.size / sizeof(event); low < high;) {
        const size_t middle = low + (high - low) / 2;
        uint64_t found;
        memcpy(&found, (const uint8_t *)events.data + middle * sizeof(found), sizeof(found));
        if (found == event)
            return true;
        if (found < event)
            low = middle + 1;
        else
            high = middle;
    }
    return false;
}

/* The finished events that a fence lists; see protocol/lambda/checkpoint.h. */
static struct slice finished_of(const struct wire_command *command)
{
    if (command->kind != WIRE_COMMAND_FENCE)
        return (struct slice){0};
    const struct wire_operation_view view = wire_operation_first(command);
    return (struct slice){view.value, view.operation->value_size};
}

/* Also drops the outboxes of the `listed` events. */
static enum sluice_status drop_below(struct runs *self, struct runs_feed *feed, uint64_t event, struct slice listed,
                                     struct runs_facts *facts)
{
    enum sluice_status status = SLUICE_OK;
    struct runs_outbox *kept = NULL, *next;
    for (struct runs_outbox *outbox = feed->first; outbox != NULL && status == SLUICE_OK; outbox = next) {
        next = outbox->next;
        if (outbox->name.event < event || is_listed(listed, outbox->name.event))
            status = drop_next(self, feed, kept, facts);
        else
            kept = outbox;
    }
    return status;
}

static enum sluice_status release(struct runs *self, const struct wire_command *command, struct runs_facts *facts)
{
    const struct wire_run *run = wire_run_of(command);
    struct runs_feed *feed = self->outboxes == NULL ? NULL : feed_find(self, run->feed);
    enum sluice_status status = SLUICE_OK;
    if (feed != NULL && refusals_is_commit(run->feed, command->client, command->sequence)) {
        const uint64_t event = run_sequence_event(command->sequence);
        return drop_below(self, feed, is_oldest(command, run) ? event : 0, (struct slice){&event, sizeof(event)},
                          facts);
    }
    /* Runs commit in any order, so a finished outbox can lie behind an unfinished one. */
    if (feed != NULL && (run->flags & WIRE_RUN_LEDGER) != 0) {
        if ((run->flags & WIRE_RUN_COMMITS) == 0)
            return drop_below(self, feed, run_event(run->settled + 1, 0), finished_of(command), facts);
        if (is_oldest(command, run) && run->outbox_size > 0)
            return drop_below(self, feed, run_sequence_event(command->sequence), (struct slice){0}, facts);
    }
    for (uint32_t i = 0; feed != NULL && i < RELEASES_MAX && status == SLUICE_OK && feed->first != NULL &&
                         run_event_revision(feed->first->name.event) <= run->settled;
         i++)
        status = drop_next(self, feed, NULL, facts);
    return status;
}

enum sluice_status runs__expire(struct runs *self, uint64_t now, struct runs_facts *facts)
{
    const struct runs_outbox *oldest = self->outboxes;
    if (oldest == NULL || oldest->name.time == 0 || oldest->name.time + RUNS_OUTBOX_KEPT_NS >= now)
        return SLUICE_OK;
    return drop_next(self, feed_find(self, oldest->name.feed), NULL, facts);
}

enum sluice_status runs__forget(struct runs *self, uint64_t id, struct runs_facts *facts)
{
    struct runs_feed *feed = feed_find(self, id);
    enum sluice_status status = feed == NULL ? SLUICE_OK : drop_below(self, feed, UINT64_MAX, (struct slice){0}, facts);
    if (feed == NULL || status != SLUICE_OK)
        return status;
    if (feed->fact != NULL)
        status = change_add(facts, FEED_FACT, (struct slice){&id, sizeof(id)}, (struct slice){0});
    HASH_DEL(self->feeds, feed);
    free(feed->fact);
    free(feed);
    return status;
}

const struct runs_feed *runs__next_feed(const struct runs *self, const struct runs_feed *feed, uint64_t *id)
{
    feed = feed == NULL ? self->feeds : feed->hh.next;
    *id = feed == NULL ? 0 : feed->id;
    return feed;
}

static enum sluice_status feed_append(struct runs *self, struct runs_outbox *outbox)
{
    struct runs_feed *feed = feed_get(self, outbox->name.feed);
    if (feed == NULL)
        return SLUICE_MEMORY;
    *(feed->first != NULL ? &feed->last->next : &feed->first) = outbox;
    feed->last = outbox;
    feed_holds(self, feed, feed->outbox_count + 1, feed->outbox_bytes + outbox->name.size);
    return SLUICE_OK;
}

/* Takes over the reference to `owner`. */
static struct runs_outbox *outbox_add(struct runs *self, const struct chunk_name *name, struct buf *owner,
                                      const uint8_t *data)
{
    struct runs_outbox *outbox = calloc(1, sizeof(*outbox));
    if (outbox == NULL) {
        buf_unref(owner);
        return NULL;
    }
    *outbox = (struct runs_outbox){.name = *name, .owner = owner, .data = data};
    outbox->name.offset = 0;
    HASH_ADD(hh, self->outboxes, name.revision, sizeof(name->revision), outbox);
    self->outbox_bytes += name->size;
    return outbox;
}

static enum sluice_status keep_outbox(struct runs *self, const struct entry *entry, const struct wire_command *command,
                                      struct runs_facts *facts)
{
    const struct wire_run *run = wire_run_of(command);
    const struct chunk_name name = {.revision = entry->index,
                                    .feed = run->feed,
                                    .event = run_sequence_event(command->sequence),
                                    .time = wire_command_in_ledger(command) ? 0 : entry->time,
                                    .size = run->outbox_size};
    struct runs_outbox *outbox = outbox_add(self, &name, buf_ref(entry->body), wire_run_outbox(run));
    enum sluice_status status = outbox == NULL ? SLUICE_MEMORY : feed_append(self, outbox);
    return status != SLUICE_OK ? status : change_chunks(facts, outbox, true);
}

static bool has_target(const struct runs_feed *feed, uint64_t shard)
{
    for (uint32_t i = 0; i < feed->target_count; i++)
        if (feed->fact->targets[i] == shard)
            return true;
    return false;
}

static enum sluice_status fence(struct runs *self, const struct wire_command *command, struct runs_facts *facts)
{
    const struct wire_run *run = wire_run_of(command);
    const struct wire_operation_view view = wire_operation_first(command);
    struct runs_feed *feed = feed_get(self, run->feed);
    if (feed == NULL)
        return SLUICE_MEMORY;
    uint64_t target = view.operation->if_version;
    bool adds =
        target != 0 && target <= UINT32_MAX && feed->target_count < RUN_TARGETS_MAX && !has_target(feed, target);
    if (!adds && feed->fact != NULL && feed->fact->generation == run->generation)
        return SLUICE_OK;
    size_t size = sizeof(*feed->fact) + (feed->target_count + adds) * sizeof(uint32_t);
    uint64_t covered = feed->fact == NULL ? 0 : feed->fact->covered;
    struct feed_fact *fact = realloc(feed->fact, size);
    if (fact == NULL)
        return SLUICE_MEMORY;
    fact->covered = covered;
    feed->fact = fact;
    fact->generation = run->generation;
    if (adds)
        fact->targets[feed->target_count++] = (uint32_t)target;
    return change_add(facts, FEED_FACT, (struct slice){&feed->id, sizeof(feed->id)}, (struct slice){fact, size});
}

/* No new commit can precede a batch, unless a forced recovery has lost the batch's events and reuses their numbers. */
static bool cover_is_obsolete(const struct runs *self, const struct wire_command *command)
{
    const struct wire_run *run = wire_run_of(command);
    if ((run->flags & WIRE_RUN_COMMITS) == 0 || run_stamp_recovery(run_stamp_untagged(wire_run_map_stamp(run))) == 0)
        return false;
    const struct runs_feed *feed = feed_find(self, run->feed);
    return feed != NULL && feed->fact != NULL && run_sequence_event(command->sequence) < feed->fact->covered;
}

static enum sluice_status cover(struct runs *self, const struct wire_command *command, struct runs_facts *facts)
{
    struct runs_feed *feed = feed_get(self, wire_run_of(command)->feed);
    if (feed != NULL && feed->fact == NULL)
        feed->fact = calloc(1, sizeof(*feed->fact));
    if (feed == NULL || feed->fact == NULL)
        return SLUICE_MEMORY;
    if (cover_is_obsolete(self, command))
        feed->fact->covered = 0;
    if ((wire_run_of(command)->flags & WIRE_RUN_COVERS) != 0 &&
        run_sequence_event(command->sequence) > feed->fact->covered)
        feed->fact->covered = run_sequence_event(command->sequence);
    return change_add(facts, FEED_FACT, (struct slice){&feed->id, sizeof(feed->id)},
                      (struct slice){feed->fact, sizeof(*feed->fact) + feed->target_count * sizeof(uint32_t)});
}

void runs__take_refusal(const struct wire_command *command, struct machine_outcome *outcome)
{
    if ((wire_run_of(command)->flags & WIRE_RUN_REFUSES) == 0)
        return;
    const uint64_t status = wire_operation_first(command).operation->if_version;
    const bool is_known = status <= UINT8_MAX && run_write_refused((enum sluice_status)status);
    (void)refuse(outcome, is_known ? (enum sluice_status)status : SLUICE_INVALID, "the write was refused");
}

enum sluice_status runs__apply(struct machine *self, const struct entry *entry, const struct wire_command *command,
                               struct runs_facts *facts)
{
    const struct wire_run *run = wire_run_of(command);
    enum sluice_status status = release(&self->runs, command, facts);
    if (status == SLUICE_OK && command->kind == WIRE_COMMAND_FENCE)
        return fence(&self->runs, command, facts);
    if (status == SLUICE_OK && ((run->flags & WIRE_RUN_COVERS) != 0 || cover_is_obsolete(&self->runs, command)))
        status = cover(&self->runs, command, facts);
    if (status == SLUICE_OK && run->outbox_size > 0)
        return keep_outbox(&self->runs, entry, command, facts);
    return status;
}

/* ---- Loading ---- */

static enum sluice_status load_feed(struct runs *self, const uint8_t *name, struct slice value)
{
    uint64_t id;
    memcpy(&id, name, sizeof(id));
    if (value.size < sizeof(struct feed_fact) || value.size % sizeof(uint32_t) != 0)
        return SLUICE_CORRUPT;
    struct runs_feed *feed = feed_get(self, id);
    if (feed == NULL)
        return SLUICE_MEMORY;
    feed->fact = malloc(value.size);
    if (feed->fact == NULL)
        return SLUICE_MEMORY;
    memcpy(feed->fact, value.data, value.size);
    feed->target_count = (uint32_t)((value.size - sizeof(struct feed_fact)) / sizeof(uint32_t));
    return SLUICE_OK;
}

static enum sluice_status load_chunk(struct runs *self, const uint8_t *bytes, struct slice value)
{
    struct chunk_name name;
    memcpy(&name, bytes, sizeof(name));
    if (name.size > WIRE_BODY_BYTES_MAX || (uint64_t)name.offset + value.size > name.size)
        return SLUICE_CORRUPT;
    struct runs_outbox *outbox = outbox_find(self, name.revision);
    if (outbox == NULL) {
        struct buf *owner = buf_create(name.size);
        outbox = owner == NULL ? NULL : outbox_add(self, &name, owner, owner->data);
    }
    if (outbox == NULL)
        return SLUICE_MEMORY;
    if (outbox->name.size != name.size)
        return SLUICE_CORRUPT;
    memcpy(outbox->owner->data + name.offset, value.data, value.size);
    outbox->loaded += (uint32_t)value.size;
    return SLUICE_OK;
}

bool runs__load(struct runs *self, struct slice name, struct slice value, enum sluice_status *status)
{
    const uint8_t *bytes = name.data;
    if (bytes[0] == FEED_FACT && name.size == 1 + sizeof(uint64_t))
        *status = load_feed(self, bytes + 1, value);
    else if (bytes[0] == OUTBOX_FACT && name.size == 1 + sizeof(struct chunk_name))
        *status = load_chunk(self, bytes + 1, value);
    else
        return false;
    return true;
}

static int log_order(const struct runs_outbox *a, const struct runs_outbox *b)
{
    return a->name.revision < b->name.revision ? -1 : a->name.revision > b->name.revision;
}

enum sluice_status runs__loaded(struct runs *self)
{
    enum sluice_status status = SLUICE_OK;
    HASH_SORT(self->outboxes, log_order);
    for (struct runs_outbox *outbox = self->outboxes; outbox != NULL && status == SLUICE_OK; outbox = outbox->hh.next)
        status = outbox->loaded == outbox->name.size ? feed_append(self, outbox) : SLUICE_CORRUPT;
    return status;
}

void runs__deinit(struct runs *self)
{
    struct runs_outbox *outbox = self->outboxes;
    struct runs_feed *feed = self->feeds;
    HASH_CLEAR(hh, self->outboxes);
    HASH_CLEAR(hh, self->feeds);
    while (outbox != NULL) {
        struct runs_outbox *next = outbox->hh.next;
        buf_unref(outbox->owner);
        free(outbox);
        outbox = next;
    }
    while (feed != NULL) {
        struct runs_feed *next = feed->hh.next;
        free(feed->fact);
        free(feed);
        feed = next;
    }
}

/* ---- Answers ---- */

static bool answer_commits(const struct answer_fact *fact)
{
    return (fact->digest & ((1U << ANSWER_RUN_SHIFT) - 1)) == ANSWER_COMMITS;
}

static enum sluice_status list_answers(const struct answer *answer, const struct wire_run *run, struct bytes *out)
{
    enum sluice_status status = SLUICE_OK;
    for (; answer != NULL && status == SLUICE_OK; answer = answer->next_of_client) {
        const struct wire_commit commit = {
            .event = run_sequence_event(answer->id[1]),
            .outbox = refusals_is_commit(run->feed, answer->id[0], answer->id[1]) ? REFUSALS_REPLACED : 0};
        if (answer_commits(&answer->fact) && run_event_revision(commit.event) > run->settled)
            status = bytes_append(out, &commit, sizeof(commit));
    }
    return status;
}

static enum sluice_status list_commits(const struct machine *self, uint64_t client, const struct wire_run *run,
                                       struct bytes *out)
{
    const struct session *session = NULL;
    HASH_FIND(hh, self->sessions, &client, sizeof(client), session);
    enum sluice_status status = list_answers(session == NULL ? NULL : session->first, run, out);
    return status != SLUICE_OK ? status : list_answers(ledger__records(&self->ledgers, client), run, out);
}

enum sluice_status machine_fenced(const struct machine *self, const struct wire_command *command, struct bytes *out)
{
    const struct wire_run *run = wire_run_of(command);
    const struct runs_feed *feed = feed_find(&self->runs, run->feed);
    const struct wire_operation_view view = wire_operation_first(command);
    struct wire_fenced head = {.cursor = machine_cursor(self, view.key, view.operation->key_size),
                               .covered = feed->fact->covered,
                               .target_count = feed->target_count};
    enum sluice_status status = bytes_append(out, &head, sizeof(head));
    if (status == SLUICE_OK)
        status = list_commits(self, run->feed, run, out);
    if (status == SLUICE_OK)
        status = list_commits(self, run_own_client(run->feed), run, out);
    /* An outbox outlives the answer to its commit, so an event may be listed twice. */
    for (const struct runs_outbox *outbox = feed->first; outbox != NULL && status == SLUICE_OK; outbox = outbox->next) {
        const struct wire_commit commit = {.event = outbox->name.event, .outbox = outbox->name.revision};
        status = bytes_append(out, &commit, sizeof(commit));
    }
    if (status != SLUICE_OK)
        return status;
    head.commit_count = (uint32_t)((out->size - sizeof(head)) / sizeof(struct wire_commit));
    memcpy(out->data, &head, sizeof(head));
    status = bytes_append(out, feed->fact->targets, feed->target_count * sizeof(uint32_t));
    const struct slice checkpoint = machine_checkpoint(self, run->feed);
    return status != SLUICE_OK || checkpoint.size == 0 ? status : bytes_append(out, checkpoint.data, checkpoint.size);
}

struct slice machine_outbox(const struct machine *self, uint64_t revision, uint64_t event)
{
    const struct runs_outbox *outbox = outbox_find(&self->runs, revision), *later = outbox;
    while (event != 0 && outbox != NULL && (outbox->name.event != event || outbox->name.feed != later->name.feed))
        outbox = outbox->hh.prev;
    return outbox == NULL ? (struct slice){0} : (struct slice){outbox->data, outbox->name.size};
}

void machine_each_mark(const struct machine *self, machine_mark_visitor visit, void *arg)
{
    for (const struct answer *record = self->ledgers.records.oldest; record != NULL; record = record->newer)
        visit(arg, &(struct machine_mark){.client = record->id[0],
                                          .sequence = record->id[1],
                                          .flags = answer_commits(&record->fact) ? WAITING_COMMITS : 0});
    for (const struct runs_feed *feed = self->runs.feeds; feed != NULL; feed = feed->hh.next) {
        const uint64_t client = run_own_client(feed->id);
        if (feed->fact != NULL && feed->fact->covered != 0)
            visit(arg, &(struct machine_mark){.client = client,
                                              .sequence = run_sequence(feed->fact->covered, 0),
                                              .flags = WAITING_COMMITS | WAITING_COVERS});
        for (const struct runs_outbox *outbox = feed->first; outbox != NULL; outbox = outbox->next)
            visit(arg, &(struct machine_mark){client,
                                              run_sequence(outbox->name.event, 0),
                                              WAITING_COMMITS,
                                              outbox->name.revision,
                                              {outbox->data, outbox->name.size}});
    }
}
