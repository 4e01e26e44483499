/* What the files of this folder share with each other and with the host. */
#ifndef SHARD_IMAGE_INTERNAL_H
#define SHARD_IMAGE_INTERNAL_H

#include "core/shard/host__.h"
#include "protocol/backup/image.h"

constexpr uint64_t IMAGE_BALLOT_MAX = UINT64_C(1) << 62; /* leaves room for a restored shard's own elections */

/* --- serve.c: the requests of a backup --- */

void image__serve(struct replica *replica, void *link, const struct wire_header *header, const uint8_t *body);
void image__pump(struct host *host);
uint64_t image__next_ns(const struct host *host);
/* NULL: every link. */
void image__link_down(struct host *host, const void *link);
/* Before the replica is destroyed. */
void image__forget(struct replica *replica);

/* --- source.c: the messages of one stage of one shard --- */

struct image__source;
struct image__message {
    struct buf *bytes; /* NULL: the stage needs no further message */
    struct image_part part;
    struct image_response response; /* for its last part */
    struct bytes notes;             /* the same */
};

/* Starts once the replica has closed `fresh_ns`. NULL: no memory. */
struct image__source *image__source_create(struct replica *replica, const struct image_request *request,
                                           uint64_t fresh_ns);
void image__source_destroy(struct image__source *self);
/* AGAIN: call it in a later round. GONE: see WIRE_IMAGE_READ. CONFLICT: the stage must start again. */
enum sluice_status image__source_next(struct image__source *self, struct image__message *out) SLUICE_MUST_CHECK;

/* --- lost.c: the values that no replica can read --- */

struct export_run;
/* Counts those of the run in the message's response, and names them in its notes. True: the run has a placeholder, even
 * if only of expired values. */
bool image__note_lost(struct versions *versions, const struct export_run *run, struct image__message *message);

/* --- discard.c: the shards from before a restore --- */

/* The group's ballots are above this, and those of a discarded shard with its number are below. */
uint64_t image__ballot_floor(const struct host *host, uint32_t group);
/* Erases all shards, and takes the map's count of restores. AGAIN: the time is up; call it again. */
enum sluice_status image__discard(struct host *host, uint64_t until_ns) SLUICE_MUST_CHECK;

/* --- load.c: the requests of a restore --- */

void image__load(struct host *host, void *link, const struct wire_header *header, const uint8_t *body);
void image__indexed(struct host *host, uint32_t group, uint64_t revision);
void image__destroy(struct host *host);

/* --- loaded.c: one shard that is being loaded --- */

struct image__loaded {
    struct image__loaded *next;
    uint32_t group;
    uint64_t epoch;
    bool is_volatile;
    struct versions *versions;
    struct machine *machine; /* NULL until the first seal, and once the shard is founded */
    bool ingests;            /* versions_ingest_begin was called since anything was applied */
    bool founded;
    uint64_t position;   /* it has all retained entries up to this revision */
    uint64_t reached_ns; /* and up to this time */
    uint64_t cut_ns;     /* its last complete tail ended at this time */
    uint64_t ballot;     /* the highest that it has seen */
    uint64_t facts_id;   /* of the seal that `facts` belong to */
    struct bytes facts;
    struct image_part collected; /* the message whose first parts are in `message` */
    struct bytes message;
};

/* INVALID or CORRUPT: the part is malformed. CONFLICT: something before it is missing. */
enum sluice_status loaded__take(struct image__loaded *self, const struct image_part *part, const uint8_t *data,
                                size_t size) SLUICE_MUST_CHECK;
/* Ends the shard's log at `time`, with this node's replica `instance` as the only voter. Durable on return. */
enum sluice_status loaded__found(struct image__loaded *self, uint16_t node, uint64_t instance,
                                 uint64_t time) SLUICE_MUST_CHECK;

#endif
