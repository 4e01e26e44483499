/* Converts a point of InfluxDB's line protocol to a key, a JSON object and an event time. docs/guides/influxdb.md has
 * the rules. Pure; one owner at a time. */
#ifndef GATEWAY_TEXT_INFLUX_POINT_H
#define GATEWAY_TEXT_INFLUX_POINT_H

#include "gateway/text/emit.h"

#define INFLUX_POINT_BYTES_MAX (1U << 20)
#define INFLUX_PAIRS_MAX       4096U /* tags of a point, and as many fields */

/* Zero-initialize it. Its buffers are reused from point to point. */
struct influx_point {
    struct emit key, value;
    uint64_t time_ns;   /* 0: the point has no timestamp */
    struct bytes pairs; /* the tags or the fields, while they are being sorted */
    struct bytes names; /* their decoded text */
};

/* The nanoseconds in one unit of a precision such as "ms". 0: it is unknown. */
uint64_t influx_precision_ns(const char *name);
/* `text` is what influx_split found, without the final line break. OK; NOT_FOUND: it is blank or a comment; MEMORY;
 * INVALID, with a static message in `*why`. */
enum sluice_status influx_point_read(struct influx_point *self, struct slice text, const char *database,
                                     uint64_t precision_ns, const char **why) SLUICE_MUST_CHECK;
void influx_point_deinit(struct influx_point *self);

#endif
