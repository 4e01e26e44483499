/* Mirrors between clusters; README.md has the design. They work on threads of their own, which start when they are
 * first needed. All functions may be called from any thread. */
#ifndef GATEWAY_MIRROR_MIRROR_H
#define GATEWAY_MIRROR_MIRROR_H

#include <jansson.h>

#include "api/sluice.h"
#include "gateway/text/emit.h"

#define MIRROR_WHY_BYTES 384u

/* Each with its arguments. */
enum mirror_operation {
    MIRROR_PUT,         /* name, definition */
    MIRROR_GET,         /* name; without it, all */
    MIRROR_DELETE,      /* name, force */
    MIRROR_CALL_TARGET, /* prefix, name, step, and a body */
    MIRROR_CALL_SOURCE, /* the same */
    MIRROR_FIND,        /* at, keys: like a snapshot, without values */
    MIRROR_SNAPSHOT,    /* at, keys, prefixes */
    MIRROR_LIST,        /* at, prefixes with one element, limit, cursor, start_after, label */
};

/* The caller has authorized it, and keeps all that it points to until `done`. */
struct mirror_task {
    enum mirror_operation operation;
    json_t *arguments;
    struct slice body;
    struct sluice_call call;
    const char *subject;
    bool admin;                             /* of all keys */
    void (*done)(struct mirror_task *self); /* called on another thread */

    struct sluice_answer answer; /* valid from `done` until mirror_task_deinit */
    struct emit output;          /* the response to another cluster */

    /* Private. */
    char why[MIRROR_WHY_BYTES];
    struct emit objects, kept; /* the answer's objects, and the answers that they point into */
    uint64_t deadline_ns, due_ns;
    struct mirror_task *next;
};
void mirror_task_deinit(struct mirror_task *self);

struct mirrors;
/* Borrows what `options` points to. `value_bytes_max` limits the values that this gateway stores. NULL: no memory. */
struct mirrors *mirrors_create(const struct sluice_options *options, uint64_t value_bytes_max);
/* Ends the threads after every task is done. This and mirrors_destroy ignore NULL. */
void mirrors_stop(struct mirrors *self);
void mirrors_destroy(struct mirrors *self);
/* Starts to run mirrors once the map of the caller's client has one. Call it regularly. */
void mirrors_notice(struct mirrors *self, const struct sluice_client *client);
/* False: too many tasks are waiting, or the gateway is stopping. */
bool mirrors_submit(struct mirrors *self, struct mirror_task *task) SLUICE_MUST_CHECK;
void mirrors_emit_metrics(struct mirrors *self, struct emit *out);

#endif
