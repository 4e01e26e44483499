/* What the files of this folder share. */
#ifndef CLIENT_IMAGE_IMAGE_INTERNAL_H
#define CLIENT_IMAGE_IMAGE_INTERNAL_H

#include <jansson.h>

#include "client/admin/restore_clock.h"
#include "client/control__.h"
#include "client/image/image.h"
#include "protocol/backup/image.h"

/* --- plan.c: where a writer stands, which is all that a mark says --- */

struct image__plan {
    uint8_t id[BACKUP_ID_BYTES];
    uint64_t number; /* of the next block */
    uint64_t history;
    uint64_t base_ns; /* the time of the previous image; 0: this is a full one */
    /* The stream has the entries of every shard up to `since_ns`. A pass that is running goes up to `until_ns`, and has
     * come to this position in this shard. Otherwise the last four are 0. */
    uint64_t since_ns;
    uint64_t until_ns, shard, epoch, position;
    uint64_t seen_ns; /* every leader that it has read from had applied nothing later */
    uint64_t versions, lost_entries;
};

constexpr size_t IMAGE__TOKEN_BYTES = 320;
/* Fills `out`, and `previous` with the ID that `since` names. NULL, or why that cannot be done. */
const char *image__plan_read(const struct image_wanted *wanted, struct image__plan *out,
                             char previous[BACKUP_ID_TEXT_BYTES]);
void image__plan_mark(const struct image__plan *self, char out[IMAGE__TOKEN_BYTES]);
/* The `next` of the finished image. */
void image__plan_next(const struct image__plan *self, uint64_t at_ns, char out[IMAGE__TOKEN_BYTES]);

/* A number as a backup's documents have it, and the same read back; 0 if it is missing. */
json_t *image__decimal(uint64_t number);
uint64_t image__number(const json_t *document, const char *name);

/* --- steps.c: what the calls of a restore are made of --- */

/* The first member of each of those jobs. */
struct image__job {
    struct job job;
    struct sluice_call call;
    struct ask ask;
    struct bytes body; /* of `ask` */
    struct change change;
    struct restore_clock clock;
    struct timer pause;
    json_t *document; /* NULL, or the block that is being taken */
    uint64_t since;   /* of the restore that the job belongs to; see struct map_image */
    /* The outcome of the last order or change. */
    enum sluice_status status;
    char detail[CLIENT_DETAIL_BYTES];
    void (*go)(struct job *job);
};

/* Calls `go` later, once the client has the newest map. NULL: `done` has been or will be called. */
void *image__job_start(struct sluice_client *client, size_t size, const struct sluice_call *call, sluice_done done,
                       void *arg, void (*go)(struct job *job));
/* Each of these two gets the call's whole timeout, and calls `go` with `status` and `detail` set. */
void image__order(struct image__job *self, uint16_t node, struct image_order order, struct slice rest,
                  void (*go)(struct job *job));
/* Takes `members`, which are added to the change "image_STEP". The client then has the map that resulted. */
void image__change(struct image__job *self, const char *step, json_t *members, void (*go)(struct job *job));
/* True: the last order or change has failed, and so has the job now. */
bool image__failed(struct image__job *self);
/* The node that loads the shard. */
uint16_t image__founder(const struct map_shard *shard);

#endif
