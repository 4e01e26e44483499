/* All replicas of one reactor: joins consensus, log segments, versions, watches and closed time, and answers core RPC.
 *
 * A deterministic state machine of a whole node without its I/O: messages, time and finished disk writes go in,
 * messages and records for the disk come out through `host_env`. node drives it with the real fabric and disk,
 * tests/sim with simulated ones. One thread. */
#ifndef SHARD_HOST_H
#define SHARD_HOST_H

#include "core/base/pattern.h"
#include "core/clock/steady.h"
#include "core/consensus/paxos.h"
#include "core/shard/machine/machine.h"
#include "core/versions/versions.h"
#include "core/versions/wal/wal.h"
#include "protocol/lambda/run.h"
#include "protocol/map/map.h"
#include "protocol/wire.h"

struct host;
struct host_feed;

/* Patches in the format of a pool's own delta codec, which is users' code: what they make is found out elsewhere, and
 * takes as long as it takes. The first one applies to `value`, each other one to what the one before it made, or left.
 */
struct host_coded {
    struct slice patch;
    struct buf *body; /* holds it */
    /* What came of it, with references: OK; UNPROCESSABLE, TOO_LARGE: it does not fit; else the client is told so. */
    enum sluice_status status;
    char *words;       /* heap; why it is not OK */
    struct buf *value; /* the next value */
    uint32_t crc;      /* CRC32C of that */
    uint8_t codec;     /* enum wire_codec of a shorter way to write it, after the value before; 0: there is none */
    struct buf *delta; /* that */
};
struct host_coding {
    uint32_t group;
    uint32_t count;
    uint64_t patch, revision; /* the host's: for which one, and on which revision of the object */
    struct slice key, content_type, value;
    struct buf *owner; /* of the latter two */
    struct host_coding *next;
    uint32_t taken;            /* the host's: so many were looked at */
    bool changed;              /* … and one of those made a value */
    struct host_coded items[]; /* in order */
};
#define HOST_CODINGS_MAX 64u /* items of one */
/* Drops all items but the first `count`: they will be asked for anew. */
void host_coding_cut(struct host_coding *self, uint32_t count);
/* With all that it has. Any thread. */
void host_coding_free(struct host_coding *self);

struct host_group;
struct map;

/* What the host asks of whoever drives it. `link` is the driver's name for a client's connection. */
struct host_env {
    void *arg;
    uint64_t (*monotonic_ns)(void *arg);
    uint64_t (*realtime_ns)(void *arg);
    /* One frame to a peer; dropped where there is no connection: consensus sends again. */
    void (*send_peer)(void *arg, uint16_t node, const struct slice *parts, unsigned count);
    /* The same for what may be large: `parts` and then `payload` (NULL, or borrowed), in order only with what is sent
     * under the same `stream` (0: with nothing), so that it holds up nothing else. It is handed to host_peer_message
     * or, parted there, to host_peer_payload. NULL: send_peer is given all of it. */
    void (*send_peer_stream)(void *arg, uint16_t node, uint64_t stream, const struct slice *parts, unsigned count,
                             struct buf *payload);
    /* The direct path to a peer, while host_direct_out says that there is one: one frame, placed in order; false: the
     * path has ended. NULL: this driver has none. */
    bool (*send_direct)(void *arg, uint16_t node, const struct slice *parts, unsigned count);
    /* The direct path from a peer ends now: nothing more can be placed by it when this returns, and
     * host_direct_message was called for all that had been. */
    void (*seal_direct)(void *arg, uint16_t node);
    /* One frame to a client, those with a payload in no order with others; AGAIN and CLOSED are the driver's to see to
     * (a link that is over its bound is closed). */
    void (*send_client)(void *arg, void *link, const struct slice *parts, unsigned count, struct buf *payload,
                        uint32_t offset, uint32_t size);
    /* Bytes that wait on a client's link. Watches send no more beyond HOST_LINK_PENDING_MAX until host_client_writable.
     */
    uint64_t (*client_pending)(void *arg, void *link);
    /* Records for the disk, and the end of a group commit, which returns the ticket that host_persisted will be called
     * with (0: nothing to do). */
    enum sluice_status (*persist)(void *arg, const struct wal_record *record);
    uint64_t (*persist_submit)(void *arg);
    /* Waits until what was handed over is on the disk: before the data of a group go, which stay where it is not OK.
     * NULL: it is at once. */
    enum sluice_status (*persist_wait)(void *arg);
    /* Starts to make a command's large values durable before `persist` gets the same buffer, if it ever does. Returns a
     * ticket to release, or NULL. A round follows when the ticket is written or has failed. The hooks may be NULL. */
    void *(*write_ahead)(void *arg, struct buf *body);
    bool (*written_ahead)(void *arg, void *ticket);
    void (*release_ahead)(void *arg, void *ticket);
    /* Does the shard hold this key by the map in force? */
    bool (*owns)(void *arg, uint32_t shard, const char *key, size_t size);
    /* The map group applied an entry: `reply` becomes a heap string (or NULL). */
    enum sluice_status (*map_apply)(void *arg, const struct entry *entry, struct versions *versions,
                                    struct machine_outcome *outcome, char **reply);
    /* Has the patches applied. It is the driver's until it is given to host_coded, or freed when that ends. NULL: there
     * is nobody who could. */
    void (*code)(void *arg, struct host_coding *coding);
    /* A request that is not the shards' business (WIRE_MAP, WIRE_STATUS, WIRE_LAMBDA_…). */
    void (*control)(void *arg, void *link, const struct wire_header *header, const void *body);
    /* This replica leads (reads may begin) or ceased to. */
    void (*role)(void *arg, uint32_t group, uint64_t epoch, bool leading);
    /* This replica is taken away, whether it led or not: its feeds are to be stopped now. NULL: there are none where it
     * does not lead. */
    void (*left)(void *arg, uint32_t group, uint64_t epoch);
    /* A volatile replica that had lost its memory holds everything again: have the map group admit it. */
    void (*caught_up)(void *arg, uint32_t group, uint64_t epoch);
    /* The log's members changed: a mask of nodes. NULL: nobody asks. */
    void (*members)(void *arg, uint32_t group, uint64_t epoch, uint64_t members);
    /* A snapshot has taken the place of this replica's history: what was made of its versions must be made anew (of the
     * map group's: the map). NULL: nobody asks. */
    void (*installed)(void *arg, uint32_t group, uint64_t epoch);
    /* The replica can't go on: disk, memory or damaged data. The process must stop. */
    void (*fatal)(void *arg, enum sluice_status status, const char *what);
    /* This leader has applied an entry with readings that are late or behind; see machine_outcome. The hook may be
     * NULL. */
    void (*late)(void *arg, const struct machine_outcome *outcome);
    /* The current cluster map, or NULL; borrowed until the next call into the host. The hook may be NULL. */
    const struct map *(*map)(void *arg);
    /* The text of the map as this node's replica of the map group has applied it, or NULL. The hook may be NULL. */
    const char *(*logged_map)(void *arg);
    /* The versions of a shard that a restore loads; see host_group.versions. The hook may be NULL. */
    enum sluice_status (*versions)(void *arg, const struct host_group *group, struct versions **out);
};
#define HOST_LINK_PENDING_MAX (1u << 20)

struct host_options {
    struct pairs_options pairs;
    uint64_t seed;
    uint64_t election_ns;         /* 0: 150 ms */
    uint64_t resend_ns;           /* 0: 50 ms */
    uint32_t window;              /* entries a group may have unstable; 0: 1,024 */
    uint64_t progress_ns;         /* of watches; 0: 1 s */
    struct store *store;          /* NULL: everything in memory (the simulator) */
    uint64_t cache_bytes;         /* of recent versions of all persistent groups; 0: 64 MiB */
    uint64_t volatile_bytes_max;  /* of all volatile groups together; 0: 256 MiB */
    uint32_t dedup_from;          /* idempotency keys at which a shard starts its deduplication table; 0: 256 */
    uint32_t scan_keys_max;       /* keys that a listing skips in one round, whatever the time; 0: 16,384 */
    uint64_t forgiven_below;      /* an incarnation: losses that earlier processes noted cost no replica its vote. For
                                     the only survivor of a forced recovery, which has nobody to learn from */
    bool relays_off;              /* every follower is sent large values by the leader itself */
    bool leases_off;              /* clocks are not to be trusted: a linearizable read asks a quorum each time */
    uint32_t behind_max;          /* entries; who lacks more gets a snapshot; 0: 65,536 */
    uint32_t compact_tail;        /* entries; older ones that made no version are dropped; 0, or less than behind_max:
                                     behind_max, so that nobody is fed from what goes */
    uint32_t snapshot_chunk;      /* bytes of a snapshot in one message; 0: 1 MiB */
    uint64_t catch_up_rate;       /* bytes a second to replicas that lag, while clients work; 0: see refill/pace.c */
    uint32_t requests_max;        /* requests that wait in one group, writes and reads each; 0: 16,384 */
    uint32_t large_bytes;         /* a value of this size is sent as the payload of its message; 0: 256 KiB */
    uint64_t waiting_bytes_max;   /* of requests that wait in all groups; 0: 256 MiB */
    uint64_t retain_kept_ns;      /* history of so long is always kept; 0: 60 s */
    uint64_t retain_lambda_ns;    /* and for so long at most that of events which a lambda is not done with; 0: 1 h */
    uint64_t retain_lambda_bytes; /* and so much of it, in one group; 0: 1 GiB */
    uint64_t retain_tail_bytes;   /* of history that may go, so much at most stays in one group for followers that lag;
                                     0: 16 MiB */
};

enum sluice_status host_create(const struct host_options *options, const struct host_env *env,
                               struct host **out) SLUICE_MUST_CHECK;
void host_destroy(struct host *self);

/* Before the groups are added: what the log's segments held, in order. */
enum sluice_status host_recover(struct host *self, const struct wal_record *record) SLUICE_MUST_CHECK;
/* Only before host_start. */
void host_set_incarnation(struct host *self, uint64_t incarnation);
/* After the last record: beats and ceilings begin. */
void host_start(struct host *self);

struct host_group {
    uint32_t group; /* 0: the map group */
    uint64_t epoch;
    /* The members that the group began with, the preferred leader first; the log tells what became of them. */
    uint16_t replicas[PAXOS_REPLICAS_MAX];
    uint32_t replica_count;
    bool memory_only;
    bool triggers; /* of a trigger pool: writes are events, which go to who reads at that moment, and are not kept */
    bool amnesiac;
    /* 0: it is of those that the group began with. Else which placement on this node it is, rising from one to the
     * next: it came later and without a vote, and none that its node had before is its own. */
    uint64_t since;
    bool lost;                 /* the disk may have lost something. A persistent group begins as an amnesiac; of a
                                  volatile one only promises were there, and host_group_admit makes that good */
    bool predates_recovery;    /* it existed before the latest forced recovery */
    struct versions *versions; /* given: used and destroyed by the host (the simulator keeps one across a crash); NULL:
                                  the host creates it */
};
/* Joins a group with what was recovered of it. */
enum sluice_status host_group_add(struct host *self, const struct host_group *group) SLUICE_MUST_CHECK;
/* Leaves it; `erase` drops its data, which waits for the disk. Requests in flight are answered STALE_MAP or
 * OUTCOME_UNKNOWN. */
void host_group_remove(struct host *self, uint32_t group, bool erase);
/* Leaves it for good; host_next_left names it until host_erase_left, which can be at leisure. */
void host_group_leave(struct host *self, uint32_t group);
/* The disk may hold something of groups that are not here: those of host_group_leave (`closed`), and those left by a
 * former process, when the node was down as it left them. The first one from `from` on; false: none. */
bool host_next_left(const struct host *self, uint32_t from, uint32_t *group, bool *closed);
/* Erases it. Where it was left by a former process, only where a map of a later time than that one says that the node
 * has no replica of the group. STORAGE_FULL: nothing is erased; ask again when there is room. */
enum sluice_status host_erase_left(struct host *self, uint32_t group) SLUICE_MUST_CHECK;
/* The same without waiting for the disk. One at a time: BUSY while host_erasing. */
enum sluice_status host_erase_left_later(struct host *self, uint32_t group) SLUICE_MUST_CHECK;
bool host_erasing(const struct host *self);
bool host_group_has(const struct host *self, uint32_t group, uint64_t *epoch);
/* host_group.since of one that is there. */
uint64_t host_group_since(const struct host *self, uint32_t group);
/* Its members by the log, as far as it is known here: a mask of nodes; 0 where the group is not there. */
uint64_t host_group_members(const struct host *self, uint32_t group);
/* A volatile replica that began as an amnesiac holds everything, and the map says so: it has a vote again. What that
 * has to write is handed to env.persist before this returns. */
void host_group_admit(struct host *self, uint32_t group);
/* The placement that the cluster map wants, told to every replica: whoever leads moves the log's members there, one at
 * a time. None: leave the members as they are. */
struct host_wanted {
    uint16_t node;
    uint64_t since; /* as in host_group */
};
/* `map_epoch`: of the map that says so; where the log has followed a later one this node waits for that. `moving`: the
 * members are settled once the log says that they follow this map or a later one. */
void host_group_want(struct host *self, uint32_t group, const struct host_wanted *nodes, uint32_t count,
                     uint64_t map_epoch, uint64_t moving);
/* After a forced recovery: voters among `nodes` that were added before `incarnation` are gone. See paxos_set_lost. */
void host_group_lost(struct host *self, uint32_t group, uint64_t nodes, uint64_t incarnation);
/* What the group's pool says of late object times. Told with every map; the leader puts it into the log. */
void host_group_lateness(struct host *self, uint32_t group, const struct map_pool *pool);
/* A mirror that reads the group, and how much unsent history the group keeps for it. */
struct host_mirror {
    uint64_t id, age_ns, bytes;
};
/* What its pool keeps of history, and the holds of the map of `map_epoch`, by rising time. */
struct host_retention {
    uint64_t count, age_ns, bytes; /* 0: no limit; bytes: of this one shard */
    uint64_t ttl_ns, max_bytes;    /* the same for objects, which the leader then deletes */
    uint64_t map_epoch;
    const uint64_t *holds; /* borrowed */
    uint32_t hold_count;
    uint32_t lambdas;                  /* that have feeds from every group which are waited for */
    const struct host_mirror *mirrors; /* borrowed */
    uint32_t mirror_count;
    const struct map_pool *pool; /* borrowed, for its shared pools; may be NULL */
};
void host_group_retain(struct host *self, uint32_t group, const struct host_retention *wanted);
/* Hands the lead over, to `node` or (0) to the replica that holds most; nothing happens where this one does not lead.
 */
void host_group_transfer(struct host *self, uint32_t group, uint16_t node);
/* Every group that this node leads; before a clean stop. host_leads tells when it is done. */
void host_transfer_all(struct host *self);
/* Groups that this node leads. */
uint32_t host_leads(const struct host *self);
struct versions *host_group_versions(const struct host *self, uint32_t group);
/* As versions_revision_after, without waiting for the disk. AGAIN: ask again in a later round. */
enum sluice_status host_revision_after(struct host *self, uint32_t group, uint64_t time, uint64_t *out);
/* The ballot under which this node holds an entry in memory; 0: it does not. */
uint64_t host_entry_ballot(struct host *self, uint32_t group, uint64_t index);
struct host_closed {
    uint64_t closed_time;  /* the group's versions are complete up to it; may be below the time that was asked for */
    uint64_t applied_time; /* of its last applied entry */
};
/* Closes `time` as a read of `key` at that time would, but does not wait. False: the group is not led here, or only a
 * full read can answer. */
bool host_close_time(struct host *self, uint32_t group, struct slice key, uint64_t time, struct host_closed *out);

void host_peer_add(struct host *self, uint16_t node);
void host_peer_message(struct host *self, uint16_t from, const void *data, size_t size);
/* A message in two pieces: what came by itself can be kept without a copy. */
void host_peer_payload(struct host *self, uint16_t from, const void *data, size_t size, struct buf *payload);
/* `elsewhere`: on another host, so that what is large may go there by way of others. */
void host_peer_up(struct host *self, uint16_t node, bool elsewhere);
/* The version of the peer protocol that is spoken with it; 0: none yet, or none that both understand. */
uint8_t host_peer_version(const struct host *self, uint16_t node);
/* Whether its heartbeats arrive. The links of a frozen or cut-off node stay up. */
bool host_peer_alive(const struct host *self, uint16_t node);
/* A mask of the nodes that some clients cannot reach, which may include this one. They are a last choice as leaders. */
void host_set_unreached(struct host *self, uint64_t nodes);
bool host_unreached(const struct host *self, uint16_t node);
/* The highest that was heard of it; 0: none. */
uint64_t host_peer_incarnation(const struct host *self, uint16_t node);
/* The process of that incarnation: its connection closed, or (`proof`) the operating system says that it has ended. */
void host_peer_down(struct host *self, uint16_t node, uint64_t incarnation, bool proof);

/* How far a data directory has come, as two nodes count it between them. Marks only rise, and are kept in the log. */
struct host_mark {
    uint64_t life; /* the incarnation with which the directory was last rebuilt or joined; 0: it was there at first */
    uint64_t count;
};
enum host_mark_kind {
    HOST_MARK_OWN,  /* of this node, for that peer */
    HOST_MARK_PEER, /* of that peer, as it reported it */
    HOST_MARK_KINDS
};
bool host_mark_before(struct host_mark a, struct host_mark b);
struct host_mark host_mark_latest(const struct host *self, enum host_mark_kind kind, uint16_t node);
struct host_mark host_mark_durable(const struct host *self, enum host_mark_kind kind, uint16_t node);
/* Written with the next group commit, unless the mark is there already. If there is none within `wait_ns`, it causes
 * one.
 */
void host_mark_raise(struct host *self, enum host_mark_kind kind, uint16_t node, struct host_mark mark,
                     uint64_t wait_ns);

/* The direct path, by which a leader of volatile groups places entries in their followers' memory and counts them as
 * accepted when they lie there. One in each direction between two nodes; sessions are the placing process's numbers.
 * In: `node`'s process may place from now on; the path has ended and all that was placed by it was handed over. */
void host_direct_in(struct host *self, uint16_t node, uint64_t incarnation, uint64_t session);
void host_direct_in_down(struct host *self, uint16_t node);
/* A frame that came by it; also from within env.seal_direct. */
void host_direct_message(struct host *self, uint16_t from, const void *data, size_t size);
/* Out: there is one to `node` (0: no more); its first `count` frames lie in the memory of `node`. */
void host_direct_out(struct host *self, uint16_t node, uint64_t session);
void host_direct_placed(struct host *self, uint16_t node, uint64_t count);
/* Is anything on its way of which host_direct_placed is to tell? Would a direct path to `node` be of use? */
bool host_direct_placing(const struct host *self, uint16_t node);
bool host_direct_wanted(const struct host *self, uint16_t node);

void host_client_message(struct host *self, void *link, const void *data, size_t size);
/* The same, header and body each by itself. */
void host_client_payload(struct host *self, void *link, const void *header, size_t size, struct buf *body);
void host_client_writable(struct host *self, void *link);
void host_client_down(struct host *self, void *link);

/* What env.code was asked for. */
void host_coded(struct host *self, struct host_coding *coding);
void host_persisted(struct host *self, uint64_t ticket);
/* The same where some groups' records have passed those of others. */
void host_progressed(struct host *self, const struct wal_progress *progress);
void host_indexed(struct host *self, uint32_t group, uint64_t revision);
/* A round begins, and what happens in it may be timed as of now: reading clocks costs more than most that a round does.
 * A driver that never says so has them read each time. */
void host_begin(struct host *self);
/* Time passes. */
void host_tick(struct host *self);
/* Ends a round: proposes what was gathered, hands records to the disk, moves watches on. */
void host_flush(struct host *self);
/* Monotonic time of the next host_tick at the latest. */
uint64_t host_next_ns(const struct host *self);

/* Proposes a change of the map: here when this node leads the map group, else by the node that does. No answer: the map
 * itself is the answer. */
void host_map_change(struct host *self, const char *json, size_t size);

/* A reader within the process that is called for each stable version from a revision on, like a watch. */
struct host_feed_options {
    uint32_t group;
    uint64_t epoch;
    uint64_t from;      /* first revision wanted */
    uint64_t after;     /* platform time: only what came later is wanted */
    bool unawaited;     /* retention takes no account of it */
    bool internal_keys; /* below _sluice/ too */
    /* What keys it wants: the patterns by number, NULL behind the last one. They stay until the feed is stopped, or
     * host_feed_rewatch has returned. */
    const struct pattern *(*pattern)(void *arg, size_t number);
    /* Is a version of such a key an event? Others are offered too, but never count as missed. NULL: each is. */
    bool (*accepts)(void *arg, const struct version *version);
    /* Does the offer of a version that is no event need its true origin, which costs reading its entry? NULL: yes. */
    bool (*needs_origin)(void *arg, const struct version *version);
    /* False: full; host_feed_kick when there is room. */
    bool (*offer)(void *arg, const struct version *version, const struct run_origin *origin);
    void (*passed)(void *arg, uint64_t revision); /* everything up to here was offered */
    /* Up to which revision all is done for good, whoever leads next. `ask`: it should become more, since history is
     * to go that comes after it. NULL: what was offered is done. */
    uint64_t (*settled)(void *arg, bool ask);
    /* The revision of its oldest parked event; those before `from` need not count. UINT64_MAX: there is none; 0: that
     * is not known yet. May be NULL. */
    uint64_t (*parked)(void *arg, uint64_t from);
    /* Gives the shard at `index` among those with resources of its parked events, or 0 for all shards, and the earliest
     * origin of those events. False: there are fewer. Called only if `parked` is set. */
    bool (*parked_reads)(void *arg, size_t index, uint32_t *shard, uint64_t *origin);
    /* Has it windows from before a restore that are not finished? May be NULL. */
    bool (*restored_windows)(void *arg);
    bool (*blocked)(void *arg); /* Do its results wait for space? May be NULL. */
    /* Retention did not wait any longer: of these revisions only what is left will be offered. NULL: nobody asks. */
    void (*behind)(void *arg, uint64_t from, uint64_t upto);
    /* So many wanted versions were removed before they could be offered. Not `exact`: at most so many. May be NULL. */
    void (*missed)(void *arg, uint64_t count, bool exact);
    const char *lambda; /* its name, valid until the feed is stopped; NULL: missed versions are not counted exactly */
    const char *beside; /* of a background backfill: the `lambda` of the live feed; otherwise NULL */
    struct host_backfill {
        uint64_t to;    /* the versions up to this commit timestamp belong to a backfill; 0: none does */
        uint64_t known; /* it skips those that were superseded by this commit timestamp */
        uint32_t marks; /* of their origins */
        bool restored;  /* restored versions are offered too */
    } backfill;
    void *arg;
};
enum sluice_status host_feed_start(struct host *self, const struct host_feed_options *options,
                                   struct host_feed **out) SLUICE_MUST_CHECK;
/* Its `pattern` answers otherwise from now on: it goes on where it is, with the keys that it wants by now. The former
 * patterns must still be there. A feed for which memory was out gets nothing any more, and is to be stopped. */
enum sluice_status host_feed_rewatch(struct host_feed *feed) SLUICE_MUST_CHECK;
void host_feed_stop(struct host_feed *feed);
void host_feed_kick(struct host_feed *feed);
/* May the log hold events that the feed has yet to offer? */
bool host_feed_reading(const struct host_feed *feed);
uint64_t host_cursor(const struct host *self, uint32_t group, const char *lambda);

struct host_group_status {
    uint32_t group;
    uint64_t epoch;
    const char *role;
    uint16_t leader;
    uint64_t ballot, stable, last, applied, time;
    uint64_t watches, purged_keys;
    bool settled;         /* see paxos_settled and host_group_want */
    bool votes;           /* it has forgotten nothing, or has been taken in again since */
    bool led;             /* it leads, or hears its leader */
    uint64_t lag;         /* committed entries that it lacks, by its leader's latest message */
    uint64_t members;     /* masks of nodes: who votes, by the stable log */
    uint64_t learners;    /* whom this leader feeds beside them */
    uint64_t snapshot_to; /* to whom it sends a snapshot */
    uint64_t installing;  /* this replica takes in a snapshot that ends here; 0: none */
    uint64_t ingested;    /* and has got so far */
};
void host_each_group(const struct host *self, void (*each)(void *arg, const struct host_group_status *status),
                     void *arg);
/* HLC: a fresh time, and what peers showed. */
uint64_t host_time(struct host *self);
struct hlc *host_clock(struct host *self);
/* The source of that clock's time, with its verdict on this node's wall clock and its timeline. */
const struct steady *host_steady(const struct host *self);
/* Before host_start: the timeline that a former process of this node had. */
void host_restore_timeline(struct host *self, const struct timeline_span *spans, uint32_t count);
/* The nodes whose clocks make up a majority and whose delays raise the peer timeout, as a mask. Until it is called: all
 * peers that were added. */
void host_clock_members(struct host *self, uint64_t nodes);

/* Builds and sends one reply; for env.control too. `text` becomes the body where no body is given. */
void host_reply(struct host *self, void *link, const struct wire_header *request, enum sluice_status status,
                uint32_t flags, const void *body, size_t size);
/* The same with one record; its value (NULL: none) goes out of its own buffer. */
void host_reply_record(struct host *self, void *link, const struct wire_header *request,
                       const struct wire_record *record, const char *key, const char *type, struct buf *value);
void host_set_map_epoch(struct host *self, uint64_t epoch);
/* The cluster level decides what a leader may propose and what may be sent to peers. It never falls, so a lower one
 * is ignored: after a restart, the first map can be older than the level that the data directory records. */
void host_set_level(struct host *self, uint32_t level);

struct host_figures {
    uint64_t writes, reads, watch_events, proposals, applied, peer_messages;
    uint64_t refused_busy;                                        /* requests that found the queues full */
    uint64_t snapshots_sent, snapshots_installed, snapshot_bytes; /* bytes: sent */
    uint64_t compactions;
    uint64_t repairs;        /* damaged entries that a peer gave back */
    uint64_t repairs_failed; /* times that no replica had a good copy */
    uint64_t unreadable;     /* reads that were left to others, since what finds the versions is damaged here */
    uint64_t patches;        /* settled here as a leader, those that met other writes as often as it took */
    uint64_t read_rounds;
    uint64_t late_writes;              /* late versions that were committed while this node led their shard */
    uint64_t relayed, passed_on;       /* messages that this node sent by way of another, and that it passed on */
    uint64_t staged;                   /* writes whose bodies went ahead of their entries */
    uint64_t references_sent;          /* to followers, in place of bytes */
    uint64_t references_missed;        /* that this node could not resolve */
    uint64_t triggers;                 /* events of trigger pools that were dispatched here */
    uint64_t triggers_missed;          /* by readers that had no room, one for each of them */
    uint64_t cache_hits, cache_misses; /* see struct versions_cache */
    uint64_t peer_timeout_ns;          /* the current one */
    uint64_t volatile_bytes;           /* that volatile groups hold now */
};
void host_figures(const struct host *self, struct host_figures *out);
/* Was there a read that no replica's word could mend, since what finds the versions is damaged? Others had better lead,
 * who can answer it; until then whoever has asked waits, for a while. */
bool host_unsound(const struct host *self);

#endif
