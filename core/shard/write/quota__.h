/* What quota.c and quota_admit.c share. */
#ifndef SHARD_QUOTA_INTERNAL_H
#define SHARD_QUOTA_INTERNAL_H

#include "core/shard/host__.h"
#include "core/shard/write/quota.h"
#include "protocol/map/quota.h"

/* Room for admitted writes, which is kept until the shard has applied `revision`. */
struct quota__reserved {
    struct meter_usage usage;
    uint64_t revision;
};

/* One shard's part of one quota. */
struct quota__part {
    uint32_t shard;
    bool counted;
    uint64_t epoch;
    struct meter_usage reported; /* last, by this node or another */
    struct meter *meter;         /* while this node leads the shard */
    /* Writes join `newer`, whose revision keeps rising under load. It becomes `older` when that is released. */
    struct quota__reserved older, newer;
};

struct quota__account {
    struct map_quota quota;
    struct quota__part *parts; /* by rising shard */
    size_t part_count;
    uint64_t refused_bytes, refused_objects;
    uint64_t lambda_refused_ns; /* monotonic: when a lambda's write last exceeded the bytes; 0: never */
    /* Of the write that is being examined. */
    struct quota__account *touched_next;
    bool touched;
    uint64_t adds_bytes;
    int64_t adds_objects;
};

struct host__quotas {
    struct quota__account *accounts; /* sorted by prefix */
    size_t count;
    uint64_t applied;        /* host.figures.applied at the last look */
    uint64_t look_ns;        /* the earliest next look, if entries have been applied since */
    uint64_t refresh_ns;     /* when all parts are reported again */
    uint64_t eager_until_ns; /* until then peers may not know the quotas yet, and refreshes are frequent */
    uint64_t scan_ns;        /* the next step of a scan; UINT64_MAX: no meter wants one */
    size_t scan_account, scan_part;
};

struct quota__account *quota__account_of(const struct host__quotas *self, const char *prefix, size_t size);
struct quota__part *quota__part_of(const struct quota__account *self, uint32_t shard);
/* False: some shard has not been counted, and `out` is a lower bound. */
bool quota__sum(const struct quota__account *self, struct meter_usage *out);

#endif
