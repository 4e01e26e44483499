/* Patches that clients send, applied to values that they have put: never a crash, never more than was allowed for, and
 * what a patch says of itself before it is applied is true afterwards. The first byte picks the codec, the next two
 * where the value ends and the patch begins. And of any two values the store's own patch leads from the one to the
 * other. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/versions/delta.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_merged(struct slice base, const struct buf *made, uint32_t made_size)
{
    struct buf *again = NULL;
    uint32_t again_size = 0;
    const struct slice whole = {made->data, made_size}, nothing = {"{}", 2};
    char error[200];
    (void)base;
    /* What comes of a merge is JSON, and an empty patch of an object leaves it as it is. */
    ASSERT(delta_check(WIRE_CODEC_MERGE, whole, error, sizeof(error)) == SLUICE_OK);
    if (made_size == 0 || made->data[0] != '{')
        return;
    ASSERT(delta_apply(WIRE_CODEC_MERGE, whole, nothing, 0, &again, &again_size) == SLUICE_OK);
    ASSERT(again_size <= made_size);
    buf_unref(again);
}

static void try_made(struct slice base, struct slice value)
{
    struct buf *patch = NULL, *made = NULL;
    uint32_t size = 0;
    uint8_t codec = delta_make(base, value, &patch);
    ASSERT((codec == 0) == (patch == NULL));
    if (codec == 0)
        return;
    ASSERT(patch->size <= value.size / 2);
    ASSERT(delta_apply(codec, base, (struct slice){patch->data, patch->size}, 0, &made, &size) == SLUICE_OK);
    ASSERT(size == value.size && memcmp(made->data, value.data, size) == 0);
    buf_unref(made);
    buf_unref(patch);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 3)
        return 0;
    enum wire_codec codec = (enum wire_codec)(data[0] % 3 + 1);
    size_t left = size - 3, split = (size_t)(data[1] | data[2] << 8);
    split = split > left ? left : split;
    /* Copies of their own, so that a sanitizer sees each byte beyond. */
    uint8_t *base = malloc(split + 1), *patch = malloc(left - split + 1);
    ASSERT(base != NULL && patch != NULL);
    memcpy(base, data + 3, split);
    memcpy(patch, data + 3 + split, left - split);
    base = realloc(base, split > 0 ? split : 1);
    patch = realloc(patch, left > split ? left - split : 1);
    const struct slice from = {base, split}, by = {patch, left - split};
    char error[200] = "";
    struct buf *made = NULL;
    uint32_t made_size = 0;
    enum sluice_status checked = delta_check(codec, by, error, sizeof(error));
    ASSERT(checked == SLUICE_OK || strlen(error) > 0);
    enum sluice_status status = delta_apply(codec, from, by, 5, &made, &made_size);
    ASSERT((status == SLUICE_OK) == (made != NULL));
    ASSERT(status != SLUICE_OK || (checked == SLUICE_OK && made->size >= made_size + 5u));
    if (status == SLUICE_OK && codec == WIRE_CODEC_MERGE)
        try_merged(from, made, made_size);
    buf_unref(made);
    try_made(from, by);
    free(base);
    free(patch);
    return 0;
}
