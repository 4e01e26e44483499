/* Merges a detector's results into events: spans of time in which a label was seen without a long pause. A result is
 * [{"box": ..., "label": ..., "score": ...}, ...], or an object with that list as its member "detections". */
#ifndef CORE_BASE_DETECTIONS_H
#define CORE_BASE_DETECTIONS_H

#include "core/base/memory/buf.h"
#include "protocol/series/reading.h"

#define DETECTIONS_SLOTS 512U
/* The label of the values that are no results. It is not JSON, so no detector has it. */
#define DETECTIONS_UNREADABLE "?"
#define DETECTIONS_PICTURE    "#" /* the event that names a slice's last picture */

/* Its label follows, without padding: a JSON string or number as it was written, or nothing. Frozen. */
struct detection_event {
    uint64_t first_ns, last_ns;
    uint64_t version; /* the first with the highest score */
    float score;      /* -INFINITY: none */
    uint32_t label_size;
};
_Static_assert(sizeof(struct detection_event) == 32, "frozen layout");

/* Set the first three members, and zero the others. With hundreds of labels, an event can come out in several parts. */
struct detections {
    uint64_t pause_ns;    /* the longest within an event */
    struct bytes *events; /* is appended to, in the order of their starts */
    const char *wanted;   /* not NULL: results that cannot have this label are not parsed */
    struct bytes boxes;   /* of the current result */
    enum sluice_status status;
    uint32_t latest[DETECTIONS_SLOTS]; /* a hash table: the offset of each label in its latest event, or 0 */
};

/* If their input is not in the order of time, events come out in parts and in any order. */
enum sluice_status detections_add_result(struct detections *self, uint64_t version, uint64_t time_ns,
                                         struct json_text value);
enum sluice_status detections_add_event(struct detections *self, const struct detection_event *event,
                                        const char *label);
void detections_deinit(struct detections *self);
/* Extends a summary, which is all zero at first, to these times and this version. */
void detections_widen(struct detection_event *summary, uint64_t first_ns, uint64_t last_ns, uint64_t version);

/* Takes the next event from `rest`, and returns its label. NULL: no whole event is left. */
const char *detections_next(struct json_text *rest, struct detection_event *out);

#endif
