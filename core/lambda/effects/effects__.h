/* What a run reads and changes of its state, and the effects that it collects. See docs/design/lambdas.md. */
#ifndef LAMBDA_EFFECTS_INTERNAL_H
#define LAMBDA_EFFECTS_INTERNAL_H

#include "core/lambda/delivery/feed__.h"
#include "protocol/lambda/timer_head.h"

/* shard_hints.c */
/* What lambda__outbox_locate needs of the map. NULL: no memory. */
struct map *lambda__pools_copy(const struct map *map);
void lambda__pools_free(struct map *pools);
/* Under host->lock: notes the shards of its writes and of its state. */
void lambda__outbox_locate(const struct lambda_host *host, struct lambda__outbox *outbox);

/* state.c: a run's view of its lambda's state, in the node or in a sandboxed process. A name starts with a letter for
 * its namespace. Results are those of the ABI. */
#define LAMBDA__STATE_NAME_BYTES_MAX (1 + WIRE_KEY_BYTES_MAX)
/* The run's entry for the name, which is loaded if need be. The commit checks that it has not changed. */
int lambda__state_find(struct sluice_context *context, char space, const char *name, struct lambda__effect **out);
/* Copies the value and the type. */
int lambda__state_set(struct sluice_context *context, struct lambda__effect *entry, const void *value, uint64_t size,
                      const char *content_type);
void lambda__state_clear(struct lambda__effect *entry);
/* Adds an entry as it was loaded; `name` includes the namespace. */
int lambda__state_add(struct sluice_context *context, const char *name, const struct sluice_lambda_object *loaded,
                      struct lambda__effect **out);
int lambda__state_get(struct sluice_context *context, const char *name, const void **value, uint64_t *size);
int lambda__state_put(struct sluice_context *context, const char *name, const void *value, uint64_t size);
int lambda__state_remove(struct sluice_context *context, const char *name);

/* state_load.c: state as the node reads it. */
struct lambda__state_key {
    char text[WIRE_KEY_BYTES_MAX + 1];
    size_t size;
};
/* What the keys of all of the lambda's state begin with. */
void lambda__state_prefix(const char *lambda, uint64_t identity, struct lambda__state_key *out);
/* The prefix, the namespace, then a slash and the rest of the name, or '#' and its hash if that is no valid key. The
 * name of a direct total has TOTAL_STOPS in place of the pool. */
void lambda__state_key(const struct lambda *lambda, const char *name, struct lambda__state_key *out);
/* As sluice_context.load_state. */
int lambda__state_load(struct sluice_context *context, const char *name, struct sluice_lambda_object *out);
/* Gives the names that the run has used their keys in the store. False: no memory. */
bool lambda__state_keys(const struct lambda *lambda, struct lambda__outbox *outbox) SLUICE_MUST_CHECK;

/* context.c */
int lambda__code_of(enum sluice_status status);
/* Adds a copy of `effect` to the run's outbox, if a lambda may write that. `key`, `content_type` and `labels` (or NULL)
 * end with NUL. The copy's content type includes the labels, as in protocol/stored_type.h. */
int lambda__effect_add(struct sluice_context *context, const struct lambda__effect *effect, const char *labels);
/* Drops the leading slash that the store ignores. False for what is no key. */
bool lambda__key_good(const char **key, size_t *size);
/* The key's value at this timestamp, or with 0 the latest. */
int lambda__read_at(struct sluice_context *context, const char *key, uint64_t at, struct sluice_lambda_object *out);

/* effects.c */
/* Lays them out as wire_lambda_effect, one behind the other; returns their size. NULL: only that. */
uint64_t lambda__effects_lay(const struct lambda__outbox *outbox, uint8_t *out);
/* One effect, judged anew: INVALID for what the other side could not have been allowed to put down. Its value is copied
 * while a process may change it; nothing is made of it but bytes. */
int lambda__effect_take(struct sluice_context *context, const uint8_t *at, uint64_t size, uint64_t *used);

#endif
