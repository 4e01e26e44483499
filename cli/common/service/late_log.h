/* Logs a bridge's late readings: the first at once, and then their number at most once a minute. One thread. */
#ifndef CLI_COMMON_LATE_LOG_H
#define CLI_COMMON_LATE_LOG_H

#include <stdbool.h>
#include <stdint.h>

/* Start with zeros. */
struct late_log {
    uint64_t unreported, due_ns;
    uint64_t late_by_ns; /* of the last one */
    char key[256];       /* its start */
};

void late_log_add(struct late_log *self, const char *key, uint64_t event_ns);
/* Call it regularly, and with `ending` at last. */
void late_log_flush(struct late_log *self, const char *component, bool ending);

#endif
