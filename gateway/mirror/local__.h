/* Blocking calls to the local cluster. Throughout this folder, a function that returns false or NULL has left the cause
 * in the store's `status` and `why`. */
#ifndef GATEWAY_MIRROR_LOCAL___H
#define GATEWAY_MIRROR_LOCAL___H

#include <stdatomic.h>

#include "api/sluice_blocking.h"
#include "client/admin/mirror.h"
#include "core/base/clock.h"
#include "gateway/mirror/mirror.h"

#define LOCAL_BATCH    512u /* calls in flight */
#define STEP_TIMEOUT_S 30u  /* for one step of reading or storing a page */

/* Belongs to one thread. */
struct local_store {
    struct sluice_options options;
    uint64_t value_bytes_max;
    const atomic_bool *stop;
    struct sluice_client *client; /* NULL until local__connect */
    uint64_t deadline_ns;         /* monotonic, for all calls */
    uint64_t after_ns;
    enum sluice_status status;
    char why[MIRROR_WHY_BYTES];
};

void local__set_error(struct local_store *self, enum sluice_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
#define local__fail(...)       (local__set_error(__VA_ARGS__), false)
#define local__no_memory(self) local__fail(self, SLUICE_MEMORY, "the gateway is out of memory; try again")

/* Opens the client if necessary, and fetches the newest cluster map. */
bool local__connect(struct local_store *self);
void local__close(struct local_store *self);
bool local__has_time(struct local_store *self);
/* Sets the deadline anew. Work that a retry would repeat from its start calls this whenever it has advanced. */
void local__begin_step(struct local_store *self);
struct sluice_call local__call(const struct local_store *self);
/* The last arguments of a libsluice call whose answer goes to `answer`, which is NULL before. */
#define LOCAL_KEEP(answer) sluice_keep_answer, (void *)&(answer)
/* Waits for an answer, which the caller frees. False if it is an error. */
bool local__await(struct local_store *self, struct sluice_answer **answer);
/* The same, but frees it. */
bool local__finish(struct local_store *self, struct sluice_answer **answer);
/* Starts a get of the key of `object`. */
void local__get(struct local_store *self, const struct sluice_object *object, struct sluice_get get,
                struct sluice_answer **answer);
/* Takes the change; NULL stands for a failed allocation. */
bool local__change_map(struct local_store *self, json_t *change);
/* The caller releases out->document. */
bool local__find_end(struct local_store *self, const char *name, struct map_mirror *out);
/* False once the end is removed, even if another has taken its name. */
bool local__has_end(struct local_store *self, const struct map_mirror *end);
/* A number that changes when keys under the end's prefix may have vanished without a delete. It is never 0, and has
 * HISTORY_WHOLE until a pool there is lost or removed. */
#define HISTORY_WHOLE (UINT64_C(1) << 32)
uint64_t local__history(const struct local_store *self, const struct map_mirror *end);

/* Each end has JSON records in MIRROR_POOL, of the kinds "state" and "lease". */
#define RECORD_KEY_BYTES   64u
#define RECORD_ANY_VERSION UINT64_MAX
size_t local__record_key(uint64_t id, const char *kind, char out[RECORD_KEY_BYTES]);
/* A missing record is an empty object of version 0. */
json_t *local__load(struct local_store *self, uint64_t id, const char *kind, uint64_t *version);
/* Writes the record if it still has that version. NULL deletes it. */
bool local__save(struct local_store *self, uint64_t id, const char *kind, const json_t *record, uint64_t version);

/* A member that is missing or of another type is 0, "" or false. */
uint64_t member_number(const json_t *object, const char *name);
const char *member_text(const json_t *object, const char *name);
bool member_flag(const json_t *object, const char *name);
bool member_set_number(json_t *object, const char *name, uint64_t value);
void emit_json(struct emit *out, const json_t *value);

#endif
