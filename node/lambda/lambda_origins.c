/* Fills the origin index through the node's client, and narrows the ranges of fan-ins with it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/admin/retained.h"
#include "node/lambda/lambda_reads.h"
#include "protocol/backup/restored_order.h"
#include "protocol/lambda/restored.h"

#define LAG_MIN_NS (100 * NS_PER_MS) /* a shorter range costs less than the index's request */
#define PAGE_ROWS  4096U             /* that one range adds to the index at most */

struct filling {
    struct origin_index *index;
    const struct origin_search *search;
    struct sluice_range request;
    struct inner_call *call;
};

static void filled(void *arg, const struct sluice_answer *answer)
{
    const struct filling *self = arg;
    const size_t count = answer->object_count;
    const bool is_usable = answer->status == SLUICE_OK && answer->gap_count == 0;
    struct origin_row *rows = is_usable ? calloc(count + 1, sizeof(*rows)) : nullptr;
    if (rows != nullptr) {
        struct origin_span span = {self->request.time_from_ns, self->request.time_to_ns};
        for (size_t i = 0; i < count; i++)
            rows[i] = (struct origin_row){answer->objects[i].time_ns,
                                          answer->objects[i].epoch & ~(ORDER_TAG_MASK | ORIGIN_TAG_FLAGS)};
        if (answer->cursor != nullptr) /* the next page may have further versions of the last time */
            span.last = (count > 0 ? rows[count - 1].time : span.first) - 1;
        origin_index_add(self->index, self->search, span, rows, count);
    }
    free(rows);
    inner_done(self->call);
}

static void start_filling(struct sluice_client *client, struct inner_call *call)
{
    struct filling *self = call->arg;
    self->call = call;
    sluice__site_range(client, &self->request, true, 1, filled, self);
}

bool lambda_origins__span(struct node__lambdas *self, const struct lambda_call *call, const struct lambda_query *query,
                          struct origin_span *out)
{
    char name[LAMBDA_NAME_BYTES_MAX + WIRE_KEY_BYTES_MAX + 2];
    const char *prefix = query->origin_prefix;
    /* A restore adds versions to times that were closed. */
    if (prefix == nullptr || prefix[0] == '\0' || call->cut_needs_tags || call->cut_origin == 0 || query->from == 0 ||
        call->at < query->from + LAG_MIN_NS)
        return false;
    (void)snprintf(name, sizeof(name), "%s %s", call->lambda, prefix);
    const struct origin_search search = {.name = name,
                                         .span = {query->from, call->at},
                                         .tag = origin_tag(call->cut_origin),
                                         .now_ns = clock_monotonic_ns()};
    if (origin_index_find(&self->origins, &search, out))
        return true;
    struct filling filling = {.index = &self->origins,
                              .search = &search,
                              .request = {.call = {.timeout_ms = lambda_env__timeout(call)},
                                          .prefix = prefix,
                                          .prefix_size = strlen(prefix),
                                          .time_from_ns = out->first,
                                          .time_to_ns = out->last,
                                          .limit = PAGE_ROWS}};
    return inner_run(self->inner, start_filling, &filling) && origin_index_find(&self->origins, &search, out);
}
