/* The table of operations: what the gateway offers, who may call it, and what it takes. Both transports are built from
 * it, and tests/cluster/api/contract holds openapi.yaml and the proto file against it. Constant; any thread. */
#ifndef GATEWAY_SERVICE_OPERATIONS_H
#define GATEWAY_SERVICE_OPERATIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/service/auth/auth.h"

#define OPERATIONS_MAX 128u

#define LIMIT_PAGE_RECORDS     10000u /* of a listing or a history */
#define LIMIT_SNAPSHOT_NAMES   10000u /* keys, and as many prefixes */
#define LIMIT_BATCH_OPERATIONS 1024u
#define LIMIT_IDEMPOTENCY_KEY  255u /* bytes */

/* Where REST carries a parameter. gRPC carries all of them as fields of the request. */
enum parameter_place { IN_QUERY, IN_PATH, IN_MEMBER /* of the JSON body */, IN_BODY /* the whole of it */ };

enum parameter_type {
    PARAMETER_TEXT,
    PARAMETER_NAME,     /* 1 to 255 bytes without a slash */
    PARAMETER_KEY,      /* these three lose one leading slash */
    PARAMETER_PREFIX,   /* any bytes that keys may start with */
    PARAMETER_POOL,     /* whole segments; "/" is the root, and becomes "" */
    PARAMETER_FLAG,     /* true or false */
    PARAMETER_NUMBER,   /* an integer from `low` to `high` */
    PARAMETER_FRACTION, /* greater than 0 and less than 1 */
    PARAMETER_TIME,     /* a commit time; the gRPC field is NAME_ns */
    PARAMETER_CHOICE,   /* one of `choices` */
    PARAMETER_TEXTS,    /* a list */
    PARAMETER_NUMBERS,  /* a list, each from `low` to `high` */
    PARAMETER_DOCUMENT, /* JSON text that the handler reads; the gRPC field is NAME_json */
    PARAMETER_BYTES,    /* service_call.value */
};

struct parameter {
    const char *name; /* NULL ends a list */
    enum parameter_place place;
    enum parameter_type type;
    bool required;
    uint64_t low, high;
    const char *choices[5]; /* ends with NULL */
    const char *hint;       /* added to the error message; NULL: none */
    const char *field;      /* the gRPC field, if its name differs; "": gRPC has no use for it */
};

/* What the caller needs the operation's role for. */
enum operation_scope {
    SCOPE_PUBLIC,     /* nothing, not even a token */
    SCOPE_ANYWHERE,   /* any prefix; the handler limits the call to what that token may see and do */
    SCOPE_EVERYTHING, /* all keys */
    SCOPE_TARGET,     /* the first parameter: a key, a prefix or a pool */
    SCOPE_EACH,       /* each key and prefix that the request names */
    SCOPE_PARENT,     /* the first parameter, a pool's prefix, without its last segment */
};

struct service_call;

struct operation {
    const char *name;          /* operationId in openapi.yaml */
    const char *method, *path; /* REST; a path has at most one {parameter}, which is the first in `parameters` */
    const char *rpc;           /* gRPC; NULL: not offered */
    enum auth_role role;
    enum operation_scope scope;
    const struct parameter *parameters; /* NULL: none */
    /* Answers with a JSON document. NULL: a data operation, which each transport decodes for data.h. */
    void (*run)(struct service_call *call);
    bool creates;         /* REST responds with 201 */
    bool loads_code;      /* it validates lambdas, which takes seconds, so its default timeout is longer */
    bool many_commits;    /* it waits for one after another, so its default timeout allows for slow disks */
    bool audited;         /* the audit log records it although it does not need the role admin */
    bool ignores_members; /* unknown members of the JSON body are no error */
};

extern const struct operation operation_table[];
extern const size_t operation_count;

/* NULL: the operation has none of that name. */
const struct parameter *operation_parameter(const struct operation *self, const char *name);
#define PARAMETER_FIELD_BYTES 64u
/* The name of its gRPC field, which may be in `storage`. */
const char *parameter_field(const struct parameter *self, char storage[PARAMETER_FIELD_BYTES]);

#endif
