/* Reservations of keys, from cluster level 4 on. Frozen layouts, little-endian.
 *
 * All reservations are in a hash table of fixed size, whose slots are the objects RESERVATION_PREFIX "NUMBER" of one
 * volatile pool. A slot is read and then written conditionally, and each write drops the slot's expired entries. The
 * table therefore needs no tombstones, no TTL and no collector, and its size has a bound. */
#ifndef SLUICE_PROTOCOL_RESERVATION_H
#define SLUICE_PROTOCOL_RESERVATION_H

#include <stdint.h>

#define RESERVATION_LEVEL        4u
#define RESERVATION_FORMAT       1u
#define RESERVATION_POOL         "_sluice/reservations"
#define RESERVATION_PREFIX       RESERVATION_POOL "/"
#define RESERVATION_SLOTS        1024u
#define RESERVATION_SLOT_ENTRIES 128u
#define RESERVATION_SLOT_SHARE   16u /* entries that one subject may have in a slot */

/* Each name is the beginning of its SHA-256. The first two bytes of `key` choose the slot. */
struct reservation_entry {
    uint8_t key[16];
    uint8_t holder[16];
    uint8_t subject[8];
    uint64_t expires_ns; /* cluster time */
};
_Static_assert(sizeof(struct reservation_entry) == 48, "gateways of different releases share it");

/* The value of a slot ends after `count` entries. */
struct reservation_slot {
    uint32_t format;
    uint32_t count;
    struct reservation_entry entries[RESERVATION_SLOT_ENTRIES];
};
_Static_assert(sizeof(struct reservation_slot) == 8 + 48 * RESERVATION_SLOT_ENTRIES, "no padding");

#endif
