/* host->query: the same loop in the node and in a sandboxed process, which differ in where a page comes from. */
#ifndef LAMBDA_QUERY_INTERNAL_H
#define LAMBDA_QUERY_INTERNAL_H

#include "core/lambda/common/arena__.h"
#include "core/lambda/lambda__.h"

struct lambda__page_item {
    struct lambda__page_item *next;
    struct sluice_lambda_object object;
};
/* Copies of the objects of one page. */
struct lambda__page {
    struct lambda__arena *arena;
    uint64_t bytes_max; /* no object is added once the arena holds more */
    struct lambda__page_item *first, *last;
};
/* 0 or SLUICE_LAMBDA_MEMORY. */
int lambda__page_add(struct lambda__page *page, const struct sluice_lambda_object *object);

/* Fills the page and advances the position. 0 or an error. */
typedef int (*lambda__page_source)(struct sluice_context *context, const struct sluice_query *query,
                                   struct lambda_position *position, struct lambda__page *page);
/* The node's source. Trusts neither the query nor the position. */
int lambda__query_page(struct sluice_context *context, const struct sluice_query *given,
                       struct lambda_position *position, struct lambda__page *page);

int lambda__query_from(lambda__page_source source, struct sluice_context *context, const struct sluice_query *given,
                       sluice_visit visit, void *arg);
/* From the node's source. */
int lambda__query(struct sluice_context *context, const struct sluice_query *query, sluice_visit visit, void *arg);

int lambda__last_read_final(struct sluice_context *context);

/* The bytes of CHANNEL_QUERY, followed by the key. The pointers in `query` mean nothing. */
struct channel_query {
    struct sluice_query query;
    struct lambda_position position;
};
/* Its answer, which is valid until the process says something else. */
struct channel_page {
    uint64_t first; /* a struct channel_found */
    struct lambda_position position;
};

#endif
