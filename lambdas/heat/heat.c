/* Patches for a heat map: how warm it is in each square metre of a barn, as one object. A sensor sends the cells that
 * it measures and nothing else, many sensors write at once without reading first, and a display that has an older map
 * asks for what has changed since.
 *
 *     sluice lambda put lambdas/heat/heat.c
 *     sluice pool put barn --policy '{"deltas":{"lambda":"heat"}}'
 *
 * The map is a row of cells: degrees Celsius, each a float of 4 bytes. A patch is a row of changes: the number of a
 * cell (from 0, in 4 bytes) and its new value. All are little-endian; in Python, struct.pack("<If", 1200, 21.5) is a
 * change. */
#include "api/sluice_lambda.h"

#include <string.h>

#define CELL_BYTES   4u
#define CHANGE_BYTES 8u

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

static uint32_t number_read(const unsigned char *at)
{
    return (uint32_t)at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}

static void number_write(unsigned char *at, uint32_t number)
{
    for (unsigned i = 0; i < 4; i++)
        at[i] = (unsigned char)(number >> 8 * i);
}

/* The value and the patch may be any bytes: whoever may write below the pool can put them there. */
static int apply(struct sluice_context *context, const struct sluice_delta *delta, void *closure)
{
    const struct sluice_host *host = closure;
    const unsigned char *patch = delta->other;
    uint64_t cells = delta->value_size / CELL_BYTES;
    if (delta->value_size % CELL_BYTES != 0 || delta->other_size % CHANGE_BYTES != 0) {
        host->fail(context, "a map has %u bytes a cell and a patch %u a change; these have %llu and %llu bytes",
                   CELL_BYTES, CHANGE_BYTES, (unsigned long long)delta->value_size,
                   (unsigned long long)delta->other_size);
        return 1;
    }
    unsigned char *map = malloc(delta->value_size + 1);
    if (map == NULL)
        return SLUICE_LAMBDA_MEMORY;
    if (cells > 0)
        memcpy(map, delta->value, delta->value_size);
    int result = 0;
    for (uint64_t at = 0; at < delta->other_size && result == 0; at += CHANGE_BYTES) {
        uint32_t cell = number_read(patch + at);
        if (cell < cells) {
            memcpy(map + (uint64_t)cell * CELL_BYTES, patch + at + 4, CELL_BYTES);
        } else {
            host->fail(context, "there is no cell %u: the map has %llu", cell, (unsigned long long)cells);
            result = 1;
        }
    }
    if (result == 0)
        result = host->give(context, map, delta->value_size);
    free(map);
    return result;
}

/* Cells are compared by their bytes, so that what the patch makes is the later map to the bit. */
static int diff(struct sluice_context *context, const struct sluice_delta *delta, void *closure)
{
    const struct sluice_host *host = closure;
    const unsigned char *map = delta->value, *later = delta->other;
    uint64_t size = 0;
    if (delta->value_size != delta->other_size || delta->value_size % CELL_BYTES != 0) {
        host->fail(context, "no patch makes a map of %llu bytes of one of %llu", (unsigned long long)delta->other_size,
                   (unsigned long long)delta->value_size);
        return 1;
    }
    unsigned char *patch = malloc(delta->value_size / CELL_BYTES * CHANGE_BYTES + 1);
    if (patch == NULL)
        return SLUICE_LAMBDA_MEMORY;
    for (uint64_t at = 0; at < delta->value_size; at += CELL_BYTES) {
        if (memcmp(map + at, later + at, CELL_BYTES) == 0)
            continue;
        number_write(patch + size, (uint32_t)(at / CELL_BYTES));
        memcpy(patch + size + 4, later + at, CELL_BYTES);
        size += CHANGE_BYTES;
    }
    int result = host->give(context, patch, size);
    free(patch);
    return result;
}

int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)
{
    (void)config_json;
    (void)state;
    return host->deltas(host, apply, diff, (void *)(uintptr_t)host);
}
