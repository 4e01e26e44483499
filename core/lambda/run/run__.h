/* The context of a run. */
#ifndef LAMBDA_RUN_INTERNAL_H
#define LAMBDA_RUN_INTERNAL_H

#include "core/lambda/delivery/join__.h"
#include "core/lambda/services/wake__.h"
#include "core/lambda/slots/slots__.h"

/* context.c */
struct lambda__owned {
    struct lambda__owned *next;
    void *owner;
};
/* Memory of a run that outlives it, because the lambda asked for that. */
struct lambda__kept {
    struct lambda_host *host;
    atomic_uint refs;            /* one of the run, one for each call of keep */
    struct buf *event_value;     /* a reference */
    struct lambda__batch *batch; /* a reference, or NULL */
    struct lambda__arena arena;
    struct lambda__owned *owned;
};
/* What a run's plain gets have returned; see effects/rewrites.c. */
constexpr unsigned LAMBDA__READS = 32;
struct lambda__reads {
    const struct lambda__reads *earlier; /* full, in the outbox's arena */
    unsigned count;
    bool rewrites; /* an effect has `was_read` */
    struct lambda__read {
        uint64_t key_hash, version;
    } items[LAMBDA__READS];
};
static inline void lambda__reads_clear(struct lambda__reads *self)
{
    self->earlier = NULL;
    self->count = 0;
    self->rewrites = false;
}
/* The list of on_results whose answer a run gives or takes back. */
struct lambda__list {
    const struct pattern *all; /* the keys of lists; NULL: there is none */
    const char *key;
    uint64_t version;
};

struct sluice_context {
    struct lambda_host *host;
    struct lambda_feed *feed;
    const struct lambda *lambda;
    const struct sluice_event *event;
    struct lambda_call call;
    struct lambda__join join; /* all zero unless the lambda has wait_for, or the run has `followed` */
    struct json_t *followed;  /* NULL, or the keys that it reads anew; see results/joined__.h */
    bool last_read_final;
    bool allows_partial;  /* see SLUICE_QUERY_ALLOW_PARTIAL */
    uint64_t extended_ns; /* by host->extend_deadline */
    struct lambda__arena arena;
    struct lambda__owned *owned;
    struct buf *event_value;                  /* borrowed */
    struct lambda__batch *batch;              /* borrowed; NULL for a single event, and in a sandboxed process */
    const struct sluice_event *const *events; /* of a batch, of which `event` is the last or the selected one */
    uint32_t event_count;                     /* 0: there is only `event` */
    uint16_t member, callback_member;         /* see members__.h; 0: its writes name no event */
    struct lambda__kept *kept;
    struct lost_pool *lost_pools;      /* see lost_pools__.h; in the arena */
    struct lambda__large *large;       /* see large__.h; NULL in a sandboxed process */
    struct lambda__evidence *evidence; /* see evidence__.h; NULL there too */
    struct lambda__outbox outbox;
    /* The latest version of a name of state, or version 0; valid until the next read. */
    int (*load_state)(struct sluice_context *self, const char *name, struct sluice_lambda_object *out);
    bool reloads_state;         /* from the store, not from the node's cache */
    enum sluice_status no_room; /* OK, or why the writes of its state's last run are unfinished */
    bool repeats;               /* the run is discarded and repeated, as after a conflict */
    bool timer_void;            /* its timer was changed after it had fired */
    bool timer_waits;           /* its window does not close in this run */
    uint64_t timers_before;     /* timers that were due before this time must run first */
    struct lambda__list list;
    struct lambda__reads reads;
    struct lambda__run *run; /* NULL in a sandboxed process */
    struct resource__entry *resources[LAMBDA__RESOURCES_MAX];
    unsigned resource_count;
    const struct json_t *permissions;    /* the lambda's */
    void (*deny_write)(const char *key); /* tells the node, in a sandboxed process; NULL on the node */
    bool reads_only;                     /* put and remove are refused … */
    bool refused;                        /* … and were: the run has failed, whatever its callback makes of that */
    char error[LAMBDA__ERROR_BYTES];
};
extern const struct sluice_host lambda__host_interface; /* without self */
/* An object of the env's as a lambda sees it, with these texts and bytes in the place of its own. */
struct sluice_lambda_object lambda__object_view(const struct lambda_object *in, const char *key,
                                                const char *content_type, const void *value);
/* What was read; effects stay. */
void lambda__context_forget(struct sluice_context *self);
void lambda__context_free(struct sluice_context *self);

#endif
