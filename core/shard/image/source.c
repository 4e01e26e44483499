/* The messages of one stage of one shard, at its leader.
 *
 * 1. Wait until the stage's time is closed, and find its range of revisions.
 * 2. If the range follows a time, and entries before it have gone, send the deduplication records of those.
 * 3. Send the retained entries of the range. That ends a pass or a tail.
 * 4. A seal then lists the survivors, captures the replicated state, and sends the entries up to it and the state.
 *
 * The caller holds compaction and sweeps back during a seal, so no entry goes that the list or the state relies on. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <zstd.h>

#include "core/shard/common/common__.h"
#include "core/shard/image/image__.h"
#include "core/shard/replication/replication__.h"
#include "core/versions/replication/export.h"
#include "core/versions/replication/survivors.h"
#include "core/versions/rules/scopes.h"
#include "core/versions/step.h"

constexpr uint32_t PAGE_KEYS = 1024;
constexpr uint64_t SMALL_VALUE_BYTES = 4096;
constexpr int COMPRESSION_LEVEL = -1; /* on readings, level 1 is slower and no smaller */

enum step { STEP_START, STEP_RECORDS, STEP_ENTRIES, STEP_SURVIVORS, STEP_CAPTURED, STEP_DONE };

struct image__source {
    struct replica *replica;
    struct image_request request;
    uint64_t fresh_ns;
    uint64_t id; /* of the list and the facts */
    enum step step;
    uint64_t after;           /* the revision at which the range began */
    uint64_t revision, end;   /* what is left of it */
    uint64_t record;          /* the next revision of STEP_RECORDS */
    struct export_job *job;   /* reads from `revision` on */
    struct export_job *ahead; /* reads on from the end of that */
    uint64_t stuck;           /* a job could not read on from this revision */
    struct versions_fetch *fetch;
    bool listed;
    struct survivors_key listed_key;
    struct snapshot__state state;
    size_t facts_sent;
};

struct image__source *image__source_create(struct replica *replica, const struct image_request *request,
                                           uint64_t fresh_ns)
{
    struct image__source *self = malloc(sizeof(*self));
    if (self != NULL)
        *self = (struct image__source){.replica = replica,
                                       .request = *request,
                                       .fresh_ns = MAX(fresh_ns, request->until_ns),
                                       .id = random_next(&replica->host->random) | 1};
    return self;
}

void image__source_destroy(struct image__source *self)
{
    if (self == NULL)
        return;
    export_release(self->job);
    export_release(self->ahead);
    versions_fetch_release(self->fetch);
    snapshot__state_drop(&self->state);
    free(self);
}

static struct peer_snapshot head_of(const struct image__source *self, enum peer_snapshot_type type)
{
    return (struct peer_snapshot){
        .type = type, .epoch = self->replica->epoch, .id = self->id, .upto = self->end, .end = self->end};
}

static enum sluice_status give(struct image__message *out, struct buf *bytes)
{
    out->bytes = bytes;
    return bytes != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

/* NULL: it stays plain. So does the head, because the reactor completes it. */
static struct buf *compress(const uint8_t *plain, size_t size)
{
    constexpr size_t head = sizeof(struct peer_snapshot);
    struct buf *packed = size > IMAGE_FRAME_BYTES_MAX ? NULL : buf_create((uint32_t)size);
    if (packed == NULL)
        return NULL;
    const size_t rest = ZSTD_compress(packed->data + head, size - head, plain + head, size - head, COMPRESSION_LEVEL);
    memcpy(packed->data, plain, head);
    struct buf *message = ZSTD_isError(rest) ? NULL : buf_dup(packed->data, (uint32_t)(head + rest));
    buf_unref(packed);
    return message;
}

/* For pages of the survivors and of the state, which each incremental image repeats. */
static enum sluice_status give_bytes(struct image__message *out, enum sluice_status status, struct bytes *bytes)
{
    if (status == SLUICE_OK) {
        struct buf *packed = compress(bytes->data, bytes->size);
        out->part.compressed = packed != NULL;
        status = give(out, packed != NULL ? packed : buf_dup(bytes->data, (uint32_t)bytes->size));
    }
    bytes_free(bytes);
    return status;
}

/* --- The range --- */

static enum sluice_status start(struct image__source *self)
{
    struct replica *replica = self->replica;
    const struct image_request *request = &self->request;
    if (!replica__closed(replica, self->fresh_ns))
        return SLUICE_AGAIN;
    uint64_t applied_ns = 0;
    const uint64_t applied = versions_applied(replica->versions, &applied_ns);
    uint64_t first = request->position + 1;
    uint64_t beyond = applied + 1;
    enum sluice_status status = SLUICE_OK;
    if (!versions_step_begin(replica->versions, self->fetch))
        return SLUICE_AGAIN;
    if (request->position == 0 && request->since_ns != 0)
        status = versions_revision_after(replica->versions, request->since_ns, &first);
    if (status == SLUICE_OK && request->stage != IMAGE_SEAL)
        status = versions_revision_after(replica->versions, request->until_ns, &beyond);
    if (!versions_step_end(replica->versions, &self->fetch))
        return SLUICE_AGAIN;
    if (status != SLUICE_OK)
        return status;
    if (request->position > applied)
        return SLUICE_INVALID;
    const uint64_t gaps = versions_gaps(replica->versions);
    if (request->stage == IMAGE_TAIL && (request->position < gaps || first > beyond))
        return SLUICE_GONE;
    self->after = first - 1;
    self->revision = first;
    self->end = MAX(beyond, first) - 1;
    self->record = 1;
    self->step = request->position == 0 && self->after > 0 && self->after <= gaps ? STEP_RECORDS : STEP_ENTRIES;
    if (request->stage == IMAGE_SEAL && applied_ns <= request->base_ns)
        self->step = STEP_DONE; /* the previous image has this state */
    return SLUICE_OK;
}

/* --- Entries --- */

static uint32_t count_versions(const struct export_run *run)
{
    uint32_t count = 0;
    const struct export_entry *items = (const void *)run->entries.data;
    const struct export_made *made = (const void *)run->made.data;
    for (size_t i = 0; i < run->count; made += items[i++].made_count) {
        const struct buf *body = items[i].entry.body;
        const struct wire_command *command = NULL;
        const char *why = NULL;
        struct wire_operation_view view;
        size_t offset = 0;
        if (items[i].made_count == 0 || wire_command_read(body->data, body->size, &command, &why) != SLUICE_OK)
            continue;
        for (uint32_t k = 0; k < items[i].made_count && wire_operation_next(command, &offset, &view); k++)
            count += made[k].version != 0 && !wire_key_internal(view.key, view.operation->key_size);
    }
    return count;
}

static enum sluice_status give_records(struct image__source *self, struct image__message *out)
{
    struct versions *versions = self->replica->versions;
    struct export_run run = {.first = self->record};
    uint64_t last = self->after;
    if (!versions_step_begin(versions, self->fetch))
        return SLUICE_AGAIN;
    enum sluice_status status = export_run_add_records(&run, versions, &last);
    if (!versions_step_end(versions, &self->fetch))
        status = SLUICE_AGAIN;
    run.next = last + 1;
    if (status == SLUICE_OK && run.records.size > 0)
        status = give(out, chunk__encode(&run, head_of(self, PEER_SNAPSHOT_ENTRIES)));
    export_run_deinit(&run);
    if (status == SLUICE_OK)
        self->record = last + 1;
    if (self->record > self->after)
        self->step = STEP_ENTRIES;
    return status;
}

/* Small values are mostly headers, which shrink to an eighth. Large values are often compressed already. */
static void compress_message(struct export_run *run)
{
    const size_t values = MAX(run->count, run->made.size / sizeof(struct export_made));
    struct buf *plain = run->message;
    struct buf *message = run->bytes < values * SMALL_VALUE_BYTES ? compress(plain->data, plain->size) : NULL;
    run->compressed = message != NULL;
    if (run->compressed) {
        run->message = message;
        buf_unref(plain);
    }
}

/* The thread that has allocated the entries frees them, while they are in its cache. A lost one must still be named. */
static void encode_run(struct export_run *run)
{
    struct export_entry *items = (void *)run->entries.data;
    run->message = chunk__encode(run, (struct peer_snapshot){0});
    if (run->message == NULL)
        return;
    run->versions = count_versions(run);
    for (size_t i = 0; i < run->count; i++)
        if (!items[i].entry.lost) {
            buf_unref(items[i].entry.body);
            items[i].entry.body = NULL;
        }
    compress_message(run);
}

static struct buf *take_message(const struct image__source *self, struct export_run *run)
{
    struct buf *message = run->message;
    struct peer_snapshot head;
    run->message = NULL;
    memcpy(&head, message->data, sizeof(head));
    head.epoch = self->replica->epoch;
    head.id = self->id;
    head.end = self->end;
    memcpy(message->data, &head, sizeof(head));
    return message;
}

static enum sluice_status give_run(struct image__source *self, struct export_run *run, struct image__message *out)
{
    out->response.versions = run->message != NULL ? run->versions : count_versions(run);
    const bool has_lost = image__note_lost(self->replica->versions, run, out);
    if (self->request.stage == IMAGE_TAIL &&
        (run->count != run->next - run->first || has_lost || run->first <= versions_gaps(self->replica->versions)))
        return SLUICE_GONE;
    self->revision = run->next;
    out->part.compressed = run->compressed;
    if (run->message != NULL)
        return give(out, take_message(self, run));
    return give(out, chunk__encode(run, head_of(self, PEER_SNAPSHOT_ENTRIES)));
}

static struct export_job *start_job(const struct image__source *self, uint64_t first)
{
    struct host *host = self->replica->host;
    if (first == 0 || first > self->end || first == self->stuck)
        return NULL;
    return export_start(&host->refill.exporter, self->replica->versions, first, self->end, host->options.snapshot_chunk,
                        encode_run);
}

static void read_ahead(struct image__source *self)
{
    if (self->job == NULL)
        self->job = start_job(self, self->revision);
    if (self->job != NULL && self->ahead == NULL)
        self->ahead = start_job(self, export_next(self->job));
}

static enum sluice_status give_entries(struct image__source *self, struct image__message *out)
{
    enum sluice_status status = SLUICE_AGAIN;
    read_ahead(self);
    if (self->job != NULL) {
        struct export_run *run = export_result(self->job);
        if (run == NULL)
            return SLUICE_AGAIN;
        status = run->next > run->first ? give_run(self, run, out) : SLUICE_OK;
        self->stuck = run->stuck ? run->next : 0;
        export_release(self->job);
        self->job = self->ahead;
        self->ahead = NULL;
    } else if (versions_fetch_done(self->fetch)) {
        struct export_run run = {.first = self->revision, .next = self->revision};
        status = chunk__gather_step(self->replica, self->end, self->stuck == run.first, &run, &self->fetch);
        if (status == SLUICE_OK)
            status = give_run(self, &run, out);
        export_run_deinit(&run);
    }
    if (status == SLUICE_OK)
        read_ahead(self);
    return status == SLUICE_BUSY ? SLUICE_AGAIN : status; /* an entry is being repaired */
}

static enum sluice_status give_range(struct image__source *self, struct image__message *out)
{
    const bool seals = self->request.stage == IMAGE_SEAL;
    const struct peer_snapshot nothing = head_of(self, PEER_SNAPSHOT_BEGIN);
    enum sluice_status status = SLUICE_OK;
    if (self->revision <= self->end)
        status = give_entries(self, out);
    else if (!seals)
        status = give(out, buf_dup(&nothing, sizeof(nothing)));
    if (status == SLUICE_OK && self->revision > self->end)
        self->step = seals ? STEP_SURVIVORS : STEP_DONE;
    return status;
}

/* --- The seal --- */

/* The previous image has seen every tombstone that has gone since, unless a restore has brought earlier ones. */
static bool needs_survivors(const struct image__source *self)
{
    struct replica *replica = self->replica;
    return survivors_needed(replica->versions) &&
           (versions_cutoffs(replica->versions, UINT64_MAX).purged_time > self->request.base_ns ||
            machine_restored(replica->machine)->last != 0);
}

static enum sluice_status give_survivors(struct image__source *self, struct image__message *out)
{
    struct replica *replica = self->replica;
    struct peer_snapshot head = head_of(self, PEER_SNAPSHOT_SURVIVORS);
    struct bytes message = {0};
    struct survivors_key last = {0};
    head.first = self->id;
    if (!versions_step_begin(replica->versions, self->fetch))
        return SLUICE_AGAIN;
    enum sluice_status status = bytes_append(&message, &head, sizeof(head));
    if (status == SLUICE_OK)
        status = survivors_list(replica->versions, &self->listed_key, machine_restored(replica->machine)->last,
                                MIN(replica->host->options.scan_keys_max, PAGE_KEYS), &message, &last);
    if (!versions_step_end(replica->versions, &self->fetch))
        status = SLUICE_AGAIN;
    if (status == SLUICE_OK) {
        self->listed = true;
        self->listed_key = last;
    }
    return give_bytes(out, status, &message);
}

static enum sluice_status list_and_capture(struct image__source *self, struct image__message *out)
{
    if (self->listed ? self->listed_key.size > 0 : needs_survivors(self))
        return give_survivors(self, out);
    const enum sluice_status status = snapshot__state_capture(self->replica, &self->state);
    self->end = self->state.end;
    self->step = STEP_CAPTURED;
    return status;
}

static enum sluice_status give_state(struct image__source *self, struct image__message *out)
{
    struct snapshot__state *state = &self->state;
    if (self->revision <= self->end)
        return dedup_unchanged(self->replica->versions, self->revision, state->dedup_second) ? give_entries(self, out)
                                                                                             : SLUICE_CONFLICT;
    if (state->job != NULL)
        return export_result(state->job) == NULL ? SLUICE_AGAIN : snapshot__state_complete(state);
    struct bytes message = {0};
    if (self->facts_sent < state->facts.size)
        return give_bytes(out,
                          snapshot__state_page(state, head_of(self, PEER_SNAPSHOT_FACTS),
                                               self->replica->host->options.snapshot_chunk, &self->facts_sent,
                                               &message),
                          &message);
    struct peer_snapshot head = head_of(self, PEER_SNAPSHOT_FINISH);
    head.first = self->listed ? self->id : 0;
    head.time = state->time;
    head.opened = state->opened;
    head.facts_size = state->facts.size;
    self->step = STEP_DONE;
    snapshot__state_drop(state);
    return give(out, buf_dup(&head, sizeof(head)));
}

enum sluice_status image__source_next(struct image__source *self, struct image__message *out)
{
    const struct image_request *request = &self->request;
    enum sluice_status status = SLUICE_OK;
    *out = (struct image__message){0};
    while (status == SLUICE_OK && out->bytes == NULL && self->step != STEP_DONE) {
        if (self->step == STEP_START)
            status = start(self);
        else if (self->step == STEP_RECORDS)
            status = give_records(self, out);
        else if (self->step == STEP_ENTRIES)
            status = give_range(self, out);
        else if (self->step == STEP_SURVIVORS)
            status = list_and_capture(self, out);
        else
            status = give_state(self, out);
    }
    const bool done = self->step == STEP_DONE;
    out->response.done = done;
    /* A reader that starts again must still get the records, and its loader the range's beginning. */
    out->response.position = done || self->revision > self->after + 1 ? self->revision - 1 : request->position;
    out->part = (struct image_part){.shard = self->replica->group,
                                    .stage = (uint16_t)request->stage,
                                    .is_volatile = self->replica->memory_only,
                                    .epoch = self->replica->epoch,
                                    .compressed = out->part.compressed,
                                    .since_ns = request->position == 0 ? request->since_ns : 0,
                                    .after = self->after,
                                    .until_ns = done && request->stage != IMAGE_SEAL ? request->until_ns : 0};
    return status;
}
