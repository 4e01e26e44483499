/* The two labels with which a bulk write stores history below a key's current value. Frozen, from BACKDATED_LEVEL on.
 * They are labels so that backups and mirrors carry them unchanged. See docs/design/imports.md. */
#ifndef PROTOCOL_BACKDATED_H
#define PROTOCOL_BACKDATED_H

#include "api/sluice_labels.h"

#define BACKDATED_LEVEL 6U
/* The version is a reading, but not the key's current value. The label's value is empty, or the event time before which
 * the import stands in for readings that retention has removed. */
#define BACKDATED_LABEL "sluice/backdated"
/* The version is the key's current value, but not a new reading. The label's value is the version's event time. */
#define RESTATED_LABEL "sluice/restated"

/* Smaller event times come from relative clocks, which start again and so do not tell the past from the present. */
#define BACKDATED_ABSOLUTE_NS UINT64_C(10000000000000000)
/* A live writer's event times lag by less than this. */
#define BACKDATED_LIVE_NS UINT64_C(3600000000000)

bool labels_backdated(const char *labels, size_t size);
/* The value of BACKDATED_LABEL, or 0. */
uint64_t labels_backdated_until(const char *labels, size_t size);
bool labels_restated(const char *labels, size_t size, uint64_t event_time);
/* Valid labels without those two and those of corrections.h, so that a write which passes labels on is an ordinary
 * one. Updates `*size`, and returns `labels` or the text of `scratch`. */
const char *labels_unmarked(const char *labels, size_t *size, struct sluice_labels *scratch);
/* The labels with only this one of them, which is empty for the value 0. False: it does not fit. */
bool labels_mark(const char *labels, size_t size, const char *name, uint64_t value, struct sluice_labels *out);

/* Given the times of a key's current value: the event time below which a record is backdated. */
uint64_t backdated_below(uint64_t event_time, uint64_t commit_time);

#endif
