/* Gives the blocks of images to a store that is being restored: a shard's part to its founder, the others to the map.
 */
#include <stdio.h>
#include <string.h>

#include "client/image/image__.h"

struct blocks_job {
    struct image__job base;
    const uint8_t *data; /* the blocks that are left */
    size_t size;
};

static void take_blocks(struct job *job);

static struct backup_block block_at(const uint8_t *at)
{
    struct backup_block block;
    memcpy(&block, at, sizeof(block));
    return block;
}

/* NULL, or why these are not whole blocks of images. Their order is checked as they are taken. */
static const char *blocks_error(const uint8_t *data, size_t size)
{
    const char *why = NULL;
    for (size_t at = 0; at < size;) {
        if (size - at < sizeof(struct backup_block))
            return "it ends within a block";
        struct backup_block block = block_at(data + at);
        struct backup_reader reader = {.next = block.number, .open = block.kind != BACKUP_BEGIN, .image = true};
        memcpy(reader.id, block.id, sizeof(reader.id));
        if (backup_block_read(&reader, data + at, &block, &why) != SLUICE_OK)
            return why;
        at += sizeof(block);
        if (block.version != BACKUP_VERSION_IMAGE)
            return "a block is not of an image";
        if (size - at < block.body_size)
            return "it ends within a block";
        if (backup_body_read(&reader, &block, data + at, &why) != SLUICE_OK)
            return why;
        at += block.body_size;
    }
    return NULL;
}

static bool is_current(const struct blocks_job *self, const struct backup_block *block)
{
    char id[BACKUP_ID_TEXT_BYTES];
    backup_id_text(block->id, id);
    return strcmp(id, self->base.job.client->map->history.restore.current) == 0;
}

/* When a call is repeated, the images before the current one are complete already. */
static void skip_earlier_images(struct blocks_job *self)
{
    for (size_t at = 0; at < self->size; at += sizeof(struct backup_block) + block_at(self->data + at).body_size) {
        const struct backup_block block = block_at(self->data + at);
        if (is_current(self, &block)) {
            self->data += at;
            self->size -= at;
            return;
        }
    }
}

static void on_taken(struct job *job)
{
    if (!image__failed((struct image__job *)job))
        take_blocks(job);
}

static void send_map(struct job *job)
{
    struct image__job *self = (struct image__job *)job;
    if (!restore_clock__waits(&self->clock, job, send_map))
        image__change(self, "map",
                      json_pack("{s:O*, s:O*, s:O*}", "at_ns", json_object_get(self->document, "at_ns"), "spans",
                                json_object_get(self->document, "spans"), "map",
                                json_object_get(self->document, "map")),
                      on_taken);
}

static void take_document(struct image__job *self, const struct backup_block *block, const uint8_t *body)
{
    char id[BACKUP_ID_TEXT_BYTES];
    backup_id_text(block->id, id);
    json_decref(self->document);
    self->document = json_loadb((const char *)body, block->body_size, 0, NULL);
    if (!json_is_object(self->document)) {
        job__fail(&self->job, SLUICE_INVALID, "a document of the backup is not a JSON object");
    } else if (block->kind == BACKUP_BEGIN) {
        image__change(self, "begin",
                      json_pack("{s:s, s:O*}", "id", id, "previous", json_object_get(self->document, "since")),
                      on_taken);
    } else if (block->kind == BACKUP_END) {
        image__change(self, "end", json_pack("{s:O*}", "at_ns", json_object_get(self->document, "at_ns")), on_taken);
    } else {
        self->clock.time = image__number(self->document, "at_ns");
        send_map(&self->job);
    }
}

/* False: the map has no such shard any more, so this is a part that has come before. */
static bool send_part(struct image__job *self, const uint8_t *body, size_t size)
{
    const struct map *map = self->job.client->map;
    struct image_part part = {0};
    memcpy(&part, body, size < sizeof(part) ? size : sizeof(part));
    const struct map_shard *shard = map_shard_find(map, part.shard);
    if (shard == NULL || shard->epoch != part.epoch)
        return false;
    if ((part.is_volatile != 0) != (map->pools[shard->pool].kind == MAP_POOL_VOLATILE))
        job__fail(&self->job, SLUICE_INVALID, "a shard of the backup is of another kind than its pool");
    else
        image__order(self, image__founder(shard), (struct image_order){.step = IMAGE_TAKE}, (struct slice){body, size},
                     on_taken);
    return true;
}

static void take_blocks(struct job *job)
{
    struct blocks_job *self = (struct blocks_job *)job;
    while (self->size > 0) {
        const struct backup_block block = block_at(self->data);
        const uint8_t *body = self->data + sizeof(block);
        self->data = body + block.body_size;
        self->size -= sizeof(block) + block.body_size;
        if (block.kind != BACKUP_BEGIN && !is_current(self, &block)) {
            job__fail(job, SLUICE_CONFLICT,
                      "this block is not of the backup that is being restored; run the restore again");
            return;
        }
        if (block.kind == BACKUP_MARK || block.kind == BACKUP_NOTE ||
            (block.kind == BACKUP_SHARD && !send_part(&self->base, body, block.body_size)))
            continue;
        if (block.kind != BACKUP_SHARD)
            take_document(&self->base, &block, body);
        return;
    }
    job__succeed(job);
}

static void start(struct job *job)
{
    struct blocks_job *self = (struct blocks_job *)job;
    const char *why = blocks_error(self->data, self->size);
    if (why != NULL) {
        (void)snprintf(self->base.detail, sizeof(self->base.detail), "the backup is not valid: %s", why);
        job__fail(job, SLUICE_INVALID, self->base.detail);
    } else if (job->client->map->image.phase != MAP_IMAGE_LOADING) {
        job__fail(job, SLUICE_CONFLICT, "no restore of an image is waiting for blocks; begin one first");
    } else {
        skip_earlier_images(self);
        take_blocks(job);
    }
}

void image_restore_blocks(struct sluice_client *client, const struct sluice_call *call, const void *blocks, size_t size,
                          sluice_done done, void *arg)
{
    struct blocks_job *self = image__job_start(client, sizeof(*self), call, done, arg, start);
    if (self == NULL)
        return;
    self->data = blocks;
    self->size = size;
}
