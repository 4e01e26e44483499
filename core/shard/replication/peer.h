/* What core nodes say to each other: consensus messages of a group with their values, beats of the pair, and map
 * changes on their way to the map group's leader. Frozen layout, little-endian. */
#ifndef SHARD_PEER_H
#define SHARD_PEER_H

#include "core/clock/steady.h"
#include "core/consensus/paxos.h"
#include "core/versions/entry.h"
#include "protocol/reference.h"
#include "protocol/release.h"

#define PEER_MAGIC   0x5053u /* "SP" */
#define PEER_VERSION sluice_release.peer

/* A node understands these versions of what follows, says so in its beats, and speaks to each peer in the highest one
 * that both understand; with a peer whose range does not meet this one it does not speak, and says so in its log. Beats
 * are sent in the lowest version, so that two nodes always learn each other's range. */
#define PEER_VERSION_MIN sluice_release.peer_min

/* The lowest version in a header. 0.7.0 puts it on heartbeats and greetings, and on all else until it has heard its
 * peer. The layouts are those of version 5. */
constexpr uint8_t PEER_HEADER_VERSION_MIN = 2;

/* In a snapshot, the flag of a placeholder's versions. It has the bit of VERSION_BACKDATED, which therefore travels in
 * that of VERSION_DELTA: only a patch is a delta, and none is backdated. */
#define PEER_MADE_LOST      256u
#define PEER_MADE_BACKDATED 2u

/* Kinds from PEER_KIND_NODE on are between nodes, not of a shard. */
enum peer_kind {
    PEER_PAIRS = 1, /* struct peer_pairs, then struct peer_clock */
    PEER_PAXOS = 2,
    PEER_MAP_CHANGE = 3,
    PEER_SNAPSHOT = 4,     /* struct peer_snapshot, and what its type says */
    PEER_SNAPSHOT_ACK = 5, /* struct peer_snapshot_ack */
    PEER_REPAIR_ASK = 6,   /* struct peer_repair: this stable entry is damaged here; give it to me */
    PEER_REPAIR = 7,       /* struct peer_repair, then the entry with its header, unless no good copy is left */
    PEER_RELAY = 8,        /* struct peer_relay, then what is to be passed on */
    PEER_MEMORY = 9,       /* struct peer_memory */
    PEER_QUOTA = 10,       /* one or more struct peer_quota */
    PEER_DISK = 30,        /* an enum disk_pressure in 8 bytes */
    PEER_BACKLOG = 20,     /* one or more struct backlog */
    PEER_BODY = 40,        /* struct peer_body */
    PEER_SCRUB = 50,       /* see scrub/message.h */
    PEER_KIND_NODE = 64,
    PEER_KIND_REACH = 96, /* node/status/ready.c; the kinds below it are core/cluster's */
};

struct peer_header {
    uint16_t magic; /* see peer_magic */
    uint8_t version;
    uint8_t kind; /* enum peer_kind */
    uint32_t group;
    uint64_t time;      /* sender's HLC */
    uint32_t head_size; /* bytes behind the header that `crc` covers; entries have checksums of their own */
    uint32_t
        crc; /* CRC32C of the header up to here, then of those bytes: a network's checksum is too weak for a vote */
};
_Static_assert(sizeof(struct peer_header) == 24, "frozen layout");

/* A restored shard has the number and epoch of a discarded one, so its messages add the count of restores. */
static inline uint16_t peer_magic(uint32_t group, uint64_t restores)
{
    return (uint16_t)(PEER_MAGIC + (group != 0 ? restores : 0));
}

struct peer_pairs {
    uint64_t incarnation, peer_incarnation, sent_ns, lease_ns, ceiling, defections;
    uint32_t type;
    uint8_t version_min, version_max; /* that the sender understands */
    uint16_t reserved;
};
_Static_assert(sizeof(struct peer_pairs) == 56, "frozen layout");

/* The sender's clocks. Only `span_count` spans are sent. */
struct peer_clock {
    uint64_t wall;  /* as its operating system has it */
    uint64_t time;  /* its cluster time */
    uint32_t state; /* enum steady_state */
    uint32_t span_count;
    struct timeline_span spans[TIMELINE_SPANS_MAX]; /* its timeline, now and then */
};
_Static_assert(offsetof(struct peer_clock, spans) == 24, "frozen layout");

static inline size_t peer_clock_size(uint32_t span_count)
{
    return offsetof(struct peer_clock, spans) + span_count * sizeof(struct timeline_span);
}

/* Followed by entry_count × (struct entry_header, body, padding to 8). In an ACCEPT, a struct wire_reference may
 * precede a header. The body then lacks its end: the bytes that the reference names, and their padding. */
struct peer_paxos {
    uint8_t type;
    uint8_t granted;
    uint8_t learner;
    uint8_t lost;
    uint32_t entry_count;
    uint64_t epoch, ballot, first, last, stable, received, persisted;
    uint64_t incarnation, peer_incarnation, instance, since, whole_from;
    uint64_t defections, ceiling, closed_time, closed_index, stable_opened; /* ceiling: see peer.c */
    uint64_t read, transfer;
};
_Static_assert(sizeof(struct peer_paxos) == 160, "frozen layout");

/* A snapshot on its way: the stable entries that are still kept, in order, then the facts of the state machine as of
 * its end. Everything in it is chosen, so the next leader can go on with it. The receiver says how far it is; that
 * is where the sender goes on, after a break too. */
enum peer_snapshot_type {
    PEER_SNAPSHOT_BEGIN = 1, /* where do you stand? */
    PEER_SNAPSHOT_ENTRIES =
        2,                    /* `count` entries of first … upto, and none else of those is kept: each a header, its
                                 body padded to 8, and its versions: how many numbers (8 bytes; 0, or one an operation),
                                 then what each operation made (8 bytes, see peer_made; 0: none that is kept) */
    PEER_SNAPSHOT_FINISH = 3, /* that was all, as of `upto`: say when it is installed */
    PEER_SNAPSHOT_FACTS = 4,  /* `count` facts as of `upto`, that begin at byte `first` of all facts: each struct
                                 peer_fact, name and value, padded to 8 */
    /* After the entries up to `upto`: a page of the list `first` (core/versions/replication/survivors.h), the `count`th
     * sent. The FINISH then names that list in `first`. */
    PEER_SNAPSHOT_SURVIVORS = 5,
    /* The committed struct versions_retention, by which the receiver may drop what it holds. It gets no response. */
    PEER_SNAPSHOT_RULES = 6,
};
struct peer_snapshot {
    uint32_t type;
    uint32_t count;
    uint64_t epoch;
    uint64_t id;           /* of this transfer */
    uint64_t first, upto;  /* BEGIN: first: what came under another ballot than this does not count; 0: all does */
    uint64_t end;          /* where it ends as far as is known by now; for status alone */
    uint64_t time, opened; /* FINISH: of the entry `upto` */
    uint64_t facts_size;   /* FINISH: bytes of all facts. ENTRIES: bytes of the deduplication
                              records of these revisions, which precede the entries */
};
_Static_assert(sizeof(struct peer_snapshot) == 72, "frozen layout");

/* A version's number, and above it its flags: some follow from what came before it, and that need not be kept. */
static inline uint64_t peer_made(uint64_t version, uint32_t flags)
{
    return version | (uint64_t)flags << 48;
}
static inline uint64_t peer_made_version(uint64_t made)
{
    return made & ((UINT64_C(1) << 48) - 1);
}
static inline uint32_t peer_made_flags(uint64_t made)
{
    return (uint32_t)(made >> 48);
}

struct peer_fact {
    uint32_t name_size, value_size;
};
_Static_assert(sizeof(struct peer_fact) == 8, "frozen layout");

/* More than any group has: answers, sessions and cursors are bounded. */
#define PEER_FACTS_BYTES_MAX (UINT64_C(16) << 30) /* each stalled feed of a lambda can hold an outbox of 64 MiB */

enum peer_snapshot_state {
    PEER_SNAPSHOT_GOING = 0,
    PEER_SNAPSHOT_BEHIND = 1, /* something before that is missing: go on from here */
    PEER_SNAPSHOT_INSTALLED = 2,
    /* About the page of survivors whose `count` is in `facts`: */
    PEER_SNAPSHOT_PAGE_AGAIN = 3,
    PEER_SNAPSHOT_PAGE_TAKEN = 4,
    PEER_SNAPSHOT_LIST_TAKEN = 5, /* no further page is needed */
    PEER_SNAPSHOT_LIST_LOST = 6,  /* begin the list again; also in response to a FINISH */
};
struct peer_snapshot_ack {
    uint64_t epoch;
    uint64_t id;
    uint64_t position; /* everything that is kept up to here is held */
    uint64_t facts;    /* bytes of this transfer's facts that are held */
    uint32_t status;   /* enum sluice_status: OK; anything else ends the transfer */
    uint32_t state;    /* enum peer_snapshot_state */
};
_Static_assert(sizeof(struct peer_snapshot_ack) == 40, "frozen layout");

/* What the sender's volatile groups hold, and its budget for them. */
struct peer_memory {
    uint64_t bytes, bytes_max;
    uint64_t needed_from; /* the earliest origin of its unfinished lambda events; 0: it has none */
};
_Static_assert(sizeof(struct peer_memory) == 24, "frozen layout");

/* What a shard that the sender leads stores below a quota's prefix. */
struct peer_quota {
    uint64_t quota; /* its ID */
    uint64_t epoch; /* the shard's */
    uint64_t bytes, objects;
    uint32_t shard;
    uint32_t counted; /* 0: the first count has not ended, and these are lower bounds */
};
_Static_assert(sizeof(struct peer_quota) == 40, "frozen layout");

struct peer_repair {
    uint64_t epoch;
    uint64_t revision;
};
_Static_assert(sizeof(struct peer_repair) == 16, "frozen layout");

/* A leader's message for `node`, which its receiver passes on to that one as it is: `size` bytes, a peer_header first.
 * Then one for the receiver itself, `own_size` bytes, or none. Then the value with which both end, or none. It is
 * passed on once, by who has it from `from`. */
struct peer_relay {
    uint16_t from; /* the leader */
    uint16_t node;
    uint32_t size;
    uint32_t own_size;
    uint32_t reserved;
};
_Static_assert(sizeof(struct peer_relay) == 16, "frozen layout");

/* About a body that travels apart from its entry: see core/shard/bodies. */
enum peer_body_type {
    /* From the leader, in order: */
    PEER_BODY_AHEAD = 1,  /* a command follows, which a later entry will refer to */
    PEER_BODY_DROP = 2,   /* no entry will */
    PEER_BODY_PASSED = 3, /* the response to ASK: the body has arrived, or is lost */
    /* From a follower: */
    PEER_BODY_HELD = 4, /* and synced, where the shard is persistent */
    PEER_BODY_DECLINED = 5,
    PEER_BODY_ASK = 6,
    PEER_BODY_MISSING = 7, /* `number` is the index of an entry that it needs in full */
};
struct peer_body {
    uint32_t type;
    uint32_t crc; /* AHEAD: CRC32C of the command */
    uint64_t epoch, ballot;
    uint64_t number; /* rises within a ballot */
};
_Static_assert(sizeof(struct peer_body) == 32, "frozen layout");

/* Fills in head_size and crc; `head` is what follows the header, without entries. */
void peer_header_seal(struct peer_header *self, const void *head, size_t size);
/* CORRUPT where header or head are not what the sender sealed. `data` is what follows the header. */
enum sluice_status peer_header_check(const struct peer_header *self, const void *data, size_t size) SLUICE_MUST_CHECK;

void peer_pairs_write(const struct pairs_message *message, struct peer_pairs *out);
/* INVALID for what is not a beat. */
enum sluice_status peer_pairs_read(const void *data, size_t size, uint64_t time,
                                   struct pairs_message *out) SLUICE_MUST_CHECK;

/* Reads what follows the struct peer_pairs. INVALID. */
enum sluice_status peer_clock_read(const void *data, size_t size, struct peer_clock *out) SLUICE_MUST_CHECK;

void peer_paxos_write(const struct paxos_message *message, struct peer_paxos *out);
/* Which versions of the protocol the sender of a beat understands; 0 to 0 if the beat is too short. */
void peer_pairs_versions(const void *data, size_t size, uint8_t *min, uint8_t *max);
/* The highest version of `min` … `max` that this node understands too; 0: none. */
uint8_t peer_version_agreed(uint8_t min, uint8_t max);

/* What a members entry says; false where it is none, or malformed. */
bool peer_members(const struct entry *entry, struct entry_members *out);
/* Fills `out` and copies the bodies into fresh buffers: `entries` holds PAXOS_MESSAGE_ENTRIES_MAX, out->entry_count of
 * them come with a reference each, also on failure after which *count says how many must be released. CORRUPT where a
 * checksum fails; INVALID for a malformed message. `payload`: NULL, or the last entry's body, which came by itself and
 * of which a reference is taken. */
enum sluice_status peer_paxos_read(const void *data, size_t size, struct buf *payload, uint32_t group, uint16_t from,
                                   struct paxos_message *out, struct entry *entries, uint32_t *count) SLUICE_MUST_CHECK;

/* Returns `head` followed by the bytes that the reference names, with a reference; NULL unless that has the checksum
 * `crc`. The first `earlier` entries of the message have been read. */
typedef struct buf *(*peer_resolve)(void *arg, const struct wire_reference *reference, struct slice head, uint32_t crc,
                                    uint32_t earlier);
/* peer_paxos_read for a message that may have references. NOT_FOUND: it is an ACCEPT whose first *count entries are
 * good, and whose next one was not resolved. */
enum sluice_status peer_paxos_resolve(const void *data, size_t size, struct buf *payload, uint32_t group, uint16_t from,
                                      peer_resolve resolve, void *arg, struct paxos_message *out, struct entry *entries,
                                      uint32_t *count) SLUICE_MUST_CHECK;
/* INVALID unless `data` begins with a reference. */
enum sluice_status peer_reference_read(const void *data, size_t size, struct wire_reference *out) SLUICE_MUST_CHECK;
/* `*body`: a valid command with a reference for PEER_BODY_AHEAD, else NULL. INVALID, CORRUPT, MEMORY. */
enum sluice_status peer_body_read(const void *data, size_t size, struct buf *payload, struct peer_body *out,
                                  struct buf **body) SLUICE_MUST_CHECK;

/* `rest`: bytes of the value that stand at the end of `data`. INVALID. */
enum sluice_status peer_relay_read(const void *data, size_t size, struct peer_relay *out,
                                   size_t *rest) SLUICE_MUST_CHECK;

enum sluice_status peer_snapshot_read(const void *data, size_t size, struct peer_snapshot *out) SLUICE_MUST_CHECK;
enum sluice_status peer_snapshot_ack_read(const void *data, size_t size,
                                          struct peer_snapshot_ack *out) SLUICE_MUST_CHECK;

/* Walks what follows a peer_snapshot: *offset counts from its end. OK fills the output; the entry's body is a fresh
 * buffer with one reference. INVALID, CORRUPT or MEMORY otherwise. */
enum sluice_status peer_snapshot_entry(const void *data, size_t size, size_t *offset,
                                       struct entry *out) SLUICE_MUST_CHECK;
/* The numbers of its versions, that follow it; *count of them, at `*numbers`, 8 bytes each. INVALID. */
enum sluice_status peer_snapshot_numbers(const void *data, size_t size, size_t *offset, const uint8_t **numbers,
                                         uint32_t *count) SLUICE_MUST_CHECK;
/* Walks facts in the same way; name and value are borrowed from `data`. INVALID. */
enum sluice_status peer_snapshot_fact(const void *data, size_t size, size_t *offset, struct slice *name,
                                      struct slice *value) SLUICE_MUST_CHECK;
/* One entry with its header, alone to the end of `data`; its body is a fresh buffer, or `payload` as above. */
enum sluice_status peer_entry_read(const void *data, size_t size, struct buf *payload,
                                   struct entry *out) SLUICE_MUST_CHECK;

#endif
