/* Divides a key's changes of state among steps, as an array of struct sluice_state_time. It does no I/O. */
#ifndef CLIENT_OBJECTS_STATE_TIMES_H
#define CLIENT_OBJECTS_STATE_TIMES_H

#include "api/sluice_series.h"
#include "core/base/memory/buf.h"
#include "protocol/series/steps.h"

#define STATE_TIMES_ERROR                                                                                              \
    "a step has more than 64 states, or their names have more than 1,024 bytes together; choose a member with a few "  \
    "distinct values, or shorter steps"
constexpr size_t STATE_TIMES_COUNT_MAX = 64;
constexpr size_t STATE_TIMES_NAMES_BYTES_MAX = 1024;

/* All zero at first. A cursor carries its first state_times__size bytes. */
struct state_times {
    uint64_t done_ns;                         /* the time before this is counted */
    char current[SLUICE_STATE_BYTES_MAX + 1]; /* empty: unknown */
    uint16_t open_size;
    /* For each state of the step that contains done_ns: its duration as a uint64_t, and its name with a NUL. */
    char open[STATE_TIMES_COUNT_MAX * (sizeof(uint64_t) + 1) + STATE_TIMES_NAMES_BYTES_MAX];
};

struct state_page {
    const struct sluice_series *series;
    const struct step_options *options;
    struct bytes *out;
    size_t bytes_max; /* it is full once `out` has as many */
    uint32_t steps_left;
    uint64_t step_start_ns, step_end_ns; /* of the last step that was looked up; 0 at first */
};

size_t state_times__size(const struct state_times *self);
/* False: the bytes are not those of a cursor. */
bool state_times__load(struct state_times *self, const void *data, size_t size);

/* These two return AGAIN if the page is full, and UNPROCESSABLE for STATE_TIMES_ERROR. After AGAIN, the caller may
 * start over at any earlier change: one before done_ns only sets the current state. */
enum sluice_status state_times__add(struct state_times *self, struct state_page *page, struct slice records);
/* Lets the last state last until `end_ns`, and closes its step. */
enum sluice_status state_times__finish(struct state_times *self, struct state_page *page, uint64_t end_ns);

#endif
