/* The parts of reads and writes that other calls build on. */
#ifndef CLIENT_OBJECTS___H
#define CLIENT_OBJECTS___H

#include "client/client__.h"

/* --- Pages (pages.c): what several replies carried, kept together
 * ----------------------------------------------------- */

struct pages {
    struct sluice_value **pages;
    size_t page_count, page_capacity;
    struct sluice_object *objects; /* point into the pages */
    size_t object_count, object_capacity;
    uint64_t bytes;
};
void pages__free(struct pages *self);
/* Takes a reference on `page` for as long as the pages live. */
bool pages__hold(struct pages *self, struct sluice_value *page) SLUICE_MUST_CHECK;
/* Was it taken lately? (No promise for pages of long ago, which may then be held twice.) */
bool pages__holds(const struct pages *self, const struct sluice_value *page);
bool pages__add(struct pages *self, const struct sluice_object *object) SLUICE_MUST_CHECK;
/* Keeps a body and adds all its records. MEMORY, INTERNAL: malformed. */
enum sluice_status pages__take(struct pages *self, const void *bytes, size_t size, bool values) SLUICE_MUST_CHECK;

/* --- Writes (write.c) ------------------------------------------------------------------------------------------------
 */

/* sluice_write by another job, which may lose interest: it sets `done` to job__nothing then. NULL: it could not be
 * started, and `done` is not called. */
struct job *write__start(struct sluice_client *client, const struct sluice_write *request, sluice_done done, void *arg);
/* The same for sluice_list. */
struct job *list__start(struct sluice_client *client, const struct sluice_list *request, sluice_done done, void *arg);
/* The same for sluice_delete_prefix. */
struct sluice_delete_prefix;
struct job *delete_prefix__start(struct sluice_client *client, const struct sluice_delete_prefix *request,
                                 sluice_done done, void *arg);
/* sluice_write under another identity than the client's own: whoever repeats it under that identity, in whatever
 * process, has it applied once. */
struct write__identity {
    uint64_t client, sequence, watermark; /* as in wire_command */
    uint64_t origin_time;                 /* of the pipeline that it belongs to; 0: it begins one */
    const struct wire_run *run;           /* with all that follows it; copied. NULL: a command of version 1 */
    uint32_t run_flags;                   /* for that copy */
    uint32_t shard;                       /* that it must go to; 0: that of its keys */
    uint32_t key_shard;                   /* without `shard`: 0, or it fails with AGAIN if its key has another one */
    uint8_t kind;                         /* enum wire_command_kind; 0: a write */
    /* NULL, or where nodes hold the value of the only operation, a put; copied. */
    const struct wire_reference *reference;
};
void write__as(struct sluice_client *client, const struct sluice_write *request, const struct write__identity *as,
               sluice_done done, void *arg);
/* A command of one operation without a value: CLOSE_PREFIX, OPEN_PREFIX, CURSOR. Heap; NULL without memory. */
struct wire_command *write__command(enum wire_command_kind kind, const char *key, size_t key_size, uint64_t if_version);
/* Fills a job's ask that was set up with job__ask: it sends the command to a shard. */
void write__ask(struct ask *ask, const struct wire_command *command, uint32_t shard);

/* --- The time of a cut (cut.c) --------------------------------------------------------------------------------------
 */

/* Asks the leaders of shards for their time; the highest answer is above everything that was acknowledged before. */
struct cut {
    struct ask *asks;
    size_t count, left;
    uint64_t time;
    uint64_t map_epoch;                                         /* of the map that its shards were chosen by */
    void (*done)(struct cut *self, const struct reply *failed); /* failed: NULL: `time` holds it */
};
/* `done` is called later, exactly once unless cut__deinit comes first. False: no memory, or no shard. */
bool cut__start(struct cut *self, struct sluice_client *client, const uint32_t *shards, size_t count, uint64_t after,
                uint64_t deadline_ns, void (*done)(struct cut *self, const struct reply *failed)) SLUICE_MUST_CHECK;
void cut__deinit(struct cut *self);
/* For `done`. A node sends a new map ahead of its later replies, so a pool that was created before the call began may
 * have become known only now. True: the map has changed and the cut is deinitialized; choose the shards again. */
bool cut__outdated(struct cut *self);
/* The same for a job that keeps the shards it chose: if true, they are freed and reset. */
bool cut__outdated_shards(struct cut *self, uint32_t **shards, size_t *count);
/* For a job that reads the present and got an error. True: retention or a purge has passed its cut, and it may try a
 * new one; the cut is deinitialized and the shards are freed and reset. */
bool cut__expired(struct cut *self, struct job *job, const struct reply *reply, uint32_t **shards, size_t *count);

/* --- A merge over shards (scan.c): the keys below a prefix at one time, in order -------------------------------------
 */

struct scan;
struct scan_shard {
    struct scan *scan;
    struct ask ask;
    struct query *query;
    struct sluice_value *page; /* a copy of the reply that is being read */
    size_t page_size, offset;
    struct wire_record_view view; /* the next record, where `has` */
    bool has, more, fetching;
    char after[WIRE_KEY_BYTES_MAX]; /* of the query */
};
enum scan_loss { SCAN_FAIL, SCAN_SKIP_SHARD, SCAN_READ_PRESENT };
struct scan {
    struct job *job;
    struct scan_shard *shards;
    size_t count;
    uint32_t page_limit;
    bool broken; /* a page ended in the middle of a record */
    bool values, tombstones, carries;
    uint64_t written_from, replaced_by, tags_from, readings_at; /* see struct site_list */
    struct slice filter;                                        /* of labels, borrowed */
    uint64_t step_ns; /* 0: the job's deadline holds; else so long may pass without an answer of any shard */
    uint64_t known;   /* not 0: by the object clock, as of this platform time */
    bool joins;       /* then: see struct query */
    bool changing;    /* then: what is still to come may change what a shard said */
    /* Every shard shows its next record or is at its end: read on with scan__first and scan__next until it is not ready
     * any more. Or it has failed. Either may end the job. */
    void (*ready)(struct scan *self);
    void (*failed)(struct scan *self, const struct reply *reply);
    /* The shard has lost that past. May be NULL, which fails the scan. */
    enum scan_loss (*lost)(struct scan *self, uint32_t shard, enum sluice_status status);
    /* Unless it is SHARED_LIST_FAIL, the scan goes on past a shared pool's loss. False: no memory. */
    enum shared_list shared_mode;
    bool (*shared_lost)(struct scan *self, struct slice pool);
};
/* Reads begin after `after` (empty: at the first). False: no memory. */
bool scan__start(struct scan *self, struct job *job, const uint32_t *shards, size_t count, const struct slice *prefix,
                 const struct slice *after, uint64_t at) SLUICE_MUST_CHECK;
void scan__deinit(struct scan *self);
bool scan__is_ready(const struct scan *self);
/* The shard with the smallest key; NULL: the end. */
struct scan_shard *scan__first(struct scan *self);
/* Moves on past the shard's record. */
void scan__next(struct scan_shard *shard);
/* Moves all shards on past keys that begin with `group`. */
void scan__skip(struct scan *self, const char *group, size_t size);

#endif
