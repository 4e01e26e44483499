/* The puts of a bulk write. Their conditions let a client keep many versions of one key in flight, and repeat them
 * at any later time, without any new replicated state. See client/bulk/README.md. */
#ifndef PROTOCOL_BULK_H
#define PROTOCOL_BULK_H

#include "protocol/wire.h"

/* A flag of puts, whose if_version is then a bulk_condition. For deletes, this bit is WIRE_EXPIRED. */
#define WIRE_BULK WIRE_EXPIRED
/* Versions of one key with one event time. It bounds the work of applying a put. */
#define BULK_TIES_MAX 1024U

/* The outcomes of a condition that fails. */
#define BULK_OUT_OF_TURN SLUICE_CONFLICT
#define BULK_TIME_TAKEN  SLUICE_CONDITION_FAILED
#define BULK_LATE        SLUICE_RANGE
#define BULK_NOT_CURRENT SLUICE_UNSUPPORTED_MEDIA  /* the key's state is not as the put assumes */
#define BULK_NO_ROOM     SLUICE_METHOD_NOT_ALLOWED /* the leader's own: see bulk_room */

/* What an old record may take in a shard that has a limit in bytes. */
enum bulk_room {
    BULK_ROOM_FREE,
    BULK_ROOM_OLDER, /* also the place of older readings */
    BULK_ROOM_ANY,
    BULK_ROOM_SPARED /* any, but a withdrawal of the current value is out of turn unless it directly follows a spare */
};

struct bulk_condition {
    uint64_t follows; /* not 0: the client's command that is so many sequence numbers earlier must have succeeded */
    uint32_t ties;    /* the key may have at most so many versions with this event time; below BULK_TIES_MAX */
    bool backfill;    /* it is history, and so not late */
    /* A put with BACKDATED_LABEL needs a current value, and any other must not be older than
     * that. The remaining fields need this one. */
    bool guarded;
    bool restates; /* instead of all that: version `follows` is the current value, and backdated versions follow it */
    bool mirrored; /* with `restates`: the put has the source time of the key's latest version */
    uint32_t ceiling; /* without `restates`, and not 0: see bulk_ceiling */
    enum bulk_room room;
};

#define BULK_FOLLOWS_MAX  0xffffffU /* of a guarded put that does not restate */
#define BULK_CEILING_SPAN (1U << 22)

/* The condition that a put gets at most this version number, which must be within BULK_CEILING_SPAN of the latest. */
static inline uint32_t bulk_ceiling(uint64_t number)
{
    return 2 * BULK_CEILING_SPAN | (uint32_t)number % (2 * BULK_CEILING_SPAN);
}

static inline bool bulk_ceiling_admits(uint32_t ceiling, uint64_t number)
{
    return ceiling == 0 || ((ceiling - number) & BULK_CEILING_SPAN) == 0;
}

/* Frozen: bits 0 to 9, 10, 11 to 58, 59 and 60, 61, and 62. A restatement has `mirrored` in bit 0, and another guarded
 * put has `ceiling` in bits 35 to 58. */
static inline uint64_t bulk_condition_pack(struct bulk_condition condition)
{
    return condition.ties | condition.mirrored | (uint64_t)condition.backfill << 10 | condition.follows << 11 |
           (uint64_t)condition.ceiling << 35 | (uint64_t)condition.room << 59 | (uint64_t)condition.restates << 61 |
           (uint64_t)condition.guarded << 62;
}

static inline struct bulk_condition bulk_condition_of(const struct wire_operation *operation)
{
    const uint64_t bits = operation->if_version, middle = bits << 5 >> 16;
    const bool has_ceiling = bits >> 61 == 2;
    return (struct bulk_condition){.ties = bits % BULK_TIES_MAX,
                                   .backfill = (bits >> 10 & 1) != 0,
                                   .follows = has_ceiling ? middle & BULK_FOLLOWS_MAX : middle,
                                   .ceiling = has_ceiling ? (uint32_t)(middle >> 24) : 0,
                                   .room = (enum bulk_room)(bits >> 59 & 3),
                                   .restates = bits >> 61 == 3,
                                   .mirrored = bits >> 61 == 3 && (bits & 1) != 0,
                                   .guarded = bits >> 62 == 1};
}
_Static_assert(BULK_TIES_MAX == 1U << 10, "frozen layout");

/* With this bit in if_version, a put belongs to a pipeline and not to a bulk write. It is an ordinary put whose only
 * condition is `follows`, which is in the low 32 bits. */
#define BULK_PIPELINED (UINT64_C(1) << 63)

/* Can the put name a predecessor? */
static inline bool wire_is_chained(const struct wire_operation *operation)
{
    return (operation->flags & WIRE_BULK) != 0 && operation->kind == WIRE_PUT;
}

static inline bool wire_is_pipelined(const struct wire_operation *operation)
{
    return wire_is_chained(operation) && (operation->if_version & BULK_PIPELINED) != 0;
}

static inline bool wire_is_bulk(const struct wire_operation *operation)
{
    return wire_is_chained(operation) && !wire_is_pipelined(operation);
}

#endif
