/* The gateway's copy of the stored inputs and expectations. Any thread. */
#ifndef GATEWAY_SERVICE_INPUTS_TABLE_H
#define GATEWAY_SERVICE_INPUTS_TABLE_H

#include <pthread.h>
#include <uthash.h>

#include "gateway/service/call.h"
#include "gateway/service/inputs/record.h"

struct input_entry {
    UT_hash_handle hh;          /* by name */
    struct input_status status; /* can be ahead of the record while the store refuses writes */
    uint64_t version;           /* of the record; 0: a new sensor, which has none yet */
    char *error, *warning;      /* owned, or NULL; the warning is about its notices */
    uint64_t due_ns;            /* of its next check; monotonic */
    struct {
        uint64_t written_ns, seen_ns;
        char *error; /* owned, or NULL */
    } kept;          /* the last heartbeat that this gateway has not stored */

    /* Only for the monitor's thread, which alone removes entries. */
    struct input_entry *next; /* in the queue of checks */
    bool busy;                /* queued, or being checked */
    bool lacked_heartbeat;
    uint64_t seen_ns;
    uint64_t disturbed_ns; /* monotonic: when its signs of life may last have been lost */
    char name[];
};

struct input_table {
    pthread_mutex_t lock; /* of all below, and of the entries */
    struct input_entry *entries;
    bool alone;               /* no other gateway monitors the inputs */
    size_t heartbeat_count;   /* of the entries that are not sensors */
    json_t *expectations;     /* by prefix, as expectation_decode returns them */
    json_t *warnings;         /* by prefix: why some of its keys are not monitored */
    uint64_t expectations_ns; /* the commit time as of which the table has the expectations */
    uint64_t loaded_ns;       /* and all records; 0: it has never been loaded */
    uint64_t restore;         /* map_image.since at that time: an image's records replace all, and look older */
    uint64_t due_ns;          /* monotonic; no entry is due earlier */
};

/* NULL: no memory. */
struct input_table *input_table_create(void);
void input_table_destroy(struct input_table *self);
/* Loads the changes that requests at any gateway have made so far, and with `force` all others too. */
void input_table_refresh(struct input_table *self, const struct inputs_caller *caller, bool force, sluice_done done);
bool input_table_has(struct input_table *self, const char *name);
/* Keeps a heartbeat in this gateway's memory, if no other gateway needs it. `error` may be NULL. False: store it. */
bool input_table_keep_heartbeat(struct input_table *self, const char *name, uint64_t time_ns, const char *error);
/* Is there room for another input that sends heartbeats? */
bool input_table_has_room(struct input_table *self);

/* These show what the call's token may read. */
void input_table_emit_inputs(struct input_table *self, const struct service_call *call, struct emit *out);
void input_table_emit_expectations(struct input_table *self, const struct service_call *call, struct emit *out);
void input_table_emit_metrics(struct input_table *self, const struct service_call *call, struct emit *out);

/* --- With the lock --- */

/* Adds a sensor unless the name is known. False: there is no room or no memory. */
bool input_table__add(struct input_table *self, const char *name, size_t size);
void input_table__remove(struct input_table *self, struct input_entry *entry);
void input_table__update(struct input_table *self, struct input_entry *entry, const struct input_record *record,
                         const char *error);
/* Can only make a check earlier. */
void input_table__schedule(struct input_table *self, struct input_entry *entry, uint64_t due_ns);
/* The interval of the innermost expectation that covers the name and has one; 0: none. */
uint64_t input_table__expected_ms(const struct input_table *self, const char *name);
/* A list of the keys that get the input's notices. NULL: no memory. */
json_t *input_table__notice_keys(const struct input_table *self, const char *name);

#endif
