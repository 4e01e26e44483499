/* Finds and restores the events of protocol/lambda/waiting.h, for the gateway. The rules of api/sluice.h hold here
 * too. */
#ifndef CLIENT_WAITING_H
#define CLIENT_WAITING_H

#include "api/sluice.h"
#include "protocol/lambda/waiting.h"

struct json_t;
/* Sends WIRE_WAITING, and takes the request. The data of the one resulting object is the shard's response. */
void sluice__waiting_ask(struct sluice_client *client, const struct sluice_call *call, uint32_t shard,
                         struct json_t *request, sluice_done done, void *arg);

/* Queues a page of events: {"lambda", "at_ns", "first", "events"}. Repeating the same page changes nothing. CONFLICT:
 * the store was not restored to that time, or has the events from an image. */
void sluice__waiting_resume(struct sluice_client *client, const struct sluice_call *call, const char *page, size_t size,
                            sluice_done done, void *arg);

#endif
