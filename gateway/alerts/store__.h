/* Blocking calls to the store. Throughout this folder, a function that returns false has left the cause in `why`. */
#ifndef GATEWAY_ALERTS_STORE___H
#define GATEWAY_ALERTS_STORE___H

#include <jansson.h>

#include "api/sluice_blocking.h"

constexpr size_t ALERTS_WHY_BYTES = 384;

struct alert_store {
    struct sluice_client *client;
    int64_t clock_offset_ns; /* from the monotonic clock to cluster time */
    enum sluice_status status;
    char why[ALERTS_WHY_BYTES];
};

#define STORE_CALL ((struct sluice_call){.admin = true})
/* An answer that is freed at the end of its scope. */
#define STORE_ANSWER [[gnu::cleanup(alert_store__free)]] struct sluice_answer *
/* The last arguments of a libsluice call whose answer goes to `answer`, which is NULL before. */
#define STORE_KEEP(answer) sluice_keep_answer, (void *)&(answer)
void alert_store__free(struct sluice_answer **answer);

[[gnu::format(printf, 2, 3)]] bool alert_store__fail(struct alert_store *self, const char *format, ...);
bool alert_store__no_memory(struct alert_store *self);
bool alert_store__await(struct alert_store *self, struct sluice_answer **answer);
/* Has the last call failed only because there is no such key or version, or no longer? */
bool alert_store__lacks(const struct alert_store *self);
uint64_t alert_store__now(const struct alert_store *self);

/* These replace `*answer`. */
bool alert_store__get(struct alert_store *self, const char *key, struct sluice_get request,
                      struct sluice_answer **answer);
bool alert_store__history(struct alert_store *self, const char *key, struct sluice_history request,
                          struct sluice_answer **answer);
/* Sets the sizes of the key and the type. */
bool alert_store__put(struct alert_store *self, struct sluice_operation put, const json_t *value);

/* False stops the walk, which then still succeeds. */
typedef bool (*alert_store__visit)(void *arg, const struct sluice_object *object);
bool alert_store__list(struct alert_store *self, const char *prefix, struct sluice_list request,
                       alert_store__visit visit, void *arg);
/* The versions of a history that count. What retention has removed is left out, and so is a key that does not exist. */
bool alert_store__walk(struct alert_store *self, const char *key, struct sluice_history request,
                       alert_store__visit visit, void *arg);

#endif
