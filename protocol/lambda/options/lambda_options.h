/* The options of a lambda that say how its events are delivered and committed, and its limits. lambda_option_list.h
 * declares them. Manifests, graph vertices, the cluster map, backups and the status have them as the same JSON members.
 */
#ifndef SLUICE_LAMBDA_OPTIONS_H
#define SLUICE_LAMBDA_OPTIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_labels.h"
#include "protocol/lambda/options/lambda_limits.h"
#include "protocol/lambda/options/lambda_option_list.h"
#include "protocol/lambda/options/wait_for.h"
#include "protocol/map/labels.h"

struct json_t;

#define LAMBDA_BATCH_MAX    256u
#define LAMBDA_FILTER_BYTES (SLUICE_LABELS_BYTES_MAX + 4U) /* with its NUL, and leaving no padding */

enum lambda_cut { LAMBDA_CUT_EVENT, LAMBDA_CUT_ORIGIN };

/* A profile selects the defaults of the limits. Unlike a limit that the manifest sets, a default yields to a cap. */
enum lambda_profile { LAMBDA_PROFILE_STANDARD, LAMBDA_PROFILE_MODEL };
#define LAMBDA_MODEL_LOAD_TIMEOUT_MS 120000U
#define LAMBDA_MODEL_DEADLINE_MS     60000U
#define LAMBDA_MODEL_MEMORY_MIB      4096U
/* In WIRE_LAMBDA_CHECK: the upload has LAMBDA_PROFILE_MODEL. */
#define WIRE_FLAG_MODEL (1U << 21)

/* See conventions.h. */
enum lambda_conventions { LAMBDA_CONVENTIONS_LEVEL_6, LAMBDA_CONVENTIONS_LEVEL_5 };

#define LAMBDA_MEMBER_FLAG(name)                    uint32_t name;
#define LAMBDA_MEMBER_CHOICE(name)                  uint32_t name; /* the index of the value */
#define LAMBDA_MEMBER_NUMBER(name)                  uint32_t name;
#define LAMBDA_MEMBER_SELECTOR(name)                char name[SELECTOR_BYTES];
#define LAMBDA_MEMBER_FILTER(name)                  char name[LAMBDA_FILTER_BYTES]; /* see api/sluice_labels.h */
#define LAMBDA_MEMBER_PREFIXES(name)                char name[WAIT_FOR_BYTES];
#define LAMBDA_OPTION_MEMBER(name, flag, kind, ...) LAMBDA_MEMBER_##kind(name)
#define LAMBDA_OPTION_INDEX(name, ...)              LAMBDA_OPTION_INDEX_##name,
#define LAMBDA_OPTION_LISTED(name, ...)             ", " #name
#define LAMBDA_OPTION_OMITTED(...)

/* All zeros are the defaults, and equal options are equal bytes. */
struct lambda_options {
    struct lambda_limits limits;
    LAMBDA_OPTIONS(LAMBDA_OPTION_MEMBER, LAMBDA_OPTION_OMITTED, LAMBDA_OPTION_MEMBER)
};

enum lambda_option_kind {
    LAMBDA_OPTION_FLAG,
    LAMBDA_OPTION_CHOICE,
    LAMBDA_OPTION_NUMBER,
    LAMBDA_OPTION_SET,
    LAMBDA_OPTION_SELECTOR,
    LAMBDA_OPTION_FILTER,
    LAMBDA_OPTION_PREFIXES
};

struct lambda_option {
    const char *name; /* in JSON */
    const char *flag; /* on the command line */
    enum lambda_option_kind kind;
    uint32_t level;       /* of the cluster, for any value but the default */
    uint32_t max;         /* of a number; of a choice or a set, the index of its last value */
    const char *argument; /* in help texts; for a choice or a set, its values in order, separated by | */
    const char *help;     /* NULL: it is a mark */
    size_t offset;
};
enum { LAMBDA_OPTIONS(LAMBDA_OPTION_INDEX, LAMBDA_OPTION_INDEX, LAMBDA_OPTION_INDEX) LAMBDA_OPTION_COUNT };
#define LAMBDA_OPTION_ERROR_BYTES (LABEL_ERROR_BYTES + 16)
extern const struct lambda_option lambda_option_table[LAMBDA_OPTION_COUNT];
/* Continues a message's list of what a document may contain: ", deterministic, cut, ...". */
#define LAMBDA_OPTION_NAMES LAMBDA_OPTIONS(LAMBDA_OPTION_LISTED, LAMBDA_OPTION_LISTED, LAMBDA_OPTION_OMITTED)

/* NULL if no option has this name. */
const struct lambda_option *lambda_option_find(const char *name);
bool lambda_options_join_alike(const struct lambda_options *self, const struct lambda_options *other);
/* Overwrites the options that the object names, and ignores its other members. False with a message in `error`, which
 * begins with the name of the option. */
bool lambda_options_read(struct lambda_options *self, const struct json_t *object, char *error, size_t size);
/* The same, but it ignores the options above this cluster level, as the releases of that level do. */
bool lambda_options_read_at(struct lambda_options *self, const struct json_t *object, uint32_t level, char *error,
                            size_t size);
/* Adds the options to the object: all of them, or those that differ from the default. False: out of memory. */
bool lambda_options_write(const struct lambda_options *self, bool all, struct json_t *object);
/* For users: adds all options, and a mark only if it is set. */
bool lambda_options_show(const struct lambda_options *self, struct json_t *object);
/* Adds the mark of conventions.h alone, also if it is not set. */
bool lambda_options_write_conventions(const struct lambda_options *self, struct json_t *object);
/* Of `other` (may be NULL) and the options that differ from their defaults, the first that needs the highest level. */
const char *lambda_options_used(const struct lambda_options *self, const char *other);
/* The cluster level that a manifest field needs, at least MAP_LEVEL_OPTIONS. Accepts NULL. */
uint32_t lambda_option_level(const char *name);
/* Does a version with this stored type (stored_type.h) pass the label filter? A delete always does. */
bool lambda_options_accept(const struct lambda_options *self, bool deleted, const char *type, size_t type_size);
/* What an upload adds to its timeout. A lambda is loaded twice: for validation, and for service. */
uint64_t lambda_options_upload_ns(const struct lambda_options *self);

#endif
