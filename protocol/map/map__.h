/* What reads a cluster map's document, piece by piece. Private to api/map*.c. Each refuses with a sentence in
 * `error`. */
#ifndef API_MAP__H
#define API_MAP__H

#include <jansson.h>

#include "protocol/map/map.h"

#define MAP__NAME_BYTES_MAX 255u
#define MAP__ITEMS_MAX      65536u /* bounds what a hostile document can make us allocate */

struct map__reading {
    struct map *map;
    char *error;
};

__attribute__((format(printf, 2, 3))) enum sluice_status map__refuse(const struct map__reading *reading,
                                                                     const char *format, ...);
enum sluice_status map__no_memory(const struct map__reading *reading);
/* 64-bit numbers come as text where they can pass 2^53, as numbers elsewhere; both are read everywhere. */
bool map__read_number(const json_t *value, uint64_t *out);
/* A field of `object`, which is called `what` where it is refused. */
enum sluice_status map__number_of(const struct map__reading *reading, const json_t *object, const char *what,
                                  const char *name, uint64_t low, uint64_t high, uint64_t *out);
/* The text is the caller's. */
enum sluice_status map__text_of(const struct map__reading *reading, const json_t *object, const char *what,
                                const char *name, size_t size_max, char **out);
/* The array (borrowed), and zeroed memory for as many items, whose address goes to where `out` points. */
enum sluice_status map__array_of(const struct map__reading *reading, const json_t *object, const char *what,
                                 const char *name, size_t count_max, size_t item, void *out, const json_t **array);
/* A pool's prefix is a key or empty. */
bool map__prefix_good(const char *prefix);

/* By number, in which order a map has its shards. */
int map__compare_shards(const void *left, const void *right);

/* map_history.c. The writer adds to a document that has its pools; false: out of memory. */
enum sluice_status map__read_history(const struct map__reading *reading, const json_t *document);
enum sluice_status map__read_pool_history(const struct map__reading *reading, const json_t *item,
                                          struct map_pool *pool);
bool map__write_history(const struct map *self, json_t *document);

/* map_image.c */
enum sluice_status map__read_image(const struct map__reading *reading, const json_t *document);
bool map__write_image(const struct map *self, json_t *document);

/* shared_pools.c. `item` is the host's. */
enum sluice_status map__read_shared_pools(const struct map__reading *reading, const json_t *item,
                                          struct map_pool *host);
bool map__write_shared_pools(const struct map_pool *host, json_t *item);

/* timing.c. `item` is a pool's, or a shared pool's. */
enum sluice_status map__read_sources(const struct map__reading *reading, const json_t *item, json_t **out);

/* quota.c */
enum sluice_status map__read_quotas(const struct map__reading *reading, const json_t *document);
bool map__write_quotas(const struct map *self, json_t *document);

/* mirror.c */
enum sluice_status map__read_mirrors(const struct map__reading *reading, const json_t *document);
bool map__write_mirrors(const struct map *self, json_t *document);

/* map_lambdas.c */
enum sluice_status map__read_lambdas(const struct map__reading *reading, const json_t *document);
enum sluice_status map__read_graphs(const struct map__reading *reading, const json_t *document);
enum sluice_status map__read_keys(const struct map__reading *reading, const json_t *document);

#endif
