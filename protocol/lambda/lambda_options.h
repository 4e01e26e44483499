/* The options of a lambda that say how its events are delivered and committed, and its limits. One table describes
 * them. Manifests, graph vertices, the cluster map, backups and the status all have them as the same JSON members, and
 * `sluice lambda put` derives its options from the table. They are used from MAP_LEVEL_OPTIONS on. */
#ifndef SLUICE_LAMBDA_OPTIONS_H
#define SLUICE_LAMBDA_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/lambda/lambda_limits.h"
#include "protocol/map/labels.h"

struct json_t;

#define LAMBDA_BATCH_MAX    256u
#define LAMBDA_RETRY_OPTION "retry_ms"
#define LAMBDA_RETRY_LEVEL  5u

enum lambda_cut { LAMBDA_CUT_EVENT, LAMBDA_CUT_ORIGIN };

/* Every member but the last is a uint32_t. All zeros are the defaults, and equal options are equal bytes. */
struct lambda_options {
    uint32_t deterministic; /* 1: every run of an event has the same effects */
    uint32_t cut;           /* enum lambda_cut: the time at which a run reads */
    uint32_t batch;         /* the most events in one run; 0 means 1 */
    uint32_t batch_ms;      /* how long an event waits for its batch to fill */
    uint32_t max_hops;      /* an event with at least this many hops is parked; 0: no limit */
    uint32_t retry_ms;      /* a failing event is not parked until this long after its first failure */
    struct lambda_limits limits;
    char selector[SELECTOR_BYTES]; /* of the nodes that run it; "": those that its placement names */
};

enum lambda_option_kind {
    LAMBDA_OPTION_FLAG,
    LAMBDA_OPTION_CHOICE,
    LAMBDA_OPTION_NUMBER,
    LAMBDA_OPTION_SET,
    LAMBDA_OPTION_SELECTOR
};

struct lambda_option {
    const char *name; /* in JSON */
    const char *flag; /* on the command line */
    enum lambda_option_kind kind;
    uint32_t max;         /* of a number; of a choice or a set, the index of its last value */
    const char *argument; /* in help texts; for a choice or a set, its values in order, separated by | */
    const char *help;
    size_t offset;
};
#define LAMBDA_OPTION_COUNT       (offsetof(struct lambda_options, selector) / sizeof(uint32_t) + 1)
#define LAMBDA_OPTION_ERROR_BYTES (LABEL_ERROR_BYTES + 16)
extern const struct lambda_option lambda_option_table[LAMBDA_OPTION_COUNT];
/* For messages that list what a document may contain. */
#define LAMBDA_OPTION_NAMES                                                                                            \
    "deterministic, cut, batch, batch_ms, max_hops, retry_ms, load_timeout_ms, deadline_ms, memory_mib, threads, "     \
    "processes, subprocesses, scratch_mib, network, devices, selector"

/* NULL if no option has this name. */
const struct lambda_option *lambda_option_find(const char *name);
/* Overwrites the options that the object names, and ignores its other members. False with a message in `error`, which
 * begins with the name of the option. */
bool lambda_options_read(struct lambda_options *self, const struct json_t *object, char *error, size_t size);
/* Adds the options to the object: all of them, or those that differ from the default. False: out of memory. */
bool lambda_options_write(const struct lambda_options *self, bool all, struct json_t *object);
/* The name of the first option that differs from its default; NULL if none does. */
const char *lambda_options_used(const struct lambda_options *self);
/* The cluster level that a manifest field needs, at least MAP_LEVEL_OPTIONS. Accepts NULL. */
uint32_t lambda_option_level(const char *name);
/* What an upload adds to its timeout. A lambda is loaded twice: for validation, and for service. */
uint64_t lambda_options_upload_ns(const struct lambda_options *self);

#endif
