/* What the calls on lambdas and graphs share. */
#ifndef CLIENT_LAMBDA___H
#define CLIENT_LAMBDA___H

#include "client/control__.h"

#define LAMBDA__KEY_PREFIX "_sluice/lambdas/"
#define LAMBDA__IN_SERVICE "/in-service" /* behind a name: the file that its canary has followed */

/* An uploaded file that is read back. */
struct image {
    struct ask ask;
    struct query *query;
    struct job *job;
    char lambda[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    uint64_t version;
    unsigned copies_tried; /* see kept_files.h; the file is from the last of them */
    void (*done)(struct image *self, const struct reply *failed, struct sluice_value *file, size_t size);
};
/* `version` 0: what was put beside it, LAMBDA__IN_SERVICE. `done` is called later, exactly once unless image__deinit
 * comes first: with a file that is the callee's, or with what went wrong. False: no memory. */
bool image__fetch(struct image *self, struct job *job, const char *lambda, uint64_t version,
                  void (*done)(struct image *self, const struct reply *failed, struct sluice_value *file,
                               size_t size)) SLUICE_MUST_CHECK;
/* Likewise, but only from the copies. */
bool image__fetch_copy(struct image *self, struct job *job, const char *lambda, uint64_t version,
                       void (*done)(struct image *self, const struct reply *failed, struct sluice_value *file,
                                    size_t size)) SLUICE_MUST_CHECK;
void image__deinit(struct image *self);

/* Tries the file of lambda `image` with another configuration and keeps it as that of lambda `name`, without naming it
 * in the map: the answer's json is the change that would. Whoever loses interest sets `done` to job__nothing. NULL: it
 * could not be started, and `done` is not called. The members of `overrides` replace those of the image's manifest. */
struct job *lambda__prepare(const struct job *graph, const struct sluice_call *call, const char *image,
                            const char *name, const char *config, struct json_t *overrides, sluice_done done,
                            void *arg);
/* Adds "backfill" to a lambda's status, from the cursors in it. */
void lambda_backfill__show(void *document, const struct map *map, const struct map_lambda *lambda);
/* By that status, has the backfill that is running finished? If so, adds its gap to `gaps`, by the lambda's name. */
bool lambda_backfill__first_finished(const void *document, const struct map *map, const struct map_lambda *lambda,
                                     struct json_t *gaps);
/* By that status: a text that names the work that a backfill without "to" drops. NULL: none. */
struct json_t *lambda_backfill__drops(const void *document, const struct map_lambda *lambda, uint64_t from_ns);
/* Likewise, of the work that it cannot keep. */
struct json_t *lambda_backfill__obstacle(const void *document, uint64_t from_ns);
bool lambda_backfill__cancellable(const struct map_lambda *lambda);
/* Reads the "from" of a manifest: RFC 3339, or nanoseconds since 1970 as a string or a number. Never gives 0. */
bool lambda__read_from(const struct json_t *value, uint64_t *out);
/* Reads notes of parked events in key order: those of one lambda with what they say, or the keys alone of all. Whoever
 * loses interest sets `done` to job__nothing. NULL: it could not be started, and `done` is not called. */
struct job *parked__list(struct job *job, const char *lambda, uint32_t timeout_ms, const char *cursor, sluice_done done,
                         void *arg);
/* Adds to the document of a lambda (a json_t *) what of the answer is about it. */
void parked__show(void *document, const struct job *job, const struct map_lambda *lambda,
                  const struct sluice_answer *answer);
/* What the nodes say of a lambda, put together: a json_t *, or NULL without memory. */
void *lambda__json(const struct gather *gather, const struct map_lambda *lambda);
/* Parts of it, JSON too: its configuration, its watches; and what one node says of it (borrowed; NULL: nothing). */
void *lambda__config_json(const struct map_lambda *lambda);
void *lambda__watches_json(const struct map_lambda *lambda);
const void *lambda__entry(const struct gather_node *node, const char *name);

/* canary.c: false: it is no share. And what the lambda's status says of its canary, if it has one. */
bool canary__read_share(double share, uint32_t *out);
void canary__show(void *document, const struct gather *gather, const struct map_lambda *lambda);
/* Which of two states of lambdas is told of both. */
const char *lambda__worse_state(const char *a, const char *b);

/* run_feeds.c: frees client->run_pasts. */
void run_feeds__drop(struct sluice_client *client);

#endif
