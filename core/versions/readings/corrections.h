/* Which versions of a key are superseded: see protocol/event_time/corrections.h.
 *
 * Invariant: a correction supersedes only lower version numbers, and retention removes those first. So the result
 * follows from retained versions alone, all replicas agree, and no superseded reading comes back. */
#ifndef VERSIONS_READINGS_CORRECTIONS_H
#define VERSIONS_READINGS_CORRECTIONS_H

#include "core/versions/versions.h"
#include "protocol/event_time/corrections.h"
#include "protocol/stored_type.h"

/* For one read of one key, during which no entry is applied. NULL stands for a key without corrections. */
struct corrections;

/* Takes into account the corrections up to the commit timestamp `known`. Borrows the key. */
enum sluice_status corrections_create(struct versions *versions, struct slice key, uint64_t known,
                                      struct corrections **out) SLUICE_MUST_CHECK;
void corrections_destroy(struct corrections *self);
/* Call it first. A reading's first version then stands for its relabels, as it does in all events and their results. */
void corrections_ignore_relabels(struct corrections *self);
/* Is the version superseded, or part of a withdrawal? It is fastest if event times rise or fall from call to call. */
enum sluice_status corrections_hide(struct corrections *self, const struct version *version,
                                    bool *out) SLUICE_MUST_CHECK;
/* Has an import taken the place of this version with VERSION_LATE, as known at that commit timestamp? */
enum sluice_status versions_imported_again(struct versions *self, const struct version *late, uint64_t known,
                                           bool *out) SLUICE_MUST_CHECK;
/* Has the key's current value been superseded? Until another one is reinstated, it must not be restated. */
enum sluice_status versions_superseded(struct versions *self, const struct version *current,
                                       bool *out) SLUICE_MUST_CHECK;
/* How far the search for a key's newest remaining reading has come. All zero at first. */
struct remaining_search {
    uint64_t latest;       /* it starts again if the key has another latest version */
    uint64_t time, behind; /* the last version that it has passed */
};
/* That reading's number, or 0 if there is none or a deletion follows it. AGAIN: call it again. */
enum sluice_status versions_remaining(struct versions *self, struct slice key, struct remaining_search *search,
                                      uint64_t *out) SLUICE_MUST_CHECK;
/* The number of the key's value while `latest` was its latest version: that of `current`, unless it was superseded
 * then. 0: no reading remained. It is that of a copy if the original is gone, or with `prefers_copy`. */
enum sluice_status corrections__current(struct versions *self, struct slice key, const struct version *latest,
                                        const struct version *current, bool prefers_copy, uint64_t *out);
/* Is it a restatement, a reinstatement, a spare or a relabel? `*original` is the number of the version that it copies,
 * which may be a copy too; 0: retention has removed that. */
enum sluice_status versions_copied(struct versions *self, const struct version *version, bool *copies,
                                   uint64_t *original) SLUICE_MUST_CHECK;
/* The range that hides the version with this event time and number, or NULL. */
const struct withdrawn_range *corrections__withdrawal(const struct corrections *self, uint64_t time, uint64_t number);

/* These take a stored type. */
bool type_corrects(const char *field, size_t size);
bool type_withdraws(const char *field, size_t size, struct withdrawn_range *out);

bool version_is_replacement(const struct version *version);
/* The target of a revision; 0: it is none. */
uint64_t version_target(const struct version *version);

static inline bool version_is_relabel(const struct version *version)
{
    if ((version->flags & VERSION_CORRECTED) == 0 ||
        !stored_type_may_have_labels(version->content_type, version->content_type_size))
        return false;
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    return labels_relabeled(type.labels, type.labels_size) != 0;
}

static inline bool version_is_retraction(const struct version *version)
{
    return version->value_size == 0 && (version->flags & VERSION_CORRECTED) != 0 &&
           type_retracts(version->content_type, version->content_type_size);
}

/* Is it the copy of the remaining reading that precedes a withdrawal? A spare is both backdated and reinstated. */
bool version_is_spare(const struct version *version);
/* Is it a reinstatement, or the tombstone of a key without remaining readings? */
bool version_ends_withdrawal(const struct version *version);

static inline bool version_is_withdrawal(const struct version *version)
{
    struct withdrawn_range range;
    return version->object_time == WITHDRAWAL_TIME &&
           type_withdraws(version->content_type, version->content_type_size, &range);
}

/* A view of the version with SUPERSEDED_LABEL. */
struct version version_marked_superseded(const struct version *version, char field[WIRE_STORED_TYPE_BYTES_MAX]);

#endif
