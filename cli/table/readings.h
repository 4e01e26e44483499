/* Reads what the store has of a key, by event time. */
#ifndef CLI_TABLE_READINGS_H
#define CLI_TABLE_READINGS_H

#include <string.h>

#include "cli/table/cell.h"

#define READINGS_MAX 10000U

struct reading {
    uint64_t time_ns;
    size_t start, size; /* of its value, in `values` */
    bool exact, taken;  /* for the caller: a row has this value, or stands for it */
};

struct readings {
    struct reading *items; /* from new to old */
    size_t count;
    bool gone; /* retention has removed a part of the range */
    struct bytes values;
};

/* Replaces `self` with the newest `limit` readings of a range, which has no start if `from_ns` is 0. There are none for
 * a token that may only write. Returns an exit code. */
int readings_fetch(struct readings *self, const struct cli_common *common, const char *key, uint64_t from_ns,
                   uint64_t to_ns, size_t limit);
struct json_text readings_value(const struct readings *self, const struct reading *reading);
void readings_deinit(struct readings *self);

/* Judges by the first character. */
static inline bool readings_is_object(struct json_text value)
{
    size_t at = 0;
    while (at < value.size && strchr(" \t\r\n", value.data[at]) != NULL)
        at++;
    return at < value.size && value.data[at] == '{';
}

#endif
