/* The origin of a result without an event time, as 0.7.0 took it through a copy of versions. Frozen.
 *
 * Its text is the two times as 16 hexadecimal digits each, and two digits of flags. A restored version has that text as
 * a hidden line before the labels of its stored type (protocol/stored_type.h). A backup has it as the label
 * RESULT_ORIGIN_LABEL, which comes before the version's own labels and does not count toward their limits.
 *
 * If the backup also has the key's next value, the label ends with that one's timestamp, as 16 more digits. A restore
 * keeps only the origins of current results, because differing types would keep a series from being packed. */
#ifndef PROTOCOL_RESULT_ORIGIN_H
#define PROTOCOL_RESULT_ORIGIN_H

#include "protocol/stored_type.h"

#define RESULT_ORIGIN_LABEL          "sluice/result-origin"
#define RESULT_ORIGIN_TEXT_BYTES     34U
#define RESULT_ORIGIN_LINE_MARK      '\1'
#define RESULT_ORIGIN_LINE_BYTES     (RESULT_ORIGIN_TEXT_BYTES + 2) /* with the mark and a newline */
#define RESULT_ORIGIN_LINE_BYTES_MAX (RESULT_ORIGIN_LINE_BYTES + sizeof(RESULT_ORIGIN_LABEL) + 16) /* as a label */

/* In place of the time from which a backup's range has origin tags: it also shows which tombstones were purges. */
#define RANGE_WITH_ORIGINS 2U

struct result_origin {
    uint64_t time, object_time;
};

/* False: the stored type has no hidden line. */
bool result_origin_read(const char *field, size_t size, struct result_origin *out);
/* The size of the label that a backup's labels start with; 0: there is none. */
size_t result_origin_label_size(const char *labels, size_t size);
/* For a restore that ends at `time`: makes the label say that the result is current, if it was replaced only later.
 * True: the labels have changed. */
bool result_origin_rewind(char *labels, size_t size, uint64_t time);
/* Writes the stored type of a version from a backup, and returns its size. The label of a current result becomes the
 * hidden line, and that of a replaced one is dropped. */
size_t result_origin_restore(struct stored_type type, char out[WIRE_STORED_TYPE_BYTES_MAX]);

#endif
