/* Tells from the order of a key's rows in which pass through a repeated hour each one lies. The rows may rise or fall,
 * and be sorted by true time (02:00, 02:30, 02:00, 02:30) or by the clock (02:00, 02:00, 02:30, 02:30). */
#ifndef CLI_DATES_REPEATED_H
#define CLI_DATES_REPEATED_H

#include <stdbool.h>
#include <stdint.h>

struct repeated_hours {
    struct repeated_key *keys;
};

/* First, for every row in turn. `twice`: the zone's clocks show that local time twice. */
void repeated_hours_add(struct repeated_hours *self, const char *key, uint64_t wall_ns, bool twice);
/* Then, for every such row in turn. Returns 0 for the earlier instant, 1 for the later, or -1 if the order is unclear.
 */
int repeated_hours_next(struct repeated_hours *self, const char *key, uint64_t wall_ns);
void repeated_hours_deinit(struct repeated_hours *self);

#endif
