#include "protocol/large.h"

#include <string.h>

#include "api/sluice_large.h"
#include "protocol/text/hex.h"
#include "protocol/wire.h"

static const char magic[3] = {'\0', 'L', '1'};
_Static_assert(SLUICE_LARGE_TYPE_BYTES_MAX + sizeof(struct sluice_large) == WIRE_CONTENT_TYPE_BYTES_MAX, "one field");
_Static_assert(SLUICE_UPLOAD_ID_BYTES == LARGE_ID_DIGITS + 1, "the same text");

static bool is_hex(const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++)
        if (hex_digit(text[i]) < 0)
            return false;
    return true;
}

static uint64_t read_number(const char *text, size_t size)
{
    uint64_t number = 0;
    for (size_t i = 0; i < size; i++)
        number = number << 4 | (uint64_t)hex_digit(text[i]);
    return number;
}

static void write_number(uint64_t number, char *out, size_t size)
{
    for (; size > 0; number >>= 4)
        out[--size] = "0123456789abcdef"[number & 15];
}

bool large_id_valid(const char *text, size_t size)
{
    return size == LARGE_ID_DIGITS && text[0] >= '1' && text[0] <= '7' && is_hex(text, size);
}

const struct sluice_large *large_find(const char *type, size_t size)
{
    if (size >= sizeof(struct sluice_large))
        size = wire_type_size(type, size);
    if (size < sizeof(struct sluice_large))
        return NULL;
    const struct sluice_large *self = (const void *)(type + size - sizeof(*self));
    bool good = memcmp(self->magic, magic, sizeof(magic)) == 0 && is_hex(self->size, sizeof(self->size)) &&
                is_hex(self->crc, sizeof(self->crc)) && large_id_valid(self->id, sizeof(self->id)) &&
                large_size(self) > WIRE_VALUE_BYTES_MAX && large_size(self) <= SLUICE_LARGE_BYTES_MAX;
    return good ? self : NULL;
}

uint64_t large_size(const struct sluice_large *self)
{
    return read_number(self->size, sizeof(self->size));
}

uint32_t large_crc(const struct sluice_large *self)
{
    return (uint32_t)read_number(self->crc, sizeof(self->crc));
}

struct sluice_large large_make(const char *id, uint64_t size, uint32_t crc)
{
    struct sluice_large self;
    memcpy(self.magic, magic, sizeof(magic));
    write_number(size, self.size, sizeof(self.size));
    write_number(crc, self.crc, sizeof(self.crc));
    memcpy(self.id, id, sizeof(self.id));
    return self;
}

void large_restored_id(const struct sluice_large *self, char id[LARGE_ID_DIGITS])
{
    const struct sluice_large from = *self;
    uint64_t hash = large_size(&from) * UINT64_C(0x9e3779b97f4a7c15);
    hash = (hash ^ hash >> 29 ^ read_number(from.id + LARGE_FAMILY_DIGITS, LARGE_ID_DIGITS - LARGE_FAMILY_DIGITS)) *
           UINT64_C(0xbf58476d1ce4e5b9);
    memcpy(id, from.id, LARGE_FAMILY_DIGITS);
    write_number(hash >> 16, id + LARGE_FAMILY_DIGITS, LARGE_ID_DIGITS - LARGE_FAMILY_DIGITS);
}

uint64_t large_value_size(const char *type, size_t type_size, uint64_t stored_size)
{
    const struct sluice_large *self = stored_size == 0 ? large_find(type, type_size) : NULL;
    return self != NULL ? large_size(self) : stored_size;
}

unsigned large_pool_replicas(const char *prefix)
{
    const size_t at = strlen(LARGE_POOL_PREFIX);
    bool ours = strncmp(prefix, LARGE_POOL_PREFIX, at) == 0 && prefix[at] >= '1' && prefix[at] <= '7' &&
                is_hex(prefix + at, LARGE_PLACE_DIGITS) && prefix[at + LARGE_PLACE_DIGITS] == '\0';
    return ours ? (unsigned)(prefix[at] - '0') : 0;
}

bool large_record_read(const void *data, size_t size, struct large_record *out)
{
    if (size < sizeof(*out))
        return false;
    memcpy(out, data, sizeof(*out));
    return out->format == 1 && out->state >= LARGE_OPEN && out->state <= LARGE_DEAD && out->key_size > 0 &&
           out->key_size <= WIRE_KEY_BYTES_MAX && size == sizeof(*out) + out->key_size &&
           out->size <= SLUICE_LARGE_BYTES_MAX && out->shared <= out->size && out->shared % SLUICE_CHUNK_BYTES == 0 &&
           (out->shared == 0 || large_id_valid(out->parent, sizeof(out->parent)));
}
