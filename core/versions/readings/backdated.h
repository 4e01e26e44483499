/* Reads of keys that have history imported below their current value: see protocol/event_time/backdated.h.
 *
 * Invariants: a backdated version changes no key's current value, and of a reading and its restatements, a history
 * shows exactly one. Both follow from retained versions alone, so all replicas agree. */
#ifndef VERSIONS_READINGS_BACKDATED_H
#define VERSIONS_READINGS_BACKDATED_H

#include "core/versions/versions.h"
#include "protocol/event_time/backdated.h"
#include "protocol/stored_type.h"

static inline bool version_may_be_marked(const struct version *version)
{
    return (version->flags & (VERSION_OBJECT_TIME | VERSION_TOMBSTONE)) == VERSION_OBJECT_TIME &&
           stored_type_may_have_labels(version->content_type, version->content_type_size);
}

/* The state machine flags a plain put. Other writers know the current value, and label their puts. */
static inline bool version_is_backdated(const struct version *version)
{
    if ((version->flags & VERSION_BACKDATED) != 0)
        return true;
    if (!version_may_be_marked(version))
        return false;
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    return labels_backdated(type.labels, type.labels_size);
}

/* A tombstone can be restated too. */
static inline bool version_is_restated(const struct version *version)
{
    if ((version->flags & VERSION_OBJECT_TIME) == 0 ||
        !stored_type_may_have_labels(version->content_type, version->content_type_size))
        return false;
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    return labels_restated(type.labels, type.labels_size, version->object_time);
}

bool backdated__deletes(const struct version *version);

/* See DELETES_LABEL. */
static inline bool version_is_late_delete(const struct version *version)
{
    return version->value_size == 0 && version_may_be_marked(version) && backdated__deletes(version);
}

/* The version as a history shows it, with a late delete as a tombstone. The result borrows from both arguments. */
static inline const struct version *version_as_reading(const struct version *version, struct version *scratch)
{
    if (!version_is_late_delete(version))
        return version;
    *scratch = *version;
    scratch->flags |= VERSION_TOMBSTONE;
    return scratch;
}

struct labeled_version {
    struct version version;
    char type[WIRE_STORED_TYPE_BYTES_MAX];
};
/* The version with that label, which is empty for the value 0. The result borrows from `version` and `scratch`. */
const struct version *version_with_mark(const struct version *version, const char *name, uint64_t value,
                                        struct labeled_version *scratch);

/* The version as readers see it, with VERSION_BACKDATED as a label. The result borrows from both arguments. */
static inline const struct version *version_labeled(const struct version *version, struct labeled_version *scratch)
{
    return (version->flags & VERSION_BACKDATED) == 0 ? version
                                                     : version_with_mark(version, BACKDATED_LABEL, 0, scratch);
}

/* The key's current value while version `number` was its latest: the last one up to there that is not backdated, or
 * `number` itself if that value is no longer retained. It is a tombstone if the state machine has backdated the version
 * after that. */
enum sluice_status versions_current(struct versions *self, struct slice key, uint64_t number, bool with_value,
                                    struct version *out) SLUICE_MUST_CHECK;
/* What reads show while a backdated version is its key's latest: that value or, if a correction has superseded it, the
 * newest remaining reading or else a tombstone. GONE: retention has removed the value. */
enum sluice_status versions_shown(struct versions *self, struct slice key, const struct version *backdated,
                                  bool with_value, struct version *out) SLUICE_MUST_CHECK;
/* Replaces a version that has been read by what reads show. On failure, `version` is released. */
enum sluice_status versions_to_current(struct versions *self, struct slice key, bool with_value,
                                       struct version *version) SLUICE_MUST_CHECK;
/* Relabels a backdated reading that has become the current value. On failure, `version` is released. */
enum sluice_status version_reinstate(struct version *version) SLUICE_MUST_CHECK;
/* What reads show, under the backdated version's number and commit timestamp. A large value keeps its own. */
enum sluice_status versions_current_as(struct versions *self, const struct version *backdated, bool with_value,
                                       struct version *out) SLUICE_MUST_CHECK;

/* The version that a copy of versions has as the key's value at a hold, whose latest version is backdated. */
struct held_value {
    uint64_t number;   /* that of the backdated version itself: no earlier one can be it; see versions_current_as */
    bool is_withdrawn; /* the current value is, so this is the remaining reading or the withdrawal's spare */
};
/* The copy may have versions of the key from before `from`, so an earlier reading cannot replace a withdrawn value. */
enum sluice_status versions_find_held(struct versions *self, const struct version *backdated, uint64_t from,
                                      struct held_value *out) SLUICE_MUST_CHECK;
/* That version with its value, which is not backdated. */
enum sluice_status versions_held_value(struct versions *self, const struct version *backdated, uint64_t from,
                                       struct version *out) SLUICE_MUST_CHECK;
/* Has the key's current value this event time? It costs less than versions_current during a long import. */
enum sluice_status versions_current_is_at(struct versions *self, struct slice key, uint64_t time,
                                          bool *out) SLUICE_MUST_CHECK;
/* Of a restated version: does the key's history have the reading before it too? */
enum sluice_status versions_repeats(struct versions *self, const struct version *restated, bool *out) SLUICE_MUST_CHECK;
/* As versions_count_ties, without such repetitions and superseded versions. */
enum sluice_status versions_count_readings(struct versions *self, struct slice key, uint64_t time, uint32_t limit,
                                           uint32_t *out) SLUICE_MUST_CHECK;

/* The number of the last version up to `number` that is not backdated; 0: it is not retained, or is a tombstone that no
 * flagged version follows. NOT_FOUND: the key's history has no version up to there. It costs little while a run of
 * backdated versions grows. */
enum sluice_status current__in_history(struct versions *self, struct slice key, uint64_t number, uint64_t *out);

/* --- Between coverage.c and object_time.c --- */

/* For event times at which retention may have removed versions. GONE, unless imports cover the time or the range. */
enum sluice_status coverage__read(struct versions *self, struct slice key, uint64_t time, uint64_t known, bool delayed,
                                  bool with_value, struct version *out);
enum sluice_status coverage__check(struct versions *self, struct slice key, uint64_t from, uint64_t to, uint64_t known);
/* The number and event time of the last retained reading up to `time`. GONE: there is none nearby. */
enum sluice_status coverage__nearest(struct versions *self, struct slice key, uint64_t time, uint64_t known,
                                     bool delayed, uint64_t *number, uint64_t *found);

#endif
