/* One line of a bulk write's body. Pure; any thread. */
#ifndef GATEWAY_TEXT_BULK_LINE_H
#define GATEWAY_TEXT_BULK_LINE_H

#include "core/base/timestamp.h"
#include "gateway/text/media.h"
#include "protocol/text/json_scan.h"

struct bulk_line {
    struct sluice_operation put; /* points into the line, the storage and this struct */
    struct timestamp time;       /* with put.has_object_time */
    struct sluice_labels labels;
    char media[MEDIA_BYTES_MAX + 1];
};

/* `storage` has as many bytes as the line. Returns NULL, or a static error message. */
const char *bulk_line_read(struct json_text line, char *storage, struct bulk_line *out);

#endif
