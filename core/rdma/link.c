/* What a poll does with one link: events up, in the order in which they happened. */
#include <stdlib.h>

#include "core/rdma/fabric__provider.h"

/* What one link may have delivered in one visit, so that a large message or a busy peer delays the others by little. */
#define VISIT_FRAMES 64u
#define VISIT_BYTES  (1u << 20)

/* Calls the handler. False: it has closed the link. */
static bool emit(struct fabric_link *link, const struct fabric_event *event)
{
    struct fabric *self = link->fabric;
    self->events++;
    self->handler(self->handler_arg, event);
    return !link->closed;
}

static bool has_bulk(const struct fabric_link *link)
{
    return link->bulk.in_first || link->bulk.out_first;
}

static bool unread(const struct fabric_link *link)
{
    if (!link->ring.control || link->state < LINK__UP || link->state == LINK__DOWN)
        return false;
    return ring__tail(link->ring.control) != link->reader.head;
}

/* Nothing that is still in the ring may be delivered: it can't be told from rubbish, or nobody knows of the link. */
static bool deaf(const struct fabric_link *link)
{
    return link->state == LINK__ENDING &&
           (link->reason == FABRIC_DOWN_PROTOCOL || link->reason == FABRIC_DOWN_REFUSED || !link->reported_up);
}

static bool credit_came(const struct fabric_link *link)
{
    return (link->pending_first || link->bulk.wants_room) && link->state == LINK__UP &&
           atomic_load(&link->ring.control->credit) != link->writer.credit;
}

bool fabric__link_work(const struct fabric_link *link)
{
    if (link->flags || link->state == LINK__ANSWERED || link->state == LINK__ENDING)
        return true;
    if (link->writable_owed && fabric_pending(link) == 0)
        return true;
    return unread(link) || credit_came(link) || (has_bulk(link) && fabric__bulk_work(link)) ||
           link->provider->work(link);
}

static void return_credit(struct fabric_link *link)
{
    if (link->state == LINK__UP && link->reader.head - link->reader.credited >= link->reader.size / 4)
        link->provider->credit(link);
}

/* False: the handler has closed the link. */
static bool deliver(struct fabric_link *link, unsigned budget)
{
    struct ring__reader *reader = &link->reader;
    uint64_t tail = ring__tail(link->ring.control);
    uint64_t until = reader->head + VISIT_BYTES;
    for (unsigned frames = 0; frames < VISIT_FRAMES && reader->head < until && link->fabric->events < budget;
         frames++) {
        struct fabric_event event = {.type = FABRIC_MESSAGE, .link = link};
        const char *why = NULL;
        switch (ring__read(reader, tail, &event.data, &event.size, &why)) {
        case RING__EMPTY:
            return true;
        case RING__MESSAGE:
            link->delivering = true;
            bool open = emit(link, &event);
            link->delivering = false;
            if (!open)
                return false;
            break;
        case RING__PART:
            break;
        case RING__BULK:
            why = fabric__bulk_frame(link, reader->kind, event.data, event.size);
            if (!why)
                break;
            /* fall through */
        case RING__BAD:
            fabric__fail(link, FABRIC_DOWN_PROTOCOL, "%s", why);
            link->dropped = SLUICE_CORRUPT;
            link->reason = FABRIC_DOWN_PROTOCOL; /* also when the link was ending already: its ring can't be read on */
            return true;
        case RING__MEMORY:
            fabric__fail(link, FABRIC_DOWN_CLOSED, "no memory for a message of %u bytes", reader->total);
            link->dropped = SLUICE_MEMORY;
            reader->head = tail;
            return true;
        }
        ring__release(reader);
        return_credit(link);
    }
    return true;
}

/* False: the handler has closed the link. */
static bool deliver_bulk(struct fabric_link *link, unsigned budget)
{
    struct fabric__bulk_in *in;
    while (link->fabric->events < budget && (in = fabric__bulk_next(link)) != NULL) {
        struct fabric_event event = {
            .type = FABRIC_MESSAGE, .link = link, .data = in->bytes, .size = in->head_size, .payload = in->buf};
        if (!in->buf) {
            event.size += in->prefix_size;
            event.detached = in->value;
        }
        if (!emit(link, &event))
            return false;
        fabric__bulk_delivered(link, in);
    }
    return true;
}

static void report_down(struct fabric_link *link)
{
    bool known = !link->accepted || link->reported_up;
    if (unread(link) && link->dropped == SLUICE_OK)
        link->dropped = SLUICE_CORRUPT; /* it could not be told from rubbish any more */
    fabric__bury(link);
    if (!known)
        return;
    struct fabric_event event = {
        .type = FABRIC_LINK_DOWN, .link = link, .reason = link->reason, .text = link->text, .status = link->dropped};
    (void)emit(link, &event);
}

static bool report_up(struct fabric_link *link)
{
    fabric__set_timer(link, 0);
    fabric__set_state(link, LINK__UP);
    link->reported_up = true;
    struct fabric_event event = {.type = FABRIC_LINK_UP, .link = link};
    return emit(link, &event);
}

static bool report_writable(struct fabric_link *link)
{
    link->writable_owed = false;
    struct fabric_event event = {.type = FABRIC_WRITABLE, .link = link};
    return emit(link, &event);
}

void fabric__link_visit(struct fabric_link *link, unsigned budget)
{
    bool time_is_up = (link->flags & LINK__TIMER) != 0;
    link->provider->service(link);
    if (time_is_up && link->state == LINK__UP)
        fabric__bulk_look(link);
    if (link->state == LINK__ANSWERED && !report_up(link))
        return;
    if (unread(link) && !deaf(link) && !deliver(link, budget))
        return;
    if (has_bulk(link)) {
        fabric__bulk_pull(link);
        if (!deaf(link) && !deliver_bulk(link, budget))
            return;
        fabric__bulk_pump(link);
    }
    if (link->state == LINK__UP && link->pending_first)
        fabric__pump(link);
    if (link->writable_owed && link->state == LINK__UP && fabric_pending(link) == 0 && !report_writable(link))
        return;
    if (link->state == LINK__ENDING && (deaf(link) || (!unread(link) && !fabric__bulk_next(link)))) {
        report_down(link);
        return;
    }
    if (!fabric__link_work(link) && link->provider->rest(link))
        fabric__deactivate(link);
}
