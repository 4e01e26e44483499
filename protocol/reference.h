/* A reference names bytes that the receiver of a message should hold already. It is only an encoding: the receiver
 * rebuilds the full command before it does anything else, or asks for the bytes. Frozen layout, little-endian. */
#ifndef SLUICE_REFERENCE_H
#define SLUICE_REFERENCE_H

#include <stdint.h>

#define REFERENCE_MAGIC     0x31524c53U /* "SLR1" */
#define REFERENCE_BYTES_MIN (16U << 10) /* a shorter value is cheaper to send than to compare and look up */

/* In a WIRE_WRITE: the body is a wire_reference, and a command that lacks its last value. `body_crc` covers the full
 * command. In a reply with AGAIN: the node does not hold that value. */
#define WIRE_FLAG_REFERENCE (1U << 28)

/* The value of one put in a log entry. A ballot has one leader, which proposes one entry for each index, so these
 * fields identify the bytes whether or not the receiver knows that the entry is committed.
 *
 * Between nodes, index 0 names a whole body that the leader has sent ahead of its entry, and `time` is its number. */
struct wire_reference {
    uint32_t magic;
    uint32_t group;
    uint64_t epoch, index, ballot, time;
    uint32_t operation;
    uint32_t size; /* without padding */
};
_Static_assert(sizeof(struct wire_reference) == 48, "frozen layout");

#endif
