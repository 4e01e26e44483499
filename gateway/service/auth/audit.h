/* The audit log and the access log: one JSON line when a call ends. See docs/operations/audit.md. Any thread. */
#ifndef GATEWAY_SERVICE_AUDIT_H
#define GATEWAY_SERVICE_AUDIT_H

#include "gateway/service/config.h"
#include "gateway/text/emit.h"

struct audit;
struct service_call;

/* What the transport knows about a call. All zero while both logs are off. */
struct audit_facts {
    const char *transport;
    uint64_t started_ns; /* clock_monotonic_ns */
    char *peer;          /* owned, like `target`; NULL: not known */
    char *target;
    const char *path; /* HTTP's, still encoded; borrowed */
    size_t path_size;
    unsigned http_status;
    bool backfills; /* a bulk write that needs the admin role */
    bool corrects;  /* an admin's replacement or withdrawal, which may change final readings */
    bool aborted;   /* the client left before it got a response */
};

/* `*out` is NULL if the options ask for neither log. */
enum sluice_status audit_create(const struct gateway_options *options, struct audit **out, char *error,
                                size_t error_size) SLUICE_MUST_CHECK;
/* After the last call has ended. NULL is ignored. */
void audit_destroy(struct audit *self);

/* Notes a key, a prefix or a pool that the call names. The first one counts, or else the one that was refused. */
void audit_target(struct service_call *call, const char *name, size_t size, bool refused);
/* Logs the call, and frees what its facts own. */
void audit_call(struct service_call *call);
/* Prometheus text; `self` may be NULL. */
void audit_emit_metrics(const struct audit *self, struct emit *out);

#endif
