/* A node's value files, which its WAL and its store share. This layer knows neither. Any thread may call.
 *
 * - A value is durable before the WAL or RocksDB gets its place.
 * - A block is written once. It is freed only when no set pins it and no record covers it, now or after a crash.
 * - Two entries share blocks only after a comparison of all the bytes of a value.
 * - The short values of one entry lie in a row, as a bundle. They are freed together, and never shared. */
#ifndef VERSIONS_VALUES_FILES_H
#define VERSIONS_VALUES_FILES_H

#include <sys/queue.h>

#include "core/versions/entry.h"
#include "core/versions/values/device.h"

#define VALUE_BYTES_MIN         (32u << 10) /* a value of this size is always worth a file */
#define VALUE_ALONE_BYTES_MIN   (16u << 10) /* not bundled from here on, where padding adds at most a quarter */
#define VALUE_BUNDLED_BYTES_MIN 512u
#define VALUE_BUNDLE_BYTES_MIN  (10u << 10)  /* fewer are not worth a second sync before the acknowledgement */
#define VALUE_PIECE_BYTES       (256u << 10) /* each has a checksum */

struct value_place {
    uint32_t file; /* 0: not in a value file */
    uint32_t offset;
};
struct value_span {
    struct value_place place;
    uint32_t size;
};
_Static_assert(sizeof(struct value_span) == 12, "frozen layout");

/* ---- files.c ---- */

enum value_space { VALUE_SPACE_NONE, VALUE_SPACE_TIGHT, VALUE_SPACE_AMPLE };

/* Where a durable value with this digest may be. */
struct value_hint {
    struct value_span span;
    uint32_t digest;
    bool derived; /* only lambdas have written it so far */
};

struct value_files;
struct value_files_options {
    struct value_device device;
    bool threads;          /* false: value_files_drain writes in the caller */
    uint32_t bytes_min;    /* smaller values stay in their entries, or are bundled */
    uint32_t recent_slots; /* about how many written values are remembered for sharing */
    /* How full the disk would be with so many more bytes. NULL: there is ample space. */
    enum value_space (*space)(void *arg, uint64_t bytes);
    /* Completes a hint that has its digest and size, for value_set_write. False, or NULL: there is none. */
    bool (*find_hint)(void *arg, struct value_hint *hint);
    void *arg;
};
enum sluice_status value_files_open(const struct value_files_options *options,
                                    struct value_files **out) SLUICE_MUST_CHECK;
/* NULL is fine. Only value_files_pin may still hold sets. */
void value_files_close(struct value_files *self);
/* No shorter body ever has a set. */
uint32_t value_files_bytes_min(const struct value_files *self);
/* `done` is called under a lock whenever a queued set is done. NULL ends that. */
void value_files_listen(struct value_files *self, void (*done)(void *arg, bool staged), void *arg);
/* Tells the WAL of a purge, because the values that go to these files do not overwrite its old bytes. */
void value_files_note_purge(struct value_files *self);
/* Was there one since the last call? */
bool value_files_take_purge(struct value_files *self);

struct value_figures {
    uint64_t allocated_bytes; /* about */
    uint64_t dead_bytes;      /* that have lost a user since the last collection */
    uint64_t busy_since_ns;   /* monotonic, of the oldest write that a queued set waits for; 0: none */
};
struct value_figures value_files_figures(struct value_files *self);

/* ---- sets.c ---- */

struct value_part {
    uint32_t at; /* in the body */
    struct value_span span;
    uint32_t *crcs;       /* CRC32C of each piece */
    uint32_t packed_size; /* as the writer estimated it; 0: it has not */
};

/* The large values of one body. It pins their blocks for as long as it lives. */
struct value_set {
    struct value_files *files;
    struct buf *body;
    atomic_bool done;   /* from then on the parts are constant, and those that have a place are durable */
    atomic_bool shared; /* another set uses or has used some of its blocks */
    bool derived;       /* a lambda wrote it, so its values may repeat others */
    bool replaces;      /* a longer value, so it is written even with VALUE_SPACE_NONE */
    bool lost;          /* the body has zeros in place of its values, which could not be read */
    /* Under the files' mutex. */
    bool staged, recorded, findable;
    bool logged; /* an entry in the WAL waits for it */
    uint32_t refs;
    const struct value_lane *lane;
    TAILQ_ENTRY(value_set) by_age;
    LIST_ENTRY(value_set) by_body;
    STAILQ_ENTRY(value_set) in_lane;
    uint32_t count;
    struct value_part parts[];
};

bool value_is_bundled(const struct value_set *set, const struct value_part *part);

/* These return a reference, or NULL if there is no such set or no memory. */
/* The large values of a command's puts. Nothing is written yet. */
struct value_set *value_set_of_command(struct value_files *files, struct buf *body);
/* The whole body as one value. */
struct value_set *value_set_of_body(struct value_files *files, struct buf *body);
/* The set that was queued or recovered with this very buffer. */
struct value_set *value_set_find(struct value_files *files, const struct buf *body);
/* NULL is fine. */
void value_set_release(struct value_set *self);
/* How many bytes of a done set are in files. */
uint32_t value_set_bytes(const struct value_set *self);
/* Of a done set's part that has a place. */
struct value_hint value_set_hint(const struct value_set *self, uint32_t part);

/* Keeps the set while a start could need it to replay the entry. */
enum sluice_status value_files_pin(struct value_set *set, const struct entry *entry) SLUICE_MUST_CHECK;
/* The store has the group's entries up to `revision`, and makes that durable before its next collection ends. */
void value_files_unpin(struct value_files *self, uint32_t group, uint64_t epoch, uint64_t revision);
/* The group's present entries are void once `ticket` is durable, which value_files_forgotten then reports. */
void value_files_forget(struct value_files *self, uint32_t group, uint64_t epoch, uint64_t ticket);
void value_files_forgotten(struct value_files *self, uint64_t ticket);
/* The WAL has finished a group commit. Staged values leave the disk some time for the next ones. */
void value_files_note_commit(struct value_files *self);

/* ---- write.c. A value that cannot be written gets no place. ---- */

/* Finds the command's set, or makes one and hands it to a writer thread. Never waits for the disk. */
struct value_set *value_set_queue(struct value_files *files, struct buf *body, bool staged);
void value_set_await(struct value_set *self);
/* Returns when all queued sets are done. False: they were done already. */
bool value_files_drain(struct value_files *self);
/* Writes new sets in the calling thread, which must always be the same one. They are done after value_files_sync. */
void value_set_write(struct value_set *self);
void value_files_sync(struct value_files *self);
/* For that thread too: would compression shrink the values to so many eighths? Judged by samples. */
bool value_set_compresses(const struct value_set *self, uint32_t eighths);

/* ---- read.c ---- */

/* Verifies and copies a range of a value. `crcs` may be unaligned. CORRUPT also if the file is missing or short. */
enum sluice_status value_files_read(const struct value_files *self, struct value_span span, const void *crcs,
                                    uint64_t from, uint64_t size, uint8_t *out) SLUICE_MUST_CHECK;
/* Verifies nothing. CORRUPT likewise. AGAIN, only without `waits`: it would wait for the disk. */
enum sluice_status value_files_read_raw(const struct value_files *self, struct value_place place, uint64_t from,
                                        uint32_t size, bool waits, uint8_t *out) SLUICE_MUST_CHECK;

/* ---- sweep.c: frees blocks by mark and sweep, in the files that have lost a user ---- */

/* The revisions of a group whose records may point into a file. */
struct value_users {
    uint32_t group;
    uint64_t first, last;
};
/* The store is about to write a record with the set's places. */
void value_set_record(struct value_set *self, struct value_users users);
/* The store has deleted a record, or all records of a group. */
void value_files_drop(struct value_files *self, struct value_span span);
void value_files_drop_group(struct value_files *self, uint32_t group);

struct value_sweep {
    bool all;           /* the caller must mark all of its records, */
    struct bytes users; /* or else those of these value_users */
    struct bytes files; /* their numbers, as uint32_t */
    uint64_t freed_bytes;
    unsigned commits;        /* of the WAL, at the beginning */
    uint64_t paced_until_ns; /* 0: it frees at full speed */
};
/* One sweep runs at a time. value_sweep_end must follow, also after a failure. */
enum sluice_status value_sweep_begin(struct value_files *self, struct value_sweep *out) SLUICE_MUST_CHECK;
/* NOT_FOUND: the file is missing. RANGE: it is too short. */
enum sluice_status value_sweep_mark(struct value_files *self, struct value_span span, struct value_users users);
/* Frees all blocks that were not marked. CLOSED: `stops`, which may be NULL, has returned true. */
enum sluice_status value_sweep_free(struct value_files *self, struct value_sweep *sweep,
                                    bool (*stops)(void *arg)) SLUICE_MUST_CHECK;
void value_sweep_end(struct value_files *self, struct value_sweep *sweep, bool marked);

#endif
