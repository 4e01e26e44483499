#include "protocol/lambda/outbox.h"

#include "protocol/lambda/checkpoint.h"

#define ITEM_REMOVE   1u
#define ITEM_INTERNAL 2u
#define ITEM_TRACED   4u /* the write carries the head's trace context */
/* Only the first item: no write, but a run_earlier_writes in `sequence` and `if_version`. */
#define ITEM_EARLIER 8u
/* Only the first write, or with ITEM_APART: evidence precedes its key. */
#define ITEM_EVIDENCE 16u
/* The write belongs to another event of a batch. Its own head follows the item, and it shares no evidence. */
#define ITEM_APART 32u
/* Only the last item: no write, but the value that outbox_unlisted returns. */
#define ITEM_UNLISTED 64u

struct head {
    struct run_origin origin;
    struct sluice_trace trace;
    uint8_t map_stamp[6];
};
_Static_assert(sizeof(struct head) == 64, "frozen layout");

/* Followed by the key, the content type and the value or the source's key, then padding to 8. */
struct item {
    uint64_t client, sequence;
    uint64_t if_version, object_time;
    uint64_t source_version;
    uint32_t value_size;
    uint16_t key_size;
    uint8_t content_type_size;
    uint8_t marks; /* ITEM_... */
    uint8_t flags, codec;
    uint8_t content_type_size_high; /* with labels, a content type can exceed 255 bytes */
    uint8_t reserved[3];
    uint16_t tag; /* of the map stamp */
};
_Static_assert(sizeof(struct item) == 56, "frozen layout");

static uint8_t *append(uint8_t *at, const void *bytes, size_t size)
{
    if (size > 0)
        memcpy(at, bytes, size);
    return at + size;
}

static bool is_apart(const struct lambda_write *write, const struct run_origin *origin, const uint8_t *evidence)
{
    return memcmp(&write->origin, origin, sizeof(*origin)) != 0 ||
           (write->evidence != NULL && evidence != NULL && write->evidence != evidence);
}

static size_t item_write(const struct lambda_write *write, const uint8_t *evidence, bool apart, uint8_t *out)
{
    bool named = write->source_version != 0;
    const struct item item = {
        .client = write->client,
        .sequence = write->sequence,
        .if_version = write->if_version,
        .object_time = write->object_time,
        .source_version = write->source_version,
        .value_size = (uint32_t)(named ? write->source_size : write->value_size),
        .key_size = (uint16_t)write->key_size,
        .content_type_size = (uint8_t)write->content_type_size,
        .marks = (uint8_t)((write->remove ? ITEM_REMOVE : 0) | (write->internal ? ITEM_INTERNAL : 0) |
                           (write->trace != NULL ? ITEM_TRACED : 0) | (evidence != NULL ? ITEM_EVIDENCE : 0) |
                           (apart ? ITEM_APART : 0)),
        .flags = write->flags,
        .codec = write->codec,
        .content_type_size_high = (uint8_t)(write->content_type_size >> 8),
        .tag = run_stamp_tag(write->map_stamp),
    };
    if (out != NULL) {
        out = append(out, &item, sizeof(item));
        if (apart) {
            struct head own = {.origin = write->origin};
            if (write->trace != NULL)
                own.trace = *write->trace;
            out = append(out, &own, sizeof(own));
        }
        out = append(out, evidence, evidence_size(evidence));
        out = append(out, write->key, item.key_size);
        out = append(out, write->content_type, write->content_type_size);
        (void)append(out, named ? write->source : write->value, item.value_size);
    }
    return sizeof(item) + (apart ? sizeof(struct head) : 0) + evidence_size(evidence) +
           wire_pad((size_t)item.key_size + write->content_type_size + item.value_size);
}

size_t outbox_write(const struct lambda_write *writes, size_t count, const struct run_earlier_writes *earlier,
                    uint8_t *out)
{
    struct head head = {0};
    size_t size = sizeof(head);
    if (earlier != NULL && earlier->count > 0) {
        const struct item item = {.sequence = earlier->event, .if_version = earlier->count, .marks = ITEM_EARLIER};
        if (out != NULL)
            memcpy(out + size, &item, sizeof(item));
        size += sizeof(item);
    }
    const size_t first = size;
    const uint8_t *shared = NULL;
    for (size_t i = 0; i < count; i++) {
        if (writes[i].trigger)
            continue;
        shared = size == first ? writes[i].evidence : shared;
        const bool apart = i > 0 && is_apart(&writes[i], &writes[0].origin, shared);
        if (writes[i].trace != NULL && !apart)
            head.trace = *writes[i].trace;
        size += item_write(&writes[i], size == first || apart ? writes[i].evidence : NULL, apart,
                           out == NULL ? NULL : out + size);
    }
    if (size == sizeof(head))
        return 0;
    if (count > 0) {
        head.origin = writes[0].origin;
        memcpy(head.map_stamp, &writes[0].map_stamp, sizeof(head.map_stamp));
    }
    if (out != NULL)
        memcpy(out, &head, sizeof(head));
    return size;
}

size_t outbox_add_unlisted(size_t size, const char *text, uint8_t *out)
{
    const struct item item = {.value_size = (uint32_t)strlen(text), .marks = ITEM_UNLISTED};
    size = size != 0 ? size : sizeof(struct head);
    if (out != NULL)
        (void)append(append(out + size, &item, sizeof(item)), text, item.value_size);
    return size + sizeof(item) + wire_pad(item.value_size);
}

struct run_earlier_writes outbox_earlier(const void *data, size_t size)
{
    struct item item = {0};
    if (size >= sizeof(struct head) + sizeof(item))
        memcpy(&item, (const uint8_t *)data + sizeof(struct head), sizeof(item));
    if (item.marks != ITEM_EARLIER || item.if_version > UINT32_MAX)
        return (struct run_earlier_writes){0};
    return (struct run_earlier_writes){.event = item.sequence, .count = (uint32_t)item.if_version};
}

/* Of the write at `at`. False: it is malformed. */
static bool evidence_of(const uint8_t *data, size_t size, size_t at, const uint8_t **out)
{
    struct item item;
    if (size - at < sizeof(item))
        return false;
    memcpy(&item, data + at, sizeof(item));
    at += sizeof(item) + ((item.marks & ITEM_APART) != 0 ? sizeof(struct head) : 0);
    if (at > size)
        return false;
    *out = (item.marks & ITEM_EVIDENCE) != 0 ? data + at : NULL;
    return *out == NULL || evidence_fits(*out, size - at);
}

int outbox_next(const void *data, size_t size, size_t *offset, struct lambda_write *out)
{
    const char *bytes = data;
    struct head head;
    struct item item;
    if (size < sizeof(head))
        return -1;
    const size_t first = sizeof(head) + (outbox_earlier(data, size).count > 0 ? sizeof(item) : 0);
    const uint8_t *evidence;
    if (*offset == 0)
        *offset = first;
    if (*offset == size)
        return 0;
    if (*offset > size || size - *offset < sizeof(item))
        return -1;
    memcpy(&item, bytes + *offset, sizeof(item));
    if (item.marks == ITEM_UNLISTED)
        return wire_pad(item.value_size) == size - *offset - sizeof(item) ? 0 : -1;
    const bool apart = (item.marks & ITEM_APART) != 0;
    if (!evidence_of(data, size, apart ? *offset : first, &evidence))
        return -1;
    const char *own_head = apart ? bytes + *offset + sizeof(item) : bytes;
    memcpy(&head, own_head, sizeof(head));
    size_t type_size = (size_t)item.content_type_size_high << 8 | item.content_type_size;
    const size_t before_key = (apart ? sizeof(head) : 0) + (apart || *offset == first ? evidence_size(evidence) : 0);
    size_t length = before_key + wire_pad((size_t)item.key_size + type_size + item.value_size);
    if (length > size - *offset - sizeof(item))
        return -1;
    const char *key = bytes + *offset + sizeof(item) + before_key, *type = key + item.key_size;
    const char *value = type + type_size;
    bool named = item.source_version != 0;
    *out = (struct lambda_write){
        .client = item.client,
        .sequence = item.sequence,
        .map_stamp = (uint64_t)item.tag << RUN_TAG_SHIFT,
        .origin = head.origin,
        .trace = (item.marks & ITEM_TRACED) != 0
                     ? (const struct sluice_trace *)(const void *)(own_head + offsetof(struct head, trace))
                     : NULL,
        .evidence = (item.marks & ITEM_INTERNAL) == 0 ? evidence : NULL,
        .remove = (item.marks & ITEM_REMOVE) != 0,
        .internal = (item.marks & ITEM_INTERNAL) != 0,
        .codec = item.codec,
        .flags = item.flags,
        .if_version = item.if_version,
        .object_time = item.object_time,
        .key = key,
        .key_size = item.key_size,
        .content_type = type,
        .content_type_size = type_size,
        .value = named ? NULL : value,
        .value_size = named ? 0 : item.value_size,
        .source_version = item.source_version,
        .source = named ? value : NULL,
        .source_size = named ? item.value_size : 0,
    };
    memcpy(&out->map_stamp, bytes + offsetof(struct head, map_stamp), sizeof(head.map_stamp));
    *offset += sizeof(item) + length;
    return 1;
}

const char *outbox_unlisted(const void *data, size_t size, size_t *text_size)
{
    struct lambda_write write;
    struct item item;
    size_t offset = 0;
    int more;
    while ((more = outbox_next(data, size, &offset, &write)) == 1)
        continue;
    if (more < 0 || offset == size)
        return NULL;
    memcpy(&item, (const char *)data + offset, sizeof(item));
    *text_size = item.value_size;
    return (const char *)data + offset + sizeof(item);
}
