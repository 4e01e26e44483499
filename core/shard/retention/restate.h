/* Restates the current values of keys whose importer or mirror has stopped. See docs/design/imports.md.
 *
 * Invariant: the leader proposes no cutoff at or after a backdated put that awaits its restatement. */
#ifndef SHARD_RESTATE_H
#define SHARD_RESTATE_H

#include "core/shard/host__.h"

/* Only the leader has this state. All zeros is its initial value. */
struct restate {
    uint64_t ballot;          /* under which the rest is valid */
    struct restate_key *keys; /* whose latest versions may be backdated, in the order of their discovery */
    size_t inherited;         /* those of them that the scan has found */
    size_t corrected;         /* those whose current values may be superseded */
    bool scanning;
    char after[WIRE_KEY_BYTES_MAX]; /* the scan's position */
    size_t after_size;
    uint64_t wanted; /* the latest cutoff that had to wait */
    bool urgent;     /* memory is short */
    uint64_t due_ns;
    struct versions_fetch *fetch;
};

static inline bool restate__has_work(const struct restate *self)
{
    return self->scanning || self->keys != NULL;
}

void restate__deinit(struct restate *self);
void restate__applied(struct restate *self, struct replica *replica, const struct entry *entry);
/* The latest safe cutoff, or UINT64_MAX. If that is before `wanted`, the next turns work to advance it. */
uint64_t restate__cutoff(struct restate *self, struct replica *replica, uint64_t wanted, bool urgent);
/* For audits: does this cutoff keep the invariant for every key? */
bool restate__allows(const struct restate *self, uint64_t cutoff);
void restate__turn(struct restate *self, struct replica *replica, uint64_t now);

#endif
