/* The inside of value_files. One mutex guards all that threads share, and is never held during I/O. */
#ifndef VERSIONS_VALUES_FILES___H
#define VERSIONS_VALUES_FILES___H

#include <pthread.h>

#include "core/versions/values/files.h"

#define VALUE_BUCKETS 509u

struct value_file {
    uint32_t number;
    uint64_t bytes; /* handed out so far */
    uint64_t allocated_bytes;
    bool open;          /* a lane may append to it */
    bool dirty;         /* it may have dead blocks */
    struct bytes users; /* struct value_users, one for each group */
    /* During a sweep that covers it. */
    uint8_t *live;   /* a bit for each block that it had at the beginning */
    uint64_t blocks; /* how many those are */
    bool kept;       /* it must not be removed */
    bool freeing;    /* the marks are final */
};

STAILQ_HEAD(value_queue, value_set);

/* What a lane has gathered for its next direct write. */
struct value_direct {
    uint8_t *mapping; /* NULL: the file goes through the page cache */
    uint32_t offset, size;
};

/* A writer with a file of its own, so that its syncs wait for no other writer's bytes. */
struct value_lane {
    struct value_files *files;
    pthread_t thread;
    bool started;
    pthread_cond_t work;
    struct value_queue queued;
    atomic_uint_fast64_t busy_since_ns;
    /* The writer's own. */
    struct value_queue unsynced;
    struct value_place next; /* file 0: none is open */
    int handle;
    struct value_direct direct;
    uint32_t unsynced_bytes;
    bool failed;
    bool backlog; /* it has taken further sets from its queue */
    uint64_t retry_at_ns;
    void *compressor;
};
enum { VALUE_LANE_SHORT, VALUE_LANE_LONG, VALUE_LANE_CALLER, VALUE_LANES };

/* A hint that a durable value may still be at this place. */
struct value_recent {
    struct value_place place;
    uint32_t digest;
    uint32_t size : 31;
    uint32_t derived : 1; /* only lambdas have written it so far */
};

struct value_pin {
    struct value_pin *next;
    struct value_set *set;
    uint32_t group;
    uint64_t epoch, revision;
    uint64_t void_at; /* a ticket; 0: none */
};

struct value_files {
    struct value_files_options options;
    pthread_mutex_t mutex;
    pthread_mutex_t sweep_mutex; /* taken first */
    pthread_cond_t progress;
    bool stop;
    atomic_bool unsupported, purged;
    void (*done)(void *arg, bool staged);
    void *done_arg;
    struct value_file *files; /* by number */
    size_t file_count;
    uint32_t last_number;
    bool users_known; /* of all files */
    uint64_t allocated_bytes, dead_bytes;
    uint32_t pending; /* sets that are queued and not done */
    TAILQ_HEAD(value_sets, value_set) sets;
    LIST_HEAD(, value_set) buckets[VALUE_BUCKETS];
    struct value_pin *pins;
    atomic_uint void_pins;
    atomic_uint commits; /* of the WAL */
    struct value_recent *recent;
    struct value_lane lanes[VALUE_LANES];
};

static inline uint32_t value__pieces(uint32_t size)
{
    return size / VALUE_PIECE_BYTES + (size % VALUE_PIECE_BYTES != 0);
}

/* files.c. Under the mutex, and the result is valid only until that is released. NULL: no such file; no memory. */
struct value_file *value__file(const struct value_files *self, uint32_t number);
struct value_file *value__file_add(struct value_files *self, uint32_t number);

/* sets.c */
/* A set with room for `count` parts, which the caller adds in order before it enlists the set. */
struct value_set *value__set_create(struct value_files *files, struct buf *body, uint32_t count);
struct value_part *value__set_add(struct value_set *self, uint32_t at, uint32_t size);
struct value_set *value__set_enlist(struct value_set *self);
/* Under the mutex. */
void value__set_make_findable(struct value_set *self);
void value__unplace(struct value_files *files, struct value_part *part);
/* Without the mutex. */
void value__pins_free(struct value_pin *pins);

/* write.c */
bool value__lanes_start(struct value_files *self);
void value__lanes_stop(struct value_files *self);

/* direct.c. Results are 0 or an errno value. */
/* Switches the lane's new file to direct writes, if the device has them. */
void value__direct_begin(struct value_lane *lane);
void value__direct_end(struct value_lane *lane);
int value__direct_append(struct value_lane *lane, uint32_t offset, const uint8_t *data, uint32_t size);
int value__direct_flush(struct value_lane *lane);

/* share.c */
/* Fills in the part's checksums, and gives it the place of an equal value if there is one. That value is durable, or
 * becomes so with the next sync of the set's lane. */
bool value__share(struct value_set *set, struct value_part *part);
/* Under the mutex. The set's values are durable. */
void value__remember(const struct value_set *set);

/* sweep.c. Under the mutex: keeps the span from the sweep that is under way. False: too late, or it does not exist. */
bool value__keep(struct value_files *self, struct value_span span);

#endif
