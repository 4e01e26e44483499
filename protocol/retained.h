/* Reads of all that is retained, and the pins that keep it for a backup. Frozen; they extend wire.h. */
#ifndef SLUICE_RETAINED_H
#define SLUICE_RETAINED_H

#include <string.h>

#include "protocol/wire.h"

/* The first record of a range's page, or the only one of a watch's event. It has no key. Versions up to its `time` may
 * be missing, and `operation` has the WIRE_GAP flags. */
#define WIRE_RECORD_GAP       1024U
#define WIRE_RECORD_UNORDERED 2048U /* restored from a cut, and therefore not in the order of time */
#define WIRE_RECORD_HELD      4096U /* in a range: only a hold keeps it */
#define WIRE_RECORD_DELAYED   8192U /* in a range: late only because its pipeline lagged */

#define WIRE_GAP_KEYS   1U /* a key may have vanished together with its delete */
#define WIRE_GAP_PURGED 2U /* a purge has removed versions */
#define WIRE_GAP_MEMORY 4U /* the shard has lost its memory */
#define WIRE_GAP_UNHELD 8U /* neither a hold nor a pin keeps the end of the range */

/* Kinds of wire_retain, each with one time. A pin is a hold in one shard, which the leader removes unless it is
 * repeated. */
#define WIRE_RETAIN_PIN   3U
#define WIRE_RETAIN_UNPIN 4U
/* Flags of a pin. */
#define WIRE_PIN_HISTORY 2U /* retention also waits with the earlier versions, and keeps all tombstones */
#define WIRE_PIN_RENEW   4U /* GONE if the pin has expired */
#define PIN_RENEW_MS     2000U
/* A flag of WIRE_RETAIN_HOLD: a running restore will bring every object of that time. */
#define WIRE_HOLD_RESTORED 8U

/* A kind of wire_retain from cluster level 6, without holds. The operation's key is a prefix, which from here on has
 * rules of its own: those that it had so far, and the command's. */
#define WIRE_RETAIN_SCOPE 5U
/* As wire_retain_command, with that key. */
struct wire_command *wire_retain_command_for(const char *key, size_t key_size, const struct wire_retain *retain,
                                             const struct wire_retain_rule *rules, const uint64_t *holds);

/* A flag of wire_restored: the version comes in the order of time, and versions up to `cut` may be missing. One that
 * skips numbers of its key must be alone in its command, which is UNPROCESSABLE otherwise. */
#define WIRE_RESTORED_ORDERED 4U
#define WIRE_RESTORED_FOLLOWS 8U  /* a version of a cut may follow the held versions of its key */
#define WIRE_RESTORED_DELAYED 16U /* see WIRE_RECORD_DELAYED */

/* Retention keeps a held version together with its successor, which a backup may lack. The shard then refuses the key's
 * next version with RANGE, until it has a stand-in for the successor: a tombstone of this content type, directly after
 * the hold. The next version makes the stand-in unreadable.
 *
 * A stand-in also ends a version whose successors an incremental backup lacks. From cluster level 7 it then has both
 * WIRE_RESTORED_ORDERED and WIRE_RESTORED_FOLLOWS, and reads treat the times up to its cut as missing. */
#define RESTORED_STAND_IN_TYPE "application/vnd.sluice.stand-in"

static inline bool restored_is_stand_in(bool deleted, const char *type, size_t type_size)
{
    return deleted && type_size == sizeof(RESTORED_STAND_IN_TYPE) - 1 &&
           memcmp(type, RESTORED_STAND_IN_TYPE, type_size) == 0;
}

/* A held key with a gap counts as a purged key. A shard that has this many drops its older history instead. */
#define RESTORED_HELD_GAPS_MAX 24576U

static inline bool wire_restored_in_order(const struct wire_restored *head)
{
    return head->cut == 0 || (head->flags & WIRE_RESTORED_ORDERED) != 0;
}

#endif
