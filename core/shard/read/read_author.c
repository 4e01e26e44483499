#include "core/shard/read/read_author.h"

#include "core/base/panic.h"
#include "core/shard/common/common__.h"
#include "core/shard/replication/repair.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "core/versions/step.h"
#include "core/versions/walk/outline.h"
#include "protocol/lambda/author.h"

enum sluice_status logged__read(struct versions *versions, uint64_t revision, uint32_t operation, struct logged *out,
                                uint64_t *damaged)
{
    struct entry entry;
    const char *why;
    size_t offset = 0;
    ASSERT(out->entry.body == NULL);
    enum sluice_status status = versions_outline(versions, revision, &entry);
    if (status == SLUICE_CORRUPT)
        *damaged = revision;
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
    out->entry = entry;
    if (entry.kind != ENTRY_COMMAND || entry.body == NULL ||
        wire_command_read(entry.body->data, entry.body->size, &out->command, &why) != SLUICE_OK)
        return SLUICE_GONE;
    for (uint32_t number = 0; wire_operation_next(out->command, &offset, &out->view); number++)
        if (number == operation)
            return SLUICE_OK;
    return SLUICE_GONE;
}

static enum sluice_status find_by_key(struct replica *self, const struct query *query, struct logged *logged,
                                      struct version *version, uint64_t *damaged)
{
    const struct slice key = query->key;
    enum sluice_status status = query->author.by_version
                                    ? versions_by_version(self->versions, key, query->author.version, false, version)
                                    : versions_latest(self->versions, key, false, version);
    if (status == SLUICE_OK && !query->author.by_version)
        status = versions_to_current(self->versions, key, false, version);
    if (status != SLUICE_OK)
        return status;
    status = logged__read(self->versions, version->revision, version->operation, logged, damaged);
    if (status != SLUICE_OK)
        version_release(version);
    return status;
}

/* The log may still hold an entry whose version retention or a purge has removed, so the index decides. */
static enum sluice_status find_by_revision(struct replica *self, const struct query *query, struct logged *logged,
                                           struct version *version, uint64_t *damaged)
{
    if (query->author.epoch != self->epoch)
        return SLUICE_EPOCH_LOST;
    enum sluice_status status =
        logged__read(self->versions, query->author.revision, query->author.operation, logged, damaged);
    if (status != SLUICE_OK)
        return status;
    if (logged->command->kind != WIRE_COMMAND_WRITE)
        return SLUICE_GONE;
    status = machine_made(self->versions, &logged->entry, logged->command, &logged->view, query->author.operation,
                          false, version);
    return status == SLUICE_NOT_FOUND ? SLUICE_GONE : status;
}

static enum sluice_status mark_copy(struct replica *self, const struct version *version, struct wire_author *author)
{
    bool is_copy = false;
    uint64_t original = 0;
    const enum sluice_status status = versions_copied(self->versions, version, &is_copy, &original);
    if (is_copy) {
        author->flags |= WIRE_AUTHOR_COPY;
        author->sequence = original;
    } else if (version_is_withdrawal(version) || version_ends_withdrawal(version)) {
        author->flags |= WIRE_AUTHOR_WITHDRAWAL;
    }
    return status == SLUICE_OK && versions_deferred(self->versions) ? SLUICE_AGAIN : status;
}

/* `author_flags` are those that the log entry does not show. */
static enum sluice_status append(struct replica *self, const struct logged *logged, const struct version *version,
                                 struct query_author wanted, uint32_t author_flags, uint32_t flags, struct bytes *out)
{
    const struct run_place place = {self->group, version->operation, version->time, version->object_time};
    const struct wire_run *run = wire_run_of(logged->command);
    const uint8_t *evidence = run != NULL && wanted.with_evidence ? wire_run_evidence(run) : NULL;
    struct wire_author author = author_of(logged->command, logged->view.operation, &place);
    author.results = run != NULL && wanted.with_copies ? (run->flags & WIRE_RUN_RESULTS) >> WIRE_RUN_RESULTS_SHIFT : 0;
    author.flags |= author_flags | (evidence != NULL ? WIRE_AUTHOR_EVIDENCE : 0);
    enum sluice_status status = run == NULL && wanted.with_copies ? mark_copy(self, version, &author) : SLUICE_OK;
    if (status == SLUICE_OK)
        status = bytes_append(out, &author, sizeof(author));
    if (status == SLUICE_OK && evidence != NULL)
        status = bytes_append(out, evidence, evidence_size(evidence));
    return status != SLUICE_OK ? status : serve__append(out, self, version, flags, false);
}

struct page {
    struct replica *replica;
    struct corrections *corrections;
    uint32_t flags, count;
    struct bytes *out;
    uint64_t *damaged;
    enum sluice_status status;
};

static bool add_to_page(void *arg, const struct version *version)
{
    struct page *self = arg;
    struct logged logged = {0};
    struct version reading;
    if (version_is_relabel(version))
        return true;
    version = version_as_reading(version, &reading);
    bool hidden = version_is_restated(version);
    self->status = hidden ? SLUICE_OK : corrections_hide(self->corrections, version, &hidden);
    if (self->status == SLUICE_OK)
        self->status =
            logged__read(self->replica->versions, version->revision, version->operation, &logged, self->damaged);
    if (self->status == SLUICE_CORRUPT && repair__lost(self->replica, version->revision)) {
        /* The version still counts, so it is listed as if a client had written it. */
        static const struct {
            struct wire_command command;
            struct wire_operation put;
        } plain = {{.version = 1, .kind = WIRE_COMMAND_WRITE, .operation_count = 1}, {.kind = WIRE_PUT}};
        logged.command = &plain.command;
        logged.view.operation = &plain.put;
        self->status = SLUICE_OK;
        *self->damaged = 0;
    }
    if (self->status == SLUICE_OK) {
        self->status =
            append(self->replica, &logged, version, (struct query_author){.with_evidence = true, .with_copies = true},
                   hidden ? WIRE_AUTHOR_HIDDEN : 0, self->flags, self->out);
        self->count++;
    } else if (self->status == SLUICE_GONE) {
        self->status = SLUICE_OK;
    }
    buf_unref(logged.entry.body);
    return self->status == SLUICE_OK && self->count < AUTHORS_PAGE;
}

static enum sluice_status reply_page(struct page *self, const struct query *query)
{
    struct versions *versions = self->replica->versions;
    const struct versions_timeline span = {.from = query->authors.from,
                                           .to = query->authors.to,
                                           .behind = query->authors.behind,
                                           .delayed = true,
                                           .retained = true};
    enum sluice_status status = corrections_create(versions, query->key, UINT64_MAX, &self->corrections);
    corrections_ignore_relabels(self->corrections);
    if (status == SLUICE_OK)
        status = versions_object_history(versions, query->key, &span, add_to_page, self);
    corrections_destroy(self->corrections);
    if (versions_deferred(versions))
        return SLUICE_AGAIN;
    return status != SLUICE_OK ? status : self->status;
}

enum sluice_status read_author__reply(struct replica *self, const struct query *query, uint32_t flags,
                                      struct bytes *out, uint64_t *damaged)
{
    struct logged logged = {0};
    struct version version;
    *damaged = 0;
    if (query->kind == QUERY_VERDICT) /* its write waits until the node is upgraded */
        return SLUICE_UNAVAILABLE;
    if (query->kind == QUERY_AUTHORS)
        return reply_page(&(struct page){.replica = self, .flags = flags, .out = out, .damaged = damaged}, query);
    enum sluice_status status =
        (query->key.size > 0 ? find_by_key : find_by_revision)(self, query, &logged, &version, damaged);
    if (status == SLUICE_OK) {
        status = append(self, &logged, &version, query->author, 0, flags, out);
        version_release(&version);
    }
    buf_unref(logged.entry.body);
    return status;
}
