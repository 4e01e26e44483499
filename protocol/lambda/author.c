#include "protocol/lambda/author.h"

#include "protocol/bulk.h"
#include "protocol/text/fnv.h"

struct wire_author author_of(const struct wire_command *command, const struct wire_operation *operation,
                             const struct run_place *place)
{
    const struct wire_run *run = wire_run_of(command);
    struct wire_author author = {
        .client = command->client, .sequence = command->sequence, .origin = run_origin_of(command, place)};
    if (run != NULL)
        author.flags = WIRE_AUTHOR_RUN | ((run->flags & WIRE_RUN_COVERS) != 0 ? WIRE_AUTHOR_BATCH : 0);
    else if (author.origin.time != place->time)
        author.flags = WIRE_AUTHOR_EARLY_RUN;
    if (operation->kind == WIRE_DELETE && (operation->flags & WIRE_EXPIRED) != 0)
        author.flags |= WIRE_AUTHOR_EXPIRY;
    if (operation->kind != WIRE_DELETE && (operation->flags & WIRE_OBJECT_TIME) == 0)
        author.flags |= WIRE_AUTHOR_UNTIMED;
    if (run == NULL && wire_is_bulk(operation))
        author.flags |= WIRE_AUTHOR_BULK;
    if (operation->kind == WIRE_PATCH)
        author.flags |= WIRE_AUTHOR_PATCH;
    author.flags |= ((operation->flags & WIRE_IF_VERSION) != 0 ? WIRE_AUTHOR_IF_VERSION : 0) |
                    ((operation->flags & WIRE_IF_ABSENT) != 0 ? WIRE_AUTHOR_IF_ABSENT : 0);
    return author;
}

const uint8_t *author_evidence(const void *data)
{
    const struct wire_author *author = data;
    return (author->flags & WIRE_AUTHOR_EVIDENCE) != 0 ? (const uint8_t *)(author + 1) : NULL;
}

int authors_next(const void *data, size_t size, size_t *offset, struct authored *out)
{
    if (size - *offset <= sizeof(*out->author))
        return *offset == size ? 0 : -1;
    out->author = (const void *)((const uint8_t *)data + *offset);
    out->evidence = author_evidence(out->author);
    *offset += sizeof(*out->author);
    if (out->evidence != NULL && !evidence_fits(out->evidence, size - *offset))
        return -1;
    *offset += evidence_size(out->evidence);
    return wire_record_next(data, size, offset, &out->view) == 1 ? 1 : -1;
}

bool author_read(const void *data, size_t size, struct wire_author *author, struct wire_record_view *record)
{
    struct authored only;
    size_t offset = 0;
    if (authors_next(data, size, &offset, &only) != 1 || offset != size)
        return false;
    *author = *only.author;
    *record = only.view;
    return true;
}

/* FNV-1a of the name with its zero byte, the shard and the epoch, then the finalizer of splitmix64. */
uint64_t author_feed(const char *name, uint32_t shard, uint64_t epoch)
{
    uint64_t hash = fnv1a(FNV_BASIS, name, strlen(name) + 1);
    hash = fnv1a(fnv1a(hash, &shard, sizeof(shard)), &epoch, sizeof(epoch));
    hash = (hash ^ (hash >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    hash = (hash ^ (hash >> 27)) * UINT64_C(0x94d049bb133111eb);
    hash ^= hash >> 31;
    return hash == 0 ? 1 : hash;
}
