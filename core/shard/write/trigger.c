/* Trigger pools: a write there is an event. It gets a time and goes to whoever reads the shard at this moment; nothing
 * is proposed, written or kept. The group's log serves to have one leader, and times that rise across its successors.
 */
#include "core/shard/common/common__.h"
#include "core/shard/read/read__.h"
#include "core/shard/write/write__.h"

/* Conditions compare with what is stored; the rest asks for something to be. NULL: it is an event. */
static const char *refusal(const struct wire_command *command, enum sluice_status *status)
{
    struct wire_operation_view view;
    size_t offset = 0;
    *status = SLUICE_TRIGGER_POOL;
    if (command->kind != WIRE_COMMAND_WRITE || command->operation_count != 1 ||
        !wire_operation_next(command, &offset, &view) || view.operation->kind != WIRE_PUT)
        return "a trigger pool dispatches single events and stores nothing: there is nothing to delete, patch, batch "
               "or restore";
    *status = SLUICE_INVALID;
    if ((view.operation->flags & (WIRE_IF_VERSION | WIRE_IF_ABSENT | WIRE_IF_PRESENT)) != 0)
        return "a trigger pool stores nothing, so a write cannot have a condition; leave it out";
    *status = SLUICE_TOO_LARGE;
    if (view.operation->value_size > WIRE_EVENT_BYTES_MAX)
        return "an event of a trigger pool must be at most 1 MiB long; put a larger value elsewhere and name its key "
               "here";
    *status = SLUICE_OK;
    return NULL;
}

/* Only one replica at a time may be who hands out events: the same proof as for a read. */
static bool surely_leads(const struct replica *self)
{
    const struct host *host = self->host;
    return self->leading && (host->options.leases_off || paxos_lease_valid(&self->paxos, host__now(host)));
}

static void reply(const struct replica *self, void *link, const struct wire_header *header, const struct version *event)
{
    struct bytes body = {0};
    /* It has been dispatched; what can fail is telling so. */
    enum sluice_status status = serve__append(&body, self, event, header->flags, false);
    if (status == SLUICE_OK)
        host_reply(self->host, link, header, SLUICE_OK, WIRE_FLAG_DELIVERED, body.data, body.size);
    else
        serve__text(self->host, link, header, SLUICE_OUTCOME_UNKNOWN, "the event was dispatched");
    bytes_free(&body);
}

void trigger__serve(struct replica *self, void *link, const struct wire_header *header,
                    const struct wire_command *command)
{
    struct host *host = self->host;
    enum sluice_status status;
    const char *why = refusal(command, &status);
    if (why != NULL) {
        serve__text(host, link, header, status, why);
        return;
    }
    if (!surely_leads(self)) {
        serve__text(host, link, header, SLUICE_AGAIN,
                    "this node has not confirmed its leadership of the shard yet; nothing was dispatched, try again");
        return;
    }
    /* Above all that was said to be closed, here or by an earlier leader. */
    hlc_merge(&host->clock, paxos_time_floor(&self->paxos));
    const struct entry entry = {.time = hlc_now(&host->clock, host__turn_wall(host))};
    if (command->deadline != 0 && entry.time > command->deadline) {
        serve__text(host, link, header, SLUICE_DEADLINE, "the event arrived after its deadline; it was not dispatched");
        return;
    }
    const struct wire_operation_view view = wire_operation_first(command);
    struct version event = machine_version(&view, &entry, 0, 0);
    /* Readers within the process may keep the request's own bytes. */
    if (host->arriving != NULL && host->arriving->data == (const uint8_t *)command)
        event.owner = host->arriving;
    host->figures.triggers++;
    watch__dispatch(self, command, &event);
    reply(self, link, header, &event);
}

bool trigger__refuses_read(const struct replica *self, const struct query *query)
{
    return self->triggers && query->kind != QUERY_TIME && query->kind != QUERY_LIST && query->kind != QUERY_RANGE;
}
