#include "core/base/backup.h"
#include "protocol/text/hex.h"

#include <string.h>

#include "core/base/crc.h"
#include "core/base/text.h"

#define VALUE_BYTES_MAX (64u << 20)

static enum sluice_status refuse(enum sluice_status status, const char *sentence, const char **why)
{
    *why = sentence;
    return status;
}

static uint32_t header_crc(const struct backup_block *block)
{
    return crc32c(block, offsetof(struct backup_block, crc));
}

static bool has_kind(unsigned version, unsigned kind)
{
    if (version == BACKUP_VERSION_IMAGE)
        return kind == BACKUP_BEGIN || kind == BACKUP_MARK || kind == BACKUP_END || kind == BACKUP_MAP ||
               kind == BACKUP_SHARD || kind == BACKUP_NOTE;
    unsigned kind_max = version < BACKUP_VERSION_LAMBDAS  ? BACKUP_END
                        : version < BACKUP_VERSION_CHUNKS ? BACKUP_LAMBDAS
                        : version < BACKUP_VERSION_NOTES  ? BACKUP_CHUNK
                        : version < BACKUP_VERSION_KEYS   ? BACKUP_NOTE
                                                          : BACKUP_KEYS;
    return kind >= BACKUP_BEGIN && kind <= kind_max;
}

enum sluice_status backup_block_read(struct backup_reader *self, const void *data, struct backup_block *out,
                                     const char **why)
{
    static const uint32_t none[4];
    memmove(out, data, sizeof(*out));
    if (out->magic != BACKUP_MAGIC)
        return refuse(self->open || self->next > 0 ? SLUICE_CORRUPT : SLUICE_INVALID, "no backup block begins here",
                      why);
    if (out->crc != header_crc(out))
        return refuse(SLUICE_CORRUPT, "the header of a block is corrupt", why);
    if (out->version < BACKUP_VERSION || out->version > BACKUP_VERSION_IMAGE)
        return refuse(SLUICE_VERSION, "the backup has a newer format; use a newer release of sluice", why);
    if (!has_kind(out->version, out->kind) || memcmp(out->reserved, none, sizeof(none)) != 0 ||
        out->body_size > BACKUP_BODY_BYTES_MAX)
        return refuse(SLUICE_CORRUPT, "a block has an invalid kind or size", why);
    if (!self->open)
        return out->kind == BACKUP_BEGIN && out->number == 0
                   ? SLUICE_OK
                   : refuse(SLUICE_CORRUPT, "the backup does not begin with its first block", why);
    if (out->kind == BACKUP_BEGIN)
        return refuse(SLUICE_CORRUPT, "another backup begins before this one has ended", why);
    if (memcmp(out->id, self->id, sizeof(self->id)) != 0 || self->image != (out->version == BACKUP_VERSION_IMAGE))
        return refuse(SLUICE_CORRUPT, "a block belongs to another backup", why);
    if (out->number != self->next)
        return refuse(SLUICE_CORRUPT, "a block is missing, duplicated or out of order", why);
    return SLUICE_OK;
}

static size_t padded(size_t size)
{
    return (size + 7) & ~(size_t)7;
}

static size_t trace_size(const struct backup_record *record)
{
    return (record->flags & BACKUP_TRACED) != 0 ? sizeof(struct sluice_trace) : 0;
}

static size_t tag_size(const struct backup_record *record)
{
    return (record->flags & BACKUP_TAGGED) != 0 ? sizeof(uint64_t) : 0;
}

static size_t labels_offset(const struct backup_record *record)
{
    return sizeof(*record) + record->key_size + record->content_type_size + trace_size(record) + tag_size(record);
}

static size_t value_offset(const struct backup_record *record, uint16_t labels_size)
{
    return labels_offset(record) + ((record->flags & BACKUP_LABELED) != 0 ? sizeof(labels_size) + labels_size : 0);
}

/* One record with `left` bytes from its first to the body's last; its size, or 0. */
static size_t record_size(const uint8_t *at, size_t left, struct backup_record *out, uint16_t *labels_size)
{
    *labels_size = 0;
    if (left < sizeof(*out))
        return 0;
    memcpy(out, at, sizeof(*out));
    if (value_offset(out, 0) > left)
        return 0;
    if ((out->flags & BACKUP_LABELED) != 0)
        memcpy(labels_size, at + labels_offset(out), sizeof(*labels_size));
    size_t size = padded(value_offset(out, *labels_size) + out->value_size);
    return out->value_size <= VALUE_BYTES_MAX && size <= left ? size : 0;
}

static const char *record_error(const struct backup_record *record, const char *key)
{
    const char *why = text_key_error(key, record->key_size);
    if (why != NULL)
        return why;
    if (record->version == 0 || record->time == 0 || record->object_time == 0)
        return "a record lacks its number or a time";
    return (record->flags & BACKUP_DELETED) != 0 && record->value_size > 0 ? "a tombstone has a value" : NULL;
}

static enum sluice_status check_records(const struct backup_block *block, const uint8_t *body, const char **why)
{
    size_t offset = 0;
    uint32_t count = block->kind == BACKUP_CHUNK ? 1 : block->count;
    for (uint32_t i = 0; block->kind == BACKUP_LAMBDAS ? offset < block->body_size : i < count; i++) {
        struct backup_record record;
        uint16_t labels_size;
        size_t size = record_size(body + offset, block->body_size - offset, &record, &labels_size);
        if (size == 0)
            return refuse(SLUICE_CORRUPT, "a record does not fit its block", why);
        if ((record.flags & BACKUP_TAGGED) != 0 && block->version < BACKUP_VERSION_ORIGINS)
            return refuse(SLUICE_CORRUPT, "a record has an unknown flag", why);
        *why = record_error(&record, (const char *)body + offset + sizeof(record));
        if (*why != NULL)
            return SLUICE_CORRUPT;
        offset += size;
    }
    return offset == block->body_size ? SLUICE_OK
                                      : refuse(SLUICE_CORRUPT, "a block has extra bytes after its records", why);
}

enum sluice_status backup_body_read(struct backup_reader *self, const struct backup_block *block, const void *body,
                                    const char **why)
{
    if (crc32c(body, block->body_size) != block->body_crc)
        return refuse(SLUICE_CORRUPT, "the contents of a block are corrupt", why);
    if (block->kind == BACKUP_RECORDS ||
        ((block->kind == BACKUP_LAMBDAS || block->kind == BACKUP_CHUNK) && block->count == 0)) {
        enum sluice_status status = check_records(block, body, why);
        if (status != SLUICE_OK)
            return status;
    } else if (block->count != 0 && block->kind != BACKUP_SHARD) {
        return refuse(SLUICE_CORRUPT, "a block that cannot have records has a record count", why);
    }
    if (block->kind == BACKUP_BEGIN)
        *self = (struct backup_reader){0};
    memcpy(self->id, block->id, sizeof(self->id));
    self->next = block->number + 1;
    self->records += block->count;
    self->open = block->kind != BACKUP_END;
    self->image = block->version == BACKUP_VERSION_IMAGE;
    return SLUICE_OK;
}

bool backup_record_next(const void *body, size_t size, size_t *offset, struct backup_view *out)
{
    const uint8_t *at = (const uint8_t *)body + *offset;
    size_t taken = *offset < size ? record_size(at, size - *offset, &out->record, &out->labels_size) : 0;
    if (taken == 0)
        return false;
    out->key = (const char *)at + sizeof(out->record);
    out->content_type = out->key + out->record.key_size;
    const char *behind = out->content_type + out->record.content_type_size;
    out->trace = trace_size(&out->record) > 0 ? (const struct sluice_trace *)(const void *)behind : NULL;
    out->tag = 0;
    memcpy(&out->tag, behind + trace_size(&out->record), tag_size(&out->record));
    out->value = at + value_offset(&out->record, out->labels_size);
    out->labels = out->labels_size > 0 ? (const char *)out->value - out->labels_size : NULL;
    *offset += taken;
    return true;
}

enum sluice_status backup_record_append(struct bytes *body, const struct backup_view *version)
{
    static const uint8_t zeroes[8];
    const struct backup_record *record = &version->record;
    size_t plain = value_offset(record, version->labels_size) + record->value_size;
    bool labeled = (record->flags & BACKUP_LABELED) != 0;
    enum sluice_status status = bytes_reserve(body, padded(plain));
    if (status == SLUICE_OK)
        status = bytes_append(body, record, sizeof(*record));
    if (status == SLUICE_OK)
        status = bytes_append(body, version->key, record->key_size);
    if (status == SLUICE_OK)
        status = bytes_append(body, version->content_type, record->content_type_size);
    if (status == SLUICE_OK)
        status = bytes_append(body, version->trace, trace_size(record));
    if (status == SLUICE_OK)
        status = bytes_append(body, &version->tag, tag_size(record));
    if (status == SLUICE_OK && labeled)
        status = bytes_append(body, &version->labels_size, sizeof(version->labels_size));
    if (status == SLUICE_OK && labeled)
        status = bytes_append(body, version->labels, version->labels_size);
    if (status == SLUICE_OK)
        status = bytes_append(body, version->value, record->value_size);
    return status != SLUICE_OK ? status : bytes_append(body, zeroes, padded(plain) - plain);
}

/* The earliest format that can hold the block. */
static uint16_t version_of(enum backup_kind kind, const void *body, size_t size)
{
    struct backup_view view;
    size_t offset = 0;
    unsigned flags = 0;
    while ((kind == BACKUP_RECORDS || kind == BACKUP_CHUNK) && backup_record_next(body, size, &offset, &view))
        flags |= view.record.flags;
    if ((flags & BACKUP_TAGGED) != 0)
        return BACKUP_VERSION_ORIGINS;
    if ((flags & (BACKUP_HELD | BACKUP_DELAYED)) != 0)
        return BACKUP_VERSION_SITE;
    return (flags & BACKUP_LABELED) != 0  ? BACKUP_VERSION_LABELS
           : kind == BACKUP_KEYS          ? BACKUP_VERSION_KEYS
           : kind == BACKUP_NOTE          ? BACKUP_VERSION_NOTES
           : kind == BACKUP_CHUNK         ? BACKUP_VERSION_CHUNKS
           : kind == BACKUP_LAMBDAS       ? BACKUP_VERSION_LAMBDAS
           : (flags & BACKUP_TRACED) != 0 ? BACKUP_VERSION_TRACES
                                          : BACKUP_VERSION;
}

static struct backup_block make(uint16_t version, enum backup_kind kind, const uint8_t id[BACKUP_ID_BYTES],
                                uint64_t number, const void *body, size_t size, uint32_t count)
{
    struct backup_block block = {.magic = BACKUP_MAGIC,
                                 .version = version,
                                 .kind = (uint16_t)kind,
                                 .number = number,
                                 .body_size = (uint32_t)size,
                                 .body_crc = crc32c(body, size),
                                 .count = count};
    memcpy(block.id, id, sizeof(block.id));
    block.crc = header_crc(&block);
    return block;
}

struct backup_block backup_block_make(enum backup_kind kind, const uint8_t id[BACKUP_ID_BYTES], uint64_t number,
                                      const void *body, size_t size, uint32_t count)
{
    return make(version_of(kind, body, size), kind, id, number, body, size, count);
}

struct backup_block backup_image_block_make(enum backup_kind kind, const uint8_t id[BACKUP_ID_BYTES], uint64_t number,
                                            const void *body, size_t size, uint32_t count)
{
    return make(BACKUP_VERSION_IMAGE, kind, id, number, body, size, count);
}

void backup_id_text(const uint8_t id[BACKUP_ID_BYTES], char out[BACKUP_ID_TEXT_BYTES])
{
    hex_write(id, BACKUP_ID_BYTES, out);
}

bool backup_id_parse(const char *text, uint8_t out[BACKUP_ID_BYTES])
{
    return strlen(text) == 2 * BACKUP_ID_BYTES && hex_read(text, out, BACKUP_ID_BYTES);
}
