/* What a node's shards do as disks fill up. Each step leaves enough space for the work that frees more:
 * leaders refuse clients first, then lambdas; followers then stop accepting values; deletes go on until the end. */
#ifndef SHARD_DISK_H
#define SHARD_DISK_H

#include "core/shard/host.h"

struct peer_snapshot;
struct replica;

/* Peers exchange these numbers, so they are frozen. */
enum disk_pressure {
    DISK_FREE = 0,
    DISK_NO_PUTS = 1,
    DISK_NO_LAMBDAS = 2,
    DISK_NO_REPLICATION = 3,
    DISK_NO_DELETES = 4,
};

/* The node calls this at least once a second. `free_bytes` bounds the size of a single write. */
void disk_report(struct host *self, enum disk_pressure pressure, uint64_t free_bytes);
/* The entries that persistent replicas have accepted and have yet to store. */
uint64_t disk_unapplied_bytes(const struct host *self);
/* Has a follower recently declined values that would not fit into `free_bytes` either? */
bool disk_too_small(const struct host *self, uint64_t free_bytes);
/* Has a shard of this node lacked a quorum with free space for longer than a peer's restart takes? Call it regularly.
 */
bool disk_blocks_puts(struct host *self);
/* A replica that should be erased and rebuilt, because it cannot catch up beside its outdated data. Told once. */
bool disk_take_outdated(struct host *self, uint32_t *group);

/* ---- Within core/shard ---- */

struct disk__host {
    uint8_t pressure[PAIRS_NODES_MAX]; /* by node, this one included */
    uint64_t told_ns[PAIRS_NODES_MAX];
    uint64_t full;                              /* a mask of the nodes that are under pressure */
    uint64_t free_bytes;                        /* 0: not known */
    uint64_t declined_bytes, declined_until_ns; /* for disk_too_small */
    uint64_t blocked_ns;                        /* since when, for disk_blocks_puts; 0: not now */
    uint32_t outdated;                          /* a group + 1; 0: none */
    char refusal[400];                          /* the text that disk__refusal returned last */
};

/* A reader that holds retention back while space is short: where it stands, and since when. */
struct disk__hold {
    uint64_t position, since_ns;
};

/* The hold of a mirror or of backups, which yields in steps. */
struct disk__backlog {
    struct disk__hold hold;
    uint64_t step_ns; /* when it last yielded; 0: not since it advanced */
    uint64_t cutoff;  /* it has given up the history before this time */
};

/* Times are monotonic, and 0 means never. */
struct disk__replica {
    uint64_t declined_ns; /* when this follower last declined an entry */
    uint64_t outdated_ns; /* since when it has been declining snapshots that would replace its data */
    /* The leader's check of its own entries, before a follower may erase its copies. */
    uint64_t check_next, check_end, check_ns;
};

void disk__heard(struct host *self, uint16_t from, const void *data, size_t size);
/* Is the disk of this node or of a voter full? */
bool disk__pressed(const struct replica *self);
/* Is there space for bytes that may never be needed? */
bool disk__has_spare(const struct replica *self, uint64_t bytes);
/* Why the leader refuses the command with STORAGE_FULL; NULL: it does not. */
const char *disk__refusal(const struct replica *self, const struct wire_command *command);
/* Shortens an ACCEPT to the entries that this follower has space for. False: ignore the message. */
bool disk__trim_accept(struct replica *self, struct paxos_message *message, const struct entry *entries);
/* True: ignore this part of a snapshot. */
bool disk__declines_snapshot(struct replica *self, const struct peer_snapshot *snapshot, size_t size);
/* At the leader: the revision from which retention has removed nothing. It permits the receiver to erase its replica,
 * so it is 0 unless the shard loses nothing by that. */
uint64_t disk__outdated_before(const struct replica *self, uint16_t receiver);
/* While the receiver of a snapshot is full, the leader reads its own entries in steps, which repairs corrupt ones. */
void disk__check_entries(struct replica *self, uint16_t receiver, struct versions_fetch **fetch);
/* When the next step is due; UINT64_MAX: none is. */
uint64_t disk__check_next_ns(const struct replica *self, uint16_t receiver);

/* What keeps writes out of a shard. */
struct disk__shortage {
    bool disks;
    bool pool_quota;     /* a byte quota over the whole pool is used up */
    bool any_quota;      /* or one over some of the shard's keys */
    bool lambda_refused; /* one of those has lately refused a lambda's write on this node */
};
struct disk__shortage disk__shortage(const struct replica *self);
/* Should retention stop waiting for a lambda at `position`? `is_short`: the space that it holds is needed. */
bool disk__overrules(const struct replica *self, struct disk__hold *hold, uint64_t position, bool is_short);
/* Should the backlog of a reader at `position` yield one more step now? */
bool disk__shortens(const struct replica *self, struct disk__backlog *backlog, uint64_t position);

#endif
