/* Control (change.c, gather.c, orders.c): changes of the map, and what all nodes say. */
#ifndef CLIENT_CONTROL___H
#define CLIENT_CONTROL___H

#include "client/client__.h"

/* Commands to several shards, each of which has to answer before the job goes on (orders.c). Zeroed: none. */
struct order {
    struct ask ask;
    struct wire_command *command;
};
struct orders {
    struct order *items;
    size_t count, left;
};
/* Takes the command; NULL: there was no memory for it. False: no memory. */
bool orders__add(struct orders *self, struct job *job, struct wire_command *command, uint32_t shard,
                 void (*done)(struct ask *ask, const struct reply *reply)) SLUICE_MUST_CHECK;
void orders__start(struct orders *self);
/* One has answered: was it the last? They are gone then. */
bool orders__answered(struct orders *self);
void orders__drop(struct orders *self);

/* One change of the cluster map under way. */
struct change {
    struct ask ask;
    char *text;
    const char *name; /* change__delete */
    uint64_t epoch;   /* the change shows in a map later than this */
    void (*done)(struct ask *ask, const struct reply *reply);
    bool renewed; /* the job has asked for the newest map */
    bool there;   /* what the change takes away was on the map when it was sent */
    void (*go)(struct job *job);
};
/* Takes `document` (jansson's, untyped here). False: no memory. */
bool change__send(struct change *self, struct job *job, void *document,
                  void (*done)(struct ask *ask, const struct reply *reply)) SLUICE_MUST_CHECK;
/* Takes what `name` calls off the map, and answers {"name", "deleted": true}; `kind` is the change, such as
 * "hold_delete". `name` is borrowed as long as the job lives. What is not `there`, on our map, is looked for on the
 * newest: then `go`, which is the caller, is called again. */
void change__delete(struct change *self, struct job *job, const char *kind, const char *name, bool there,
                    void (*go)(struct job *job));
/* That it is not there any more is the work of an earlier attempt, whose answer was lost. */
bool change__was_done(const struct change *self, const struct reply *reply);
/* What was made through another client a moment ago may not be in our map yet. The first time this calls `go` once the
 * map is as new as that of the map group's leader, and returns true; false: the job has such a map. */
bool change__renew(struct change *self, struct job *job, void (*go)(struct job *job)) SLUICE_MUST_CHECK;
/* If the cluster level is pending (level.h), returns true, and calls `go` once the nodes have reported their levels.
 * The job fails with UNAVAILABLE if they have not done so in time. */
bool change__await_nodes(struct job *job, void (*go)(struct job *job)) SLUICE_MUST_CHECK;
void change__deinit(struct change *self);
/* Goes on with `go` when our map has taken in the job's last change. */
void job__when_changed(struct job *self, void (*go)(struct job *self));

/* Asks every node of the map the same. One that does not answer within a second is left out; where only what is known
 * by now is wanted (`prompt`), those that answer set the pace for the others. */
struct gather_node {
    struct ask ask;
    uint16_t node;
    void *json; /* json_t *; NULL: it did not answer */
};
struct gather {
    bool prompt; /* set before the start */
    struct sluice_client *client;
    struct timer stragglers;
    uint64_t started_ns;
    struct gather_node *nodes;
    size_t count, left;
    void (*done)(struct gather *self);
};
/* Borrows `body` until it is done. `done` is called later, exactly once unless gather__deinit comes first. False: no
 * memory. Needs a map. */
bool gather__start(struct gather *self, struct job *job, enum wire_type type, const void *body, size_t size,
                   void (*done)(struct gather *self)) SLUICE_MUST_CHECK;
void gather__deinit(struct gather *self);

#endif
