/* One call of an operation, whichever transport carried it. A transport takes these steps:
 *
 *   service_admit      when the token is known; any thread
 *   service_argument   for each parameter that was given
 *   service_run        or, for a data operation, a function of data.h
 *   service_end        always, last; any thread
 *
 * A step that returns false has refused the call: `status` and `why` say how. */
#ifndef GATEWAY_SERVICE_CALL_H
#define GATEWAY_SERVICE_CALL_H

#include <jansson.h>

#include "core/base/timestamp.h"
#include "gateway/service/auth/audit.h"
#include "gateway/service/operations.h"
#include "gateway/service/service.h"

#define SERVICE_WHY_BYTES  384u
#define SERVICE_RECHECK_NS UINT64_C(200000000) /* how often a transport calls service_recheck */

struct service_call {
    struct service *service;
    const struct operation *operation;
    const struct auth_subject *subject; /* NULL: not logged in */
    struct sluice_call store;           /* the timeout, the session time, and whether _sluice/ is named */
    json_t *arguments;                  /* checked, by parameter name; NULL: none */
    struct sluice_value *value;         /* of a PARAMETER_BYTES, borrowed; NULL: empty */
    size_t value_size;
    sluice_done done; /* of service_run, or of a write */
    void *arg;
    uint8_t charged[32];         /* a bit for each quota toward whose rate the call has counted */
    enum timestamp_form at_form; /* see times_at */
    bool source_clock;           /* gRPC's form of the argument clock=source */
    char *warning;               /* for the response, whatever its status; owned; NULL: none */
    enum sluice_status status;   /* how the call was refused, or how it ended */
    char why[SERVICE_WHY_BYTES];
    struct audit_facts facts;
    struct {
        struct service_call *next;
        uint64_t due_ns;
        void (*resume)(struct service_call *call);
    } paced; /* see pace.h */
};

/* --- For transports --- */

/* Logs in with the value of the Authorization header (NULL: none), and checks a role that does not depend on the
 * arguments. */
bool service_admit(struct service_call *self, const char *authorization, size_t size);
/* The same with a ticket from a URL. */
bool service_admit_ticket(struct service_call *self, const char *ticket, size_t size);
/* Is the credential of an admitted call still valid? */
bool service_recheck(struct service_call *self);
/* Records the outcome that the client is told. */
void service_outcome(struct service_call *self, enum sluice_status status, const char *detail);
/* Checks and keeps one argument, whose reference it takes. NULL stands for a failed allocation. */
bool service_argument(struct service_call *self, const struct parameter *parameter, json_t *value);
/* The same from the text of a path or a query. */
bool service_argument_text(struct service_call *self, const struct parameter *parameter, const char *text, size_t size);
/* Checks the role and the request rate for a key, a prefix or a pool (`type`). Transports may call it early, to spare a
 * body. */
bool service_authorize(struct service_call *self, enum parameter_type type, const char *name, size_t size);
/* The same for the target among the arguments, if the operation has one. */
bool service_authorize_target(struct service_call *self);
/* Checks that the required arguments are there, and the role for the target. */
bool service_check(struct service_call *self);
/* Calls service_check and runs the operation's handler. `done` is called once, perhaps before this returns. */
void service_run(struct service_call *self, sluice_done done, void *arg);
void service_end(struct service_call *self);

/* --- For handlers --- */

/* An argument that was not given is NULL, 0 or false. */
const char *service_text(const struct service_call *self, const char *name);
uint64_t service_number(const struct service_call *self, const char *name); /* or a time */
bool service_flag(const struct service_call *self, const char *name);
bool service_chose(const struct service_call *self, const char *name, const char *choice);
/* Reads a commit time; times.h has the other cases. */
bool service_time_text(struct service_call *self, const char *name, const char *text, size_t size, uint64_t *out);
/* Parses a document that must be a JSON object; `what` names it in the error. NULL: the call is refused. */
json_t *service_object(struct service_call *self, const char *what, const char *text, size_t size);

/* Sets `status` and `why`, and returns false. */
bool service_refuse(struct service_call *self, enum sluice_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool service_no_memory(struct service_call *self);
/* Answers with `status` and `why`. */
void service_fail(struct service_call *self, sluice_done done, void *arg);
/* Answers with a document, which is borrowed. */
void service_succeed(struct service_call *self, const char *json);

#endif
