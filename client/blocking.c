/* Blocking calls: each starts the asynchronous call, drives the client until it is answered, and copies the answer. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/blocking__.h"
#include "client/client__.h"
#include "core/base/panic.h"

#define NODES_MAX 64

/* --- Waiting --------------------------------------------------------------------------------------------------------
 */

void sluice_await(struct sluice_client *client, struct sluice_answer **answer)
{
    ASSERT(!client->processing);
    /* Every call is answered by its deadline. */
    while (*answer == NULL) {
        sluice_process(client);
        if (*answer == NULL)
            fabric_wait(client->fabric, sluice_timeout_ns(client));
    }
}

static struct sluice_answer *await_majority(struct sluice_client *client, const char *nodes)
{
    char detail[CLIENT_DETAIL_BYTES];
    uint64_t end = clock_monotonic_ns() + client->timeout_ms * NS_PER_MS;
    for (;;) {
        sluice_process(client);
        uint64_t now = clock_monotonic_ns(), pause = sluice_timeout_ns(client);
        if (sluice_ready(client))
            return blocking__status(SLUICE_OK, NULL);
        if (now >= end)
            break;
        fabric_wait(client->fabric, pause < end - now ? pause : end - now);
    }
    if (barrier_holds(client->map))
        return blocking__status(SLUICE_UNAVAILABLE, client->barrier);
    (void)snprintf(detail, sizeof(detail), "%s within %u ms; the addresses were %.300s",
                   client->map == NULL ? "no node answered" : "fewer than a majority of the nodes answered",
                   client->timeout_ms, nodes);
    return blocking__status(SLUICE_UNAVAILABLE, detail);
}

struct sluice_answer *sluice_connect(const char *nodes, struct sluice_client **out)
{
    const char *addresses[NODES_MAX + 1];
    char error[512], *rest = NULL, *copy = strdup(nodes != NULL ? nodes : "");
    struct sluice_options options = {
        .size = sizeof(options), .nodes = addresses, .error = error, .error_size = sizeof(error)};
    *out = NULL;
    if (copy == NULL)
        return blocking__status(SLUICE_MEMORY, NULL);
    for (char *each = strtok_r(copy, ",", &rest); each != NULL && options.node_count <= NODES_MAX;
         each = strtok_r(NULL, ",", &rest))
        addresses[options.node_count++] = each + strspn(each, " ");
    (void)snprintf(error, sizeof(error),
                   "expected 1 to %d node addresses such as tcp:10.0.0.1:7000, separated by commas", NODES_MAX);
    enum sluice_status status = options.node_count > NODES_MAX ? SLUICE_INVALID : sluice_open(&options, out);
    free(copy);
    if (status != SLUICE_OK)
        return blocking__status(status, error);
    struct sluice_answer *answer = await_majority(*out, nodes);
    if (answer->status != SLUICE_OK) {
        sluice_close(*out);
        *out = NULL;
    }
    return answer;
}

/* --- Calls ----------------------------------------------------------------------------------------------------------
 */

/* The answer to a call that cannot be started, or NULL. */
static struct sluice_answer *refusal(const struct sluice_client *client, const char *key)
{
    if (client == NULL || key == NULL)
        return blocking__status(SLUICE_INVALID, client == NULL ? "the client is NULL" : "the key or prefix is NULL");
    return client->processing || client->closing ? blocking__status(SLUICE_INVALID, BLOCKING__IN_CALLBACK) : NULL;
}

static struct sluice_answer *write_one(struct sluice_client *client, struct sluice_operation operation)
{
    struct sluice_answer *answer = refusal(client, operation.key);
    if (answer != NULL)
        return answer;
    operation.key_size = strlen(operation.key);
    sluice_write(client, &(struct sluice_write){.operations = &operation, .operation_count = 1}, sluice_keep_answer,
                 (void *)&answer);
    sluice_await(client, &answer);
    return answer;
}

struct sluice_answer *sluice_blocking_put(struct sluice_client *client, const char *key, const void *data, size_t size,
                                          const char *content_type)
{
    const char *type = content_type != NULL ? content_type : "application/octet-stream";
    if (data == NULL && size > 0)
        return blocking__status(SLUICE_INVALID, "the data is NULL, but its size is not 0");
    return write_one(client, (struct sluice_operation){.kind = SLUICE_PUT,
                                                       .key = key,
                                                       .content_type = type,
                                                       .content_type_size = strlen(type),
                                                       .data = data,
                                                       .data_size = size});
}

struct sluice_answer *sluice_blocking_delete(struct sluice_client *client, const char *key)
{
    return write_one(client, (struct sluice_operation){.kind = SLUICE_DELETE, .key = key});
}

struct sluice_answer *sluice_blocking_get(struct sluice_client *client, const char *key)
{
    struct sluice_answer *answer = refusal(client, key);
    if (answer != NULL)
        return answer;
    sluice_get(client, &(struct sluice_get){.key = key, .key_size = strlen(key)}, sluice_keep_answer, (void *)&answer);
    sluice_await(client, &answer);
    return answer;
}

struct sluice_answer *sluice_blocking_list(struct sluice_client *client, const char *prefix, const char *cursor)
{
    struct sluice_answer *answer = refusal(client, prefix);
    if (answer != NULL)
        return answer;
    sluice_list(client, &(struct sluice_list){.prefix = prefix, .prefix_size = strlen(prefix), .cursor = cursor},
                sluice_keep_answer, (void *)&answer);
    sluice_await(client, &answer);
    return answer;
}
