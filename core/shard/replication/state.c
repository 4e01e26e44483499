/* The replicated state at the end of a snapshot: it is captured in one step, and sent in pages. */
#include "core/shard/replication/replication__.h"

void snapshot__gather_fact(void *arg, struct slice name, struct slice value)
{
    static const uint8_t padding[8];
    struct export_facts *gathering = arg;
    const struct peer_fact fact = {.name_size = (uint32_t)name.size, .value_size = (uint32_t)value.size};
    size_t size = sizeof(fact) + name.size + value.size;
    if (gathering->status == SLUICE_OK)
        gathering->status = bytes_append(&gathering->bytes, &fact, sizeof(fact));
    if (gathering->status == SLUICE_OK)
        gathering->status = bytes_append(&gathering->bytes, name.data, name.size);
    if (gathering->status == SLUICE_OK)
        gathering->status = bytes_append(&gathering->bytes, value.data, value.size);
    if (gathering->status == SLUICE_OK)
        gathering->status = bytes_append(&gathering->bytes, padding, wire_pad(size) - size);
}

static void gather_other_fact(void *arg, struct slice name, struct slice value)
{
    if (!replica__is_own_fact(name))
        snapshot__gather_fact(arg, name, value);
}

/* The members are said even where no entry has changed them yet, since the receiver may know none. */
enum sluice_status snapshot__state_capture(struct replica *self, struct snapshot__state *out)
{
    struct export_facts gathering = {.status = SLUICE_OK};
    struct entry newest;
    out->dedup_second = dedup_second(self->versions);
    out->end = versions_applied(self->versions, &out->time);
    enum sluice_status status = versions_header(self->versions, out->end, &newest);
    if (status == SLUICE_OK) {
        out->opened = newest.opened;
    } else if (status == SLUICE_GONE || status == SLUICE_CORRUPT) {
        out->opened = self->paxos.stable_opened; /* GONE: this replica got a snapshot up to there itself */
        status = SLUICE_OK;
    }
    out->job = export_start_facts(&self->host->refill.exporter, self->versions, gather_other_fact);
    if (status == SLUICE_OK && out->job == NULL)
        status = versions_facts(self->versions, gather_other_fact, &gathering);
    if (self->machine != NULL)
        machine_each_answer(self->machine, snapshot__gather_fact, &gathering);
    const struct host__opened at_end = {out->end, out->opened};
    const struct versions_fact members = replica__fact_of_members(&self->members);
    const struct versions_fact opened = replica__opened_fact(&at_end);
    snapshot__gather_fact(&gathering, members.name, members.value);
    snapshot__gather_fact(&gathering, opened.name, opened.value);
    out->facts = gathering.bytes;
    return status != SLUICE_OK ? status : gathering.status;
}

enum sluice_status snapshot__state_complete(struct snapshot__state *self)
{
    struct export_facts *stored = &export_result(self->job)->facts;
    const struct bytes rest = self->facts;
    enum sluice_status status = stored->status;
    if (status == SLUICE_OK)
        status = bytes_append(&stored->bytes, rest.data, rest.size);
    self->facts = stored->bytes;
    stored->bytes = rest;
    export_release(self->job);
    self->job = NULL;
    return status;
}

enum sluice_status snapshot__state_page(const struct snapshot__state *self, struct peer_snapshot head, size_t bytes_max,
                                        size_t *offset, struct bytes *out)
{
    const size_t first = *offset;
    size_t end = first;
    head.type = PEER_SNAPSHOT_FACTS;
    head.first = first;
    head.upto = head.end = self->end;
    while (end < self->facts.size && end - first < bytes_max) {
        struct slice name;
        struct slice value;
        const enum sluice_status status = peer_snapshot_fact(self->facts.data, self->facts.size, &end, &name, &value);
        if (status != SLUICE_OK)
            return status;
        head.count++;
    }
    enum sluice_status status = bytes_append(out, &head, sizeof(head));
    if (status == SLUICE_OK)
        status = bytes_append(out, self->facts.data + first, end - first);
    if (status == SLUICE_OK)
        *offset = end;
    return status;
}

void snapshot__state_drop(struct snapshot__state *self)
{
    export_release(self->job);
    bytes_free(&self->facts);
    *self = (struct snapshot__state){0};
}
