/* 0.7.0 took the origin of a result without an event time through a copy of versions. Nothing uses it now, but stored
 * data has it. Frozen.
 *
 * Its text is 34 hexadecimal digits. A restored version has that text as a hidden line before the labels of its stored
 * type (protocol/stored_type.h). A backup has it as the label RESULT_ORIGIN_LABEL, perhaps with 16 more digits, which
 * comes before the version's own labels and does not count toward their limits. */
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

/* The size of the label that a backup's labels start with, with its newline; 0: there is none. */
size_t result_origin_label_size(const char *labels, size_t size);

#endif
