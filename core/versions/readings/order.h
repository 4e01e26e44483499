/* The order of a version in a backup and after its restore; see protocol/backup/restored_order.h. */
#ifndef VERSIONS_READINGS_ORDER_H
#define VERSIONS_READINGS_ORDER_H

#include "core/versions/readings/backdated.h"
#include "protocol/backup/restored_order.h"

/* The order of a version that a backup has read. Its flags usually give it. Otherwise this searches the event-time
 * index if `is_first`, which says that the backup may lack the version before it. */
enum sluice_status versions_order_of(struct versions *self, const struct version *version, bool is_first,
                                     uint32_t *out) SLUICE_MUST_CHECK;
/* The same for a version of a cut, in which the late versions that count are ordinary readings. Updates its flags. */
enum sluice_status versions_listed_order(struct versions *self, struct version *version,
                                         uint32_t *out) SLUICE_MUST_CHECK;
/* A late version for a backup's history: with LATE_SINCE_LABEL if it counts. The result borrows from the arguments. */
const struct version *versions_label_late(const struct versions *self, const struct version *late,
                                          struct labeled_version *scratch);
/* The time in that label; 0: it has none. */
uint64_t version_late_since(const struct version *late);
/* For a restored version that was in order at its source, and is about to follow `latest` (number 0: there is none).
 * Adds VERSION_IN_ORDER unless a stored version contradicts it, or VERSION_REIMPORTED if the key has no reading. */
enum sluice_status versions_restore_order(struct versions *self, const struct version *latest, struct version *next,
                                          bool tied) SLUICE_MUST_CHECK;

/* The version that a backup carries before a listed one. */
struct carried {
    struct version version; /* with its value; the caller releases it */
    uint32_t order;
    char field[WIRE_STORED_TYPE_BYTES_MAX]; /* the content type of a renumbered copy */
};
/* For a cut at `at`, and a version whose order is neither ORDER_AFTER nor ORDER_TIED. NOT_FOUND: there is none. */
enum sluice_status versions_find_carried(struct versions *self, const struct version *listed, uint64_t at,
                                         struct carried *out) SLUICE_MUST_CHECK;
bool version_is_renumbered(const struct version *version);

/* For a cut, and a backdated version that is its key's latest there. A key's numbers have no gaps, so the cut needs all
 * versions from the current value on, to give each its own number. `*out` is the first of them. NOT_FOUND: they are
 * too many or not all retained, a hold lies among them, or the value is withdrawn; see versions_cut_for_numbers. */
enum sluice_status versions_find_tail(struct versions *self, const struct version *backdated,
                                      uint64_t *out) SLUICE_MUST_CHECK;

/* --- Cuts --- */

/* A backup lists `latest` at `cut`. Can it give the key's current value its own number? `*out` is `cut` if so, and
 * otherwise that value's commit timestamp, from which the backup then needs the history. */
enum sluice_status versions_cut_for_numbers(struct versions *self, const struct version *latest, uint64_t cut,
                                            uint64_t *out) SLUICE_MUST_CHECK;
/* A backup lists `latest` at `cut`, and has all later versions up to `at`. Could a restored store then read the key by
 * event time from `at` on? `*out` is `cut` if so, or if nothing would help, and otherwise an earlier cut to try. */
enum sluice_status versions_cut_for_readings(struct versions *self, const struct version *latest, uint64_t cut,
                                             uint64_t at, uint64_t *out) SLUICE_MUST_CHECK;

/* --- Between order.c and object_time.c --- */

/* How far a key's readings reach, up to an event time. */
struct order_reach {
    uint64_t number; /* of the last retained reading; 0: there is none, or the search has stopped before it */
    uint64_t time;   /* no retained reading is later */
    uint64_t gone;   /* no removed reading is later */
};
/* `late`: with the late versions, if they count now. */
enum sluice_status order__reach(struct versions *self, struct slice key, uint64_t until, uint64_t known, bool late,
                                struct order_reach *out) SLUICE_MUST_CHECK;

#endif
