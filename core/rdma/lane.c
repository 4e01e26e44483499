/* Lanes: links whose messages count once they lie in the peer's memory, and that the receiver can seal. */
#include "core/base/panic.h"
#include "core/rdma/fabric__provider.h"

bool fabric_places(const char *address)
{
    const char *rest;
    const struct fabric__provider *provider = fabric__provider_of(address, &rest);
    return provider != NULL && provider->seal != NULL;
}

bool fabric_link_places(const struct fabric_link *link)
{
    return link->provider->seal != NULL;
}

uint32_t fabric_link_lane(const struct fabric_link *link)
{
    return link->lane;
}

uint64_t fabric_placed(const struct fabric_link *link)
{
    return link->placed;
}

enum sluice_status fabric_connect_lane(struct fabric *self, const char *address, uint32_t lane, void *context,
                                       struct fabric_link **out)
{
    if (lane == 0 || !fabric_places(address))
        return SLUICE_INVALID;
    return fabric__connect(self, address, lane, context, out);
}

enum sluice_status fabric_link_seal(struct fabric_link *link, fabric_handler handler, void *arg)
{
    struct ring__reader *reader = &link->reader;
    enum sluice_status status = link->dropped;
    ASSERT(!link->delivering && link->provider->seal != NULL);
    if (!link->ring.control || link->state < LINK__UP || link->state == LINK__DOWN || !link->reported_up) {
        fabric_link_close(link);
        return SLUICE_OK;
    }
    link->provider->seal(link);
    uint64_t tail = ring__tail(link->ring.control);
    for (bool more = status == SLUICE_OK; more;) {
        struct fabric_event event = {.type = FABRIC_MESSAGE, .link = link};
        const char *why = "";
        switch (ring__read(reader, tail, &event.data, &event.size, &why)) {
        case RING__EMPTY:
            more = false;
            break;
        case RING__MESSAGE:
            handler(arg, &event);
            ring__release(reader);
            break;
        case RING__PART:
            ring__release(reader);
            break;
        case RING__BULK: /* a lane's reader takes none */
        case RING__BAD:
            fabric__complain(link->fabric, "%s violated the protocol: %s", link->name, why);
            status = SLUICE_CORRUPT;
            more = false;
            break;
        case RING__MEMORY:
            status = SLUICE_MEMORY;
            more = false;
            break;
        }
    }
    fabric_link_close(link);
    return status;
}
