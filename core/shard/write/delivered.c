/* The leader scans the entries between its stable index and the index that a quorum has in memory, once each and in log
 * order. An entry is *certain* if it will succeed whatever the entries before it do. A key's next version is then its
 * applied one plus the certain writes in flight, provided that no uncertain write of the key is in flight. Whatever is
 * not answered here is answered as usual when it is applied, so every doubt only costs time. */
#include "core/shard/write/delivered.h"

#include <stdlib.h>
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_predict.h"
#include "core/shard/write/quota.h"
#include "protocol/lambda/run.h"
#include "protocol/large.h"

enum name_kind { NAME_KEY, NAME_CLIENT, NAME_REQUEST, NAME_IDEMPOTENCY, NAME_KINDS };

/* A key, a client, one of its requests or an idempotency key that scanned entries mention. It lives until the last of
 * them is applied. */
struct name {
    UT_hash_handle hh;
    enum name_kind kind;
    uint32_t uses;
    uint32_t certain;   /* key: its certain writes in flight */
    bool live;          /* key: the last of them is a put */
    uint64_t latest;    /* the last entry that mentions it */
    uint64_t uncertain; /* key: the last entry that may or may not write it */
    uint64_t answered;  /* key: the last entry that was answered early */
    uint64_t watermark; /* client: its highest */
    char text[];
};

struct use {
    struct name *name;
    uint64_t index;
    bool certain;
};

struct delivered {
    uint64_t ballot;
    bool queued;       /* a write that asks for it may have no index yet */
    uint64_t wanted;   /* none lies beyond this index */
    uint64_t scanned;  /* entries up to here are accounted for */
    uint64_t opaque;   /* the last entry after which nothing can be predicted until it is applied */
    uint64_t answered; /* the last entry that was answered early */
    struct name *names[NAME_KINDS];
    struct bytes uses; /* struct use, in log order */
    size_t first_use;  /* those before it are retired */
    struct bytes body; /* the response to the entry that is being scanned */
};

/* ---- What is in flight ---- */

static struct use *uses_of(const struct delivered *self, size_t *count)
{
    *count = self->uses.size / sizeof(struct use);
    return (struct use *)(void *)self->uses.data;
}

static struct name *name_find(const struct delivered *self, enum name_kind kind, const void *text, size_t size)
{
    struct name *name = NULL;
    HASH_FIND(hh, self->names[kind], text, size, name);
    return name;
}

/* Records that entry `index` mentions the name. NULL: no memory, and the entry is opaque instead. */
static struct name *name_use(struct delivered *self, enum name_kind kind, const void *text, size_t size, uint64_t index)
{
    struct name *known = name_find(self, kind, text, size);
    const struct use use = {.name = known != NULL ? known : calloc(1, sizeof(*known) + size), .index = index};
    if (use.name == NULL || bytes_append(&self->uses, &use, sizeof(use)) != SLUICE_OK) {
        if (known == NULL)
            free(use.name);
        self->opaque = index;
        return NULL;
    }
    if (known == NULL) {
        use.name->kind = kind;
        memcpy(use.name->text, text, size);
        HASH_ADD_KEYPTR(hh, self->names[kind], use.name->text, size, use.name);
    }
    use.name->uses++;
    return use.name;
}

static void retire(struct delivered *self, uint64_t applied)
{
    size_t count;
    struct use *uses = uses_of(self, &count);
    for (; self->first_use < count && uses[self->first_use].index <= applied; self->first_use++) {
        struct name *name = uses[self->first_use].name;
        name->certain -= uses[self->first_use].certain;
        if (--name->uses == 0) {
            HASH_DEL(self->names[name->kind], name);
            free(name);
        }
    }
    if (self->first_use > count / 2) {
        self->uses.size -= self->first_use * sizeof(*uses);
        memmove(uses, uses + self->first_use, self->uses.size);
        self->first_use = 0;
    }
}

/* Records the command's identities. False: an entry in flight may turn it into a replay. */
static bool note_identity(struct delivered *self, const struct wire_command *command, uint64_t index)
{
    static const uint8_t none[sizeof(command->idempotency)];
    bool first = true;
    if (command->client != 0) {
        struct name *client = name_use(self, NAME_CLIENT, &command->client, sizeof(command->client), index);
        const uint64_t id[2] = {command->client, command->sequence};
        const struct name *request = name_use(self, NAME_REQUEST, id, sizeof(id), index);
        if (client == NULL || request == NULL)
            return false;
        first = request->uses == 1 && command->sequence >= client->watermark;
        if (command->watermark > client->watermark)
            client->watermark = command->watermark;
    }
    if (memcmp(command->idempotency, none, sizeof(none)) != 0) {
        const struct name *key = name_use(self, NAME_IDEMPOTENCY, command->idempotency, sizeof(none), index);
        first = first && key != NULL && key->uses == 1;
    }
    return first;
}

/* ---- Prediction ---- */

/* Can it change the outcome of writes to keys that it does not name? A kind that is not listed here is assumed to. */
static bool is_opaque(const struct wire_command *command)
{
    struct wire_operation_view view;
    size_t offset = 0;
    if (command->kind == WIRE_COMMAND_WRITE)
        return wire_operation_next(command, &offset, &view) && (view.operation->flags & WIRE_PURGE) != 0;
    return command->kind != WIRE_COMMAND_CURSOR && command->kind != WIRE_COMMAND_COMMIT &&
           command->kind != WIRE_COMMAND_FENCE && command->kind != WIRE_COMMAND_CLOCK &&
           command->kind != WIRE_COMMAND_DEDUP;
}

/* The key's state just before the entry that is being scanned. False: it is not known. */
static bool key_state(const struct replica *self, const struct name *name, struct slice key, uint64_t *number,
                      bool *live)
{
    if (name->uncertain > self->paxos.stable || !machine_latest_number(self->machine, key, number, live))
        return false;
    *number += name->certain;
    *live = name->certain > 0 ? name->live : *live;
    return true;
}

/* Does the operation succeed if its command is evaluated? The descriptor of a large value is left to the disks, since
 * its writer goes on to change records in other shards. */
static bool succeeds(const struct replica *self, const struct name *name, const struct wire_operation_view *view)
{
    const struct wire_operation *operation = view->operation;
    uint64_t number;
    bool live;
    if ((operation->flags & ~WIRE_OBJECT_TIME) != 0 || operation->kind == WIRE_PATCH ||
        large_find(view->content_type, operation->content_type_size) != NULL ||
        machine_prefix_closed(self->machine, view->key, operation->key_size))
        return false;
    return operation->kind == WIRE_PUT ||
           (key_state(self, name, (struct slice){view->key, operation->key_size}, &number, &live) && live);
}

/* Builds the response to a certain write, whose keys are `uses`. False: a version number is not known, or a
 * delete frees room in a quota, which the writer's next put would not find before the delete is applied. */
static bool predict(struct replica *self, const struct entry *entry, const struct wire_command *command,
                    const struct use *uses, uint32_t flags)
{
    struct bytes *body = &self->delivered->body;
    struct wire_operation_view view;
    size_t offset = 0;
    body->size = 0;
    for (uint32_t i = 0; wire_operation_next(command, &offset, &view); i++) {
        uint64_t number;
        bool live;
        const struct slice key = {view.key, view.operation->key_size};
        if (!key_state(self, uses[i].name, key, &number, &live) ||
            (view.operation->kind == WIRE_DELETE && quota__limits_objects(self->host, key)))
            return false;
        struct version version = machine_version(&view, entry, i, number + 1);
        version.flags |= machine_late_flag(self->machine, entry, view.operation);
        size_t at = body->size;
        if (serve__append(body, self, &version, flags, false) != SLUICE_OK)
            return false;
        if (!live)
            ((struct wire_record *)(void *)(body->data + at))->flags |= WIRE_RECORD_CREATED;
    }
    return true;
}

/* True: the write has been answered. */
static bool respond(struct replica *self, const struct entry *entry, const struct wire_command *command,
                    const struct use *uses)
{
    struct host__pending *who = &self->pending[entry->index & (self->host->options.window - 1)];
    if (who->type != WIRE_WRITE || (who->flags & WIRE_FLAG_DELIVERED) == 0 || who->link == NULL || who->patch != 0 ||
        !predict(self, entry, command, uses, who->flags))
        return false;
    const struct wire_header request = {.request_id = who->request_id, .shard = self->group};
    const struct bytes *body = &self->delivered->body;
    void *link = who->link;
    who->link = NULL;
    self->delivered->answered = entry->index;
    host_reply(self->host, link, &request, SLUICE_OK, WIRE_FLAG_DELIVERED, body->data, body->size);
    return true;
}

static void scan_write(struct replica *self, const struct entry *entry, const struct wire_command *command,
                       bool certain)
{
    struct delivered *state = self->delivered;
    struct wire_operation_view view;
    size_t offset = 0, count;
    while (wire_operation_next(command, &offset, &view)) {
        struct name *name = name_use(state, NAME_KEY, view.key, view.operation->key_size, entry->index);
        if (name == NULL)
            return;
        certain = certain && name->latest != entry->index && succeeds(self, name, &view);
        name->latest = entry->index;
    }
    struct use *uses = uses_of(state, &count);
    uses += count - command->operation_count;
    bool answered = certain && respond(self, entry, command, uses);
    offset = 0;
    for (struct use *use = uses; wire_operation_next(command, &offset, &view); use++) {
        use->certain = certain;
        use->name->certain += certain;
        use->name->live = view.operation->kind == WIRE_PUT;
        if (!certain)
            use->name->uncertain = entry->index;
        if (answered)
            use->name->answered = entry->index;
    }
}

static void scan(struct replica *self, const struct entry *entry)
{
    struct delivered *state = self->delivered;
    const struct wire_command *command = NULL;
    const char *why = NULL;
    if (entry->kind != ENTRY_COMMAND)
        return;
    if (wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK || is_opaque(command)) {
        state->opaque = entry->index;
        return;
    }
    bool first = note_identity(state, command, entry->index);
    if (command->kind == WIRE_COMMAND_WRITE)
        scan_write(self, entry, command,
                   first && state->opaque <= self->paxos.stable && wire_run_of(command) == NULL &&
                       machine_will_evaluate(self->machine, entry, command, self->host->options.window));
}

/* ---- Hooks ---- */

static bool still_leads(const struct replica *self)
{
    return self->paxos.role == PAXOS_LEADER && self->paxos.ballot == self->delivered->ballot;
}

void delivered__drop(struct replica *self)
{
    if (self->delivered == NULL)
        return;
    retire(self->delivered, UINT64_MAX);
    bytes_free(&self->delivered->uses);
    bytes_free(&self->delivered->body);
    free(self->delivered);
    self->delivered = NULL;
    self->paxos.receipts = false;
}

void delivered__want(struct replica *self)
{
    if (self->delivered != NULL && !still_leads(self))
        delivered__drop(self);
    if (self->memory_only ||
        (self->delivered == NULL && (self->delivered = calloc(1, sizeof(*self->delivered))) == NULL))
        return;
    self->delivered->ballot = self->paxos.ballot;
    self->delivered->queued = true;
    self->paxos.receipts = true;
}

void delivered__pump(struct replica *self)
{
    struct delivered *state = self->delivered;
    uint64_t stable = self->paxos.stable;
    if (state->queued) {
        state->wanted = self->paxos.last;
        state->queued = self->queued_count > 0;
    }
    if (!still_leads(self) || (!state->queued && state->wanted <= stable)) {
        delivered__drop(self);
        return;
    }
    retire(state, stable);
    if (state->scanned < stable)
        state->scanned = stable;
    uint64_t received = state->scanned < state->wanted ? paxos_received(&self->paxos) : 0;
    while (state->scanned < received && state->scanned < state->wanted) {
        const struct entry *entry = &self->log[++state->scanned & (self->host->options.window - 1)];
        ASSERT(entry->index == state->scanned);
        scan(self, entry);
    }
    self->paxos.receipts = state->queued || state->scanned < state->wanted;
}

uint64_t delivered__barrier(const struct replica *self, const struct query *query)
{
    /* The leader's clock is past all that it has answered, and a read at that time waits until the time is closed. */
    if (query->kind == QUERY_TIME || !still_leads(self))
        return 0;
    if (query->kind == QUERY_LIST || query->kind == QUERY_RANGE)
        return self->delivered->answered;
    const struct name *name = name_find(self->delivered, NAME_KEY, query->key.data, query->key.size);
    return name == NULL ? 0 : name->answered;
}
