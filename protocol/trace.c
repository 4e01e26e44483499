#include "api/trace.h"

#include <string.h>

#include "protocol/text/hex.h"

/* version "-" trace-id "-" parent-id "-" trace-flags, all but the dashes in lower-case hex digits. */
enum { ID_AT = 3, PARENT_AT = 36, FLAGS_AT = 53, TEXT_SIZE = SLUICE_TRACE_TEXT_BYTES - 1 };

static bool all_zero(const uint8_t *bytes, size_t size)
{
    static const uint8_t none[16];
    return memcmp(bytes, none, size) == 0;
}

bool sluice_trace_read(const char *text, size_t size, struct sluice_trace *out)
{
    struct sluice_trace read;
    if (size < TEXT_SIZE || text[ID_AT - 1] != '-' || text[PARENT_AT - 1] != '-' || text[FLAGS_AT - 1] != '-' ||
        !hex_read(text, &read.version, 1) || !hex_read(text + ID_AT, read.id, sizeof(read.id)) ||
        !hex_read(text + PARENT_AT, read.parent, sizeof(read.parent)) || !hex_read(text + FLAGS_AT, &read.flags, 1))
        return false;
    /* What follows in a later version stands behind a dash (3.2.4 of the standard). Version 255 is forbidden. */
    if (read.version == 0 ? size != TEXT_SIZE : read.version == 255 || (size > TEXT_SIZE && text[TEXT_SIZE] != '-'))
        return false;
    if (all_zero(read.id, sizeof(read.id)) || all_zero(read.parent, sizeof(read.parent)))
        return false;
    read.version = 0;
    /* Flags that this side does not know are not passed on (3.2.2.5). */
    read.flags &= SLUICE_TRACE_SAMPLED | SLUICE_TRACE_RANDOM;
    *out = read;
    return true;
}

void sluice_trace_text(const struct sluice_trace *self, char out[SLUICE_TRACE_TEXT_BYTES])
{
    memcpy(out, "00-", ID_AT);
    hex_write(self->id, sizeof(self->id), out + ID_AT);
    out[PARENT_AT - 1] = '-';
    hex_write(self->parent, sizeof(self->parent), out + PARENT_AT);
    out[FLAGS_AT - 1] = '-';
    hex_write(&self->flags, 1, out + FLAGS_AT);
}
