/* What a backup says about the event times of the versions that it leaves out. Frozen.
 *
 * A restored version is its key's reading only where no missing version can have been. Its *order* bounds the event
 * times of the key's earlier versions. It is the top byte of the version's origin tag (protocol/lambda/restored.h),
 * which the release of level 6 ignores.
 *
 * A listed version that is late or out of order is not its key's last reading, so a backup *carries* that reading with
 * it. A key's numbers have no gaps. Unless the reading directly precedes the listed version, the backup therefore has a
 * *renumbered copy*: it takes the preceding version's number and commit timestamp, and is backdated, so that it is
 * never the key's current value. If a hold keeps the preceding version, that one carries the reading instead.
 *
 * If the listed version is backdated, the backup carries its *tail* instead: the key's current value and all versions
 * since, under their own numbers. If the tail does not fit, its pool gets an earlier cut.
 *
 * If that is not enough for the reads at and after the backup's time, a pool with a lateness gets one too. */
#ifndef PROTOCOL_RESTORED_ORDER_H
#define PROTOCOL_RESTORED_ORDER_H

#include "protocol/wire.h"

/* In place of the time from which a backup's range or listing has origin tags: the records have orders, but no origin
 * tags. */
#define ORDER_WITHOUT_TAGS UINT64_MAX

/* The value of a renumbered copy's BACKDATED_LABEL is this letter and the original's number. */
#define RENUMBERED_LETTER 'v'

#define ORDER_UNKNOWN 0U /* the earlier event times are presumed not to be after the version's commit timestamp */
#define ORDER_AFTER   1U /* they are all before its event time; if it is late or a withdrawal, there are none */
#define ORDER_TIED    2U /* none is after its event time */
/* Any higher value is a class C. Some earlier event times lead the commit timestamp, by less than 2^(C+1) ns. Unless
 * ORDER_NEAR is set too, they lead it by at least 2^C ns. */
#define ORDER_CLASS_MIN 3U
#define ORDER_CLASS     63U
#define ORDER_NEAR      64U
/* Added by a restore, and not part of a backup: the version's pool had lost no key altogether. */
#define ORDER_ALL_KEYS 128U

#define ORDER_TAG_SHIFT 56
#define ORDER_TAG_MASK  (UINT64_MAX << ORDER_TAG_SHIFT)

static inline uint64_t order_tag(uint32_t order)
{
    return (uint64_t)order << ORDER_TAG_SHIFT;
}

/* Flags of wire_restored. A class is in the upper byte of the operation's `reserved`. */
#define WIRE_RESTORED_IN_ORDER 32U
#define WIRE_RESTORED_TIED     64U
#define WIRE_RESTORED_ALL_KEYS 128U
#define WIRE_RESTORED_CLASS    0x7f00U
/* Also there: the rule that closes a gap after a held version spares the carried readings. */
#define WIRE_RESTORED_SPARES 0x8000U

static inline void restored_set_order(struct wire_operation *operation, struct wire_restored *head, uint64_t tag)
{
    const uint32_t byte = (uint32_t)(tag >> ORDER_TAG_SHIFT);
    const uint32_t order = byte & ~ORDER_ALL_KEYS;
    head->flags |= (byte & ORDER_ALL_KEYS) != 0 ? WIRE_RESTORED_ALL_KEYS : 0;
    if (order == ORDER_AFTER || order == ORDER_TIED)
        head->flags |= WIRE_RESTORED_IN_ORDER | (order == ORDER_TIED ? WIRE_RESTORED_TIED : 0);
    else
        operation->reserved = (uint16_t)(order << 8);
    operation->reserved |= WIRE_RESTORED_SPARES;
}

/* The class with its flag ORDER_NEAR, or 0. */
static inline uint32_t restored_lead(const struct wire_operation *operation)
{
    return (operation->reserved & WIRE_RESTORED_CLASS) >> 8;
}

#endif
