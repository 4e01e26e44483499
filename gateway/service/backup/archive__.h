/* The state of a copy of versions that is being written, shared by the files archive*.c. */
#ifndef GATEWAY_SERVICE_ARCHIVE___H
#define GATEWAY_SERVICE_ARCHIVE___H

#include <jansson.h>

#include "client/admin/retained.h"
#include "gateway/service/backup/archive.h"
#include "gateway/text/emit.h"

#define MARK_BYTES_MAX 2176

enum phase {
    PHASE_START,
    PHASE_CUT,
    PHASE_RANGE,
    PHASE_END,
    PHASE_POOL, /* which of them begins the next pool? */
    PHASE_HELD, /* the listing of a hold, before the pool's cut */
};

/* See archive_site.c. */
struct site_plan {
    uint64_t holds_epoch, holds; /* the backup covers the holds that were made up to this map; their number */
    /* Of the current pool: */
    uint64_t cut;
    uint64_t hold, listed; /* the time that is being listed, and the last one that was listed completely */
};

struct plan {
    uint8_t id[BACKUP_ID_BYTES];
    uint64_t at;
    uint64_t cut;   /* 0: there is none */
    uint64_t after; /* versions with later times follow */
    uint64_t number, records, bytes;
    enum phase phase;
    bool ranges;      /* PHASE_RANGE follows the cut */
    uint32_t pool;    /* the one that is being read */
    uint64_t history; /* of the store; until the backup has begun, that of the backup before */
    uint64_t changed; /* the last change of history before the backup began */
    uint64_t sent;    /* versions and chunks that follow the cursor, and have been sent */

    bool tags;      /* the results of lambdas have origin tags */
    bool fans_in;   /* a lambda has a fan-in, so the writes of clients need tags too */
    bool past;      /* the request named the time */
    uint64_t since; /* the time of the backup before; 0: none */
    uint64_t gap;   /* the pool is known to lack versions up to this time */
    struct site_plan site;
};

/* A page with large versions, which is sent in several parts. */
struct held_page {
    struct bytes records; /* empty: none */
    size_t offset;        /* of the next one */
    uint64_t chunk;       /* the next one of that record */
    uint64_t skip;        /* versions and chunks that were sent before the stream broke */
    char *cursor;         /* behind it; NULL: the phase ends */
};

/* See archive_readings.c. It is not part of a mark, so a resumed stream begins it again. */
struct readings_search {
    uint32_t pool; /* the others are about this pool */
    bool ended;
    uint64_t cut, next; /* the one that is being tried; the earliest that its keys have asked for */
    char *cursor;
    json_t *key; /* the one that has asked for it; NULL: no key needs an earlier cut */
};

struct archive_writer {
    struct sluice_client *client;
    struct sluice_call call;
    archive_part part;
    void *arg;
    struct plan plan;
    bool asking, given_up, history;
    char since[BACKUP_ID_TEXT_BYTES]; /* the backup before; empty: none */
    char *cursor;                     /* of the phase; NULL: its beginning */
    bool unchecked;                   /* resumed from a mark: the history may have changed meanwhile */
    struct held_page page;
    struct readings_search readings;
    struct sluice__pin *pin;
    uint32_t release_pool; /* the pools before it are released once the stream has `release_bytes` */
    uint64_t release_bytes;
    json_t *origin;    /* how the store's history began */
    uint64_t lead_ns;  /* of the backup's time over the present */
    struct emit notes; /* blocks that precede the next part */
    json_t *key_lists; /* the current pool's prefixes whose keys are still to be listed; see archive_keys.c */
    void (*after_vanished)(struct archive_writer *self); /* see archive__ask_vanished */
    json_t *lost_keys; /* the pools that may lack keys altogether; NULL: that is not known */

    struct archive_inventory *inventory;

    bool lambdas, remotes;
    bool preface; /* their files, parked events, state and wheels are being sent, between BEGIN and the first mark */
    json_t *definitions; /* of lambdas, graphs and keys */
    size_t file;         /* LAMBDA_FILES for each lambda */
    bool in_service;     /* retention has dropped that file, so its copy is being read */
    size_t listed;       /* how many of `lambda_prefixes` have been sent */
};

/* archive.c */
/* Nobody waits any more, or the store refuses. True: there is nothing more to do with the answer. */
bool archive__over(struct archive_writer *self, const struct sluice_answer *answer);
/* Frees `out`. The writer may be gone afterwards. */
void archive__send(struct archive_writer *self, struct emit *out, bool last);
void archive__fail(struct archive_writer *self, enum sluice_status status);
void archive__next_phase(struct archive_writer *self);
void archive__keep_cursor(struct archive_writer *self, const struct sluice_answer *answer, struct emit *out);
void archive__on_time(void *arg, const struct sluice_answer *answer);
void archive__ask_pools(struct archive_writer *self);
void archive__ask_page(struct archive_writer *self);
void archive__begin_stream(struct archive_writer *self);

/* archive_large.c. The first takes a page and sends its first part, and the second sends the next. */
void archive__hold_page(struct archive_writer *self, const struct sluice_answer *answer);
void archive__send_held(struct archive_writer *self);

/* archive_inventory.c. NULL and false from the first two: no memory. */
struct archive_inventory *archive__create_inventory(const struct service_call *caller,
                                                    const struct archive_wanted *wanted);
bool archive__describe_inventory(const struct archive_inventory *self, json_t *content);
/* Reads the next list, and continues with archive__begin_stream. False: there is none. */
bool archive__ask_inventory(struct archive_writer *writer);
void archive__free_inventory(struct archive_inventory *self);

#define PROBE_WAIT_MS 5000U /* where the backup can do without the response */

/* archive_pools.c. The first three continue with archive__on_time, archive__ask_pools and archive__ask_page. */
void archive__pin(struct archive_writer *self);
void archive__plan_pools(struct archive_writer *self);
void archive__begin_pool(struct archive_writer *self);
/* An incremental backup sends all that the pool retains. Continues with archive__ask_page. */
void archive__replace_pool(struct archive_writer *self, const struct sluice_gap *gap);
void archive__note_gap(struct archive_writer *self, const struct sluice_gap *gap, const char *kind);
/* May the backup continue with the next pool after a page has failed so? */
bool archive__skips_pool(struct archive_writer *self, enum sluice_status status);
/* Takes the gap of a page. False: the backup has failed. */
bool archive__passes_gap(struct archive_writer *self, const struct sluice_gap *gap);

/* archive_keys.c */
/* Notes the current pool's folders from which keys have vanished after `plan.after`, and continues with `next`. */
void archive__ask_vanished(struct archive_writer *self, void (*next)(struct archive_writer *self));
/* Can an incremental backup continue the current pool past this gap? */
bool archive__lists_keys(const struct archive_writer *self, const struct sluice_gap *gap);
/* Both continue with archive__ask_page. The second is for a pool without a gap since the previous backup. */
void archive__begin_keys(struct archive_writer *self);
void archive__begin_gapless(struct archive_writer *self);
/* Asks for the next KEYS block. False: there is none. */
bool archive__ask_keys(struct archive_writer *self);

/* archive_carried.c */
/* Copies a listing's objects to `out`, which has room for all, without the carried ones that a restore could not take.
 * Returns their number. `in_parts`: each carried one stays directly before its key's own. */
size_t archive__arrange_carried(const struct archive_writer *self, const struct sluice_answer *page, bool in_parts,
                                struct sluice_object *out);
/* Is this record carried by the one at the offset `next`? */
bool archive__is_carried(const struct bytes *records, const struct backup_view *view, size_t next);

/* archive_readings.c */
/* Asks for the next page of the current pool's search, and continues with archive__ask_page. False: it has ended. */
bool archive__search_readings(struct archive_writer *self);
void archive__free_search(struct readings_search *self);

/* archive_site.c */
/* NULL: it has been removed. */
const struct map_pool *archive__current_pool(const struct archive_writer *self);
bool archive__has_hold(const struct archive_writer *self, uint64_t from, uint64_t before);
void archive__plan_holds(struct archive_writer *self);
/* Without its hold, a key's delete can vanish after the backup has read the held value. */
bool archive__holds_changed(const struct archive_writer *self);
/* Notes that the current pool lacks objects of the holds before that time, if there are any. */
void archive__note_unheld(struct archive_writer *self, uint64_t before);
/* Moves the plan to the pool's next hold, or past its holds. */
void archive__next_hold(struct archive_writer *self);
/* For a cut. Continues with archive__ask_page. */
void archive__begin_site_pool(struct archive_writer *self);
/* False: no memory. */
bool archive__describe_site(const struct archive_writer *self, json_t *content);

static inline json_t *archive__time_json(uint64_t time)
{
    return json_sprintf("%llu", (unsigned long long)time);
}

static inline bool archive__is_listing(const struct plan *plan)
{
    return plan->phase == PHASE_CUT || plan->phase == PHASE_HELD;
}

static inline uint8_t archive__record_flags(const struct plan *plan)
{
    return plan->phase == PHASE_HELD ? BACKUP_CUT | BACKUP_HELD : plan->phase == PHASE_CUT ? BACKUP_CUT : 0;
}

/* Takes the document; NULL stands for a failed allocation. Call it before the part's first block is written. */
void archive__put_document(struct archive_writer *self, enum backup_kind kind, json_t *document);
/* The same for a NOTE block. */
void archive__note(struct archive_writer *self, json_t *note);
void archive__note_unreadable(struct archive_writer *self, const struct sluice_object *object);
void archive__write_mark(const struct archive_writer *self, char out[MARK_BYTES_MAX]);
const char *archive__read_wanted(const struct archive_wanted *wanted, struct plan *plan,
                                 char since[BACKUP_ID_TEXT_BYTES], const char **cursor);
size_t archive__block_open(struct emit *out);
void archive__block_close(struct archive_writer *self, struct emit *out, size_t at, enum backup_kind kind,
                          uint32_t count);
/* The origin tag and order that a version of a listing or a range needs in the backup, or 0. */
uint64_t archive__tag(const struct plan *plan, const struct sluice_object *object);
void archive__put_record(const struct sluice_object *object, uint8_t flags, uint64_t tag, struct emit *out);
void archive__put_objects(struct archive_writer *self, const struct sluice_answer *answer, enum backup_kind kind,
                          struct emit *out);
void archive__put_begin(struct archive_writer *self, const char *pools, struct emit *out);
void archive__put_mark(struct archive_writer *self, struct emit *out);
void archive__put_end(struct archive_writer *self, struct emit *out);

#endif
