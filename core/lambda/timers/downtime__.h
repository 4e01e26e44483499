/* The periods in which this node was stopped or not ready. The timeouts of fan-ins do not run in them. */
#ifndef LAMBDA_DOWNTIME_INTERNAL_H
#define LAMBDA_DOWNTIME_INTERNAL_H

#include <stdint.h>

/* From this level on, all nodes let a timeout that was extended call the handler. */
constexpr uint32_t DOWNTIME_LEVEL = 8;

/* All times are those of the wall clock. Any thread may call. */
struct downtime;

/* Reads the periods of earlier processes from `path`, which may be NULL or missing. NULL: no memory. */
[[nodiscard]] struct downtime *downtime_create(const char *path);
void downtime_destroy(struct downtime *self);
/* The node is ready at `now`. It does no I/O. */
void downtime_note_ready(struct downtime *self, uint64_t now);
/* The store was restored from an image of the time `from`, and has run since `to`. */
void downtime_note_restore(struct downtime *self, uint64_t from, uint64_t to);
/* Writes the file if it is out of date. Only one thread may call this. */
void downtime_save(struct downtime *self);

struct downtime_extension {
    uint64_t due;
    uint64_t resumed; /* the end of the last period that has moved `due`; 0: none has */
};
/* Extends a timeout of `span` that began at `since` and would end at `due`. */
struct downtime_extension downtime_extend(struct downtime *self, uint64_t since, uint64_t span, uint64_t due,
                                          uint64_t now);

#endif
