/* The labels with which a write stores history below a key's current value. Frozen.
 * They are labels so that backups and mirrors carry them unchanged. See docs/design/imports.md. */
#ifndef PROTOCOL_BACKDATED_H
#define PROTOCOL_BACKDATED_H

#include "protocol/stored_labels.h"

/* The version is a reading, but not the key's current value. The label's value is empty, or its coverage. */
#define BACKDATED_LABEL "sluice/backdated"
/* The version is the key's current value, but not a new reading. The label's value is the version's event time. */
#define RESTATED_LABEL "sluice/restated"
/* In the history of a copy of versions, and after its restore: this late version of an earlier release has counted
 * since that commit timestamp. */
#define LATE_SINCE_LABEL "sluice/counted"

/* On an empty backdated version: as a reading, it is a delete. A tombstone would delete the key's current value. */
#define DELETES_LABEL "sluice/deletes"

/* Smaller event times come from relative clocks, which start again and so do not tell the past from the present. */
#define BACKDATED_ABSOLUTE_NS UINT64_C(10000000000000000)
/* Two clocks that differ by more are not both right. */
#define BACKDATED_SKEW_NS UINT64_C(60000000000)
/* A live writer's event times lag by less than this. */
#define BACKDATED_LIVE_NS UINT64_C(3600000000000)

/* The event times whose readings are all retained as long as this version is, because none was committed before it.
 * The label has these numbers with hyphens between them, or only the first if the next three are that one, 0, 0. */
struct coverage {
    uint64_t span_end; /* of its import, if the version precedes the key's history; otherwise 0 */
    uint64_t end;      /* it covers the times from its own until before this one */
    uint64_t flags;
    uint64_t lead;  /* and those less than this before its own */
    uint64_t since; /* a commit timestamp up to those of all later readings in its span, or 0 */
    uint64_t fall;  /* not 0: its import has stored all readings from this time down to its own, in that order */
};
#define COVERAGE_TIED   1U /* it does not cover its own time */
#define COVERAGE_CLOSED 2U /* an earlier version follows soon, so the pause after `end` is not covered */
#define COVERAGE_SOLE   4U /* the time `end` had one reading */
/* Otherwise, a pause of so many sampling intervals between two imports is no gap. */
#define COVERAGE_SEAM_INTERVALS 4U

bool labels_backdated(const char *labels, size_t size);
/* All zero if they have none. */
struct coverage labels_coverage(const char *labels, size_t size);
bool labels_restated(const char *labels, size_t size, uint64_t event_time);
/* Valid labels without these and those of corrections.h, so that a write which passes labels on is an ordinary
 * one. Updates `*size`, and returns `labels` or the text of `scratch`. */
const char *labels_unmarked(const char *labels, size_t *size, struct sluice_labels *scratch);
/* The labels with only this one of them, which is empty for the value 0. False: they are invalid. */
bool labels_mark(const char *labels, size_t size, const char *name, uint64_t value, struct stored_labels *out);
/* The same with any value. */
bool labels_mark_text(const char *labels, size_t size, const char *name, const char *value, struct stored_labels *out);
/* The same for an import's BACKDATED_LABEL, which counts toward the limits. False: it does not fit. */
bool labels_backdate(const char *labels, size_t size, const struct coverage *coverage, struct stored_labels *out);

/* The number in a label's value; 0: there is none. */
uint64_t labels_number(const char *labels, size_t size, const char *name);

/* In the if_version of a put without a condition: it becomes the current value whatever its event time. */
#define WIRE_PUT_CURRENT (UINT64_C(1) << 61)
/* Frames come in decode order, in which event times do not always rise. They are never backdated. */
bool type_is_video_frame(const char *type, size_t size);
/* Given the times of a key's current value: the event time below which a record is backdated. */
uint64_t backdated_below(uint64_t event_time, uint64_t commit_time);
/* Is a plain put with this event time backdated? */
bool backdates_put(uint64_t time, uint64_t current_event_time, uint64_t current_commit_time);

#endif
