#include "core/versions/delta.h"

#include <stdio.h>
#include <string.h>
#include <zstd.h>

#define WINDOW_LOG_MAX 27 /* of both values together, 128 MiB */

/* ---- zstd: a frame with its value as the prefix (RFC 8878; `zstd --patch-from`) ---- */

static const char *zstd_error(struct slice patch, uint64_t *size)
{
    /* Of former formats, and of frames to skip, libraries differ in what they take. */
    uint32_t magic = 0;
    if (patch.size >= sizeof(magic))
        memcpy(&magic, patch.data, sizeof(magic));
    if (magic != ZSTD_MAGICNUMBER)
        return "the patch is not a zstd frame, as `zstd --patch-from=OLD NEW` writes it";
    /* Frame_Header_Descriptor (RFC 8878, 3.1.1.1.1): without the checksum a patch of another value would go through,
     * and make a value that nobody meant. */
    if (patch.size > sizeof(magic) && (((const uint8_t *)patch.data)[sizeof(magic)] & 4) == 0)
        return "the zstd frame has no checksum, so the patched value cannot be verified; compress with --check";
    unsigned long long whole = ZSTD_getFrameContentSize(patch.data, patch.size);
    if (whole == ZSTD_CONTENTSIZE_ERROR || ZSTD_findFrameCompressedSize(patch.data, patch.size) != patch.size)
        return "the patch is not one whole zstd frame, as `zstd --patch-from=OLD NEW` writes it";
    if (whole == ZSTD_CONTENTSIZE_UNKNOWN)
        return "the zstd frame does not say how long its content is; compress from a file, or give the size";
    *size = whole;
    return NULL;
}

static enum sluice_status zstd_apply(struct slice base, struct slice patch, uint32_t tail, struct buf **out,
                                     uint32_t *size)
{
    uint64_t whole = 0;
    if (zstd_error(patch, &whole) != NULL)
        return SLUICE_UNPROCESSABLE;
    if (whole > WIRE_VALUE_BYTES_MAX)
        return SLUICE_TOO_LARGE;
    struct buf *made = buf_create((uint32_t)whole + tail);
    ZSTD_DCtx *context = ZSTD_createDCtx();
    if (made == NULL || context == NULL) {
        buf_unref(made);
        ZSTD_freeDCtx(context);
        return SLUICE_MEMORY;
    }
    size_t result = ZSTD_DCtx_refPrefix(context, base.data, base.size);
    if (!ZSTD_isError(result))
        result = ZSTD_decompressDCtx(context, made->data, whole, patch.data, patch.size);
    ZSTD_freeDCtx(context);
    if (ZSTD_isError(result) || result != whole) {
        buf_unref(made);
        return SLUICE_UNPROCESSABLE;
    }
    *out = made;
    *size = (uint32_t)whole;
    return SLUICE_OK;
}

/* ---- The others ---- */

static enum sluice_status append_apply(struct slice base, struct slice patch, uint32_t tail, struct buf **out,
                                       uint32_t *size)
{
    if (patch.size > WIRE_VALUE_BYTES_MAX - base.size)
        return SLUICE_TOO_LARGE;
    struct buf *made = buf_create((uint32_t)(base.size + patch.size) + tail);
    if (made == NULL)
        return SLUICE_MEMORY;
    if (base.size > 0)
        memcpy(made->data, base.data, base.size);
    if (patch.size > 0)
        memcpy(made->data + base.size, patch.data, patch.size);
    *out = made;
    *size = (uint32_t)(base.size + patch.size);
    return SLUICE_OK;
}

static enum sluice_status merge_apply(struct slice base, struct slice patch, uint32_t tail, struct buf **out,
                                      uint32_t *size)
{
    size_t made_size = 0;
    if (base.size > DELTA_JSON_BYTES_MAX || patch.size > DELTA_JSON_BYTES_MAX)
        return SLUICE_TOO_LARGE;
    struct buf *made = buf_create((uint32_t)(base.size + patch.size) + tail);
    if (made == NULL)
        return SLUICE_MEMORY;
    enum sluice_status status = delta__json_merge(base, patch, made->data, &made_size);
    if (status == SLUICE_OK && made_size > DELTA_JSON_BYTES_MAX)
        status = SLUICE_TOO_LARGE;
    if (status != SLUICE_OK) {
        buf_unref(made);
        return status == SLUICE_INVALID ? SLUICE_UNPROCESSABLE : status;
    }
    *out = made;
    *size = (uint32_t)made_size;
    return SLUICE_OK;
}

enum sluice_status delta_check(enum wire_codec codec, struct slice patch, char *error, size_t error_size)
{
    const char *why = NULL;
    uint64_t size;
    size_t at = 0;
    enum sluice_status status = SLUICE_OK;
    if (codec == WIRE_CODEC_ZSTD && (why = zstd_error(patch, &size)) != NULL) {
        snprintf(error, error_size, "%s", why);
        return SLUICE_INVALID;
    }
    if (codec == WIRE_CODEC_MERGE)
        status = delta__json_check(patch, &why, &at);
    if (status == SLUICE_INVALID)
        snprintf(error, error_size, "the patch is not valid JSON: at byte %zu, %s", at + 1, why);
    else if (status != SLUICE_OK)
        snprintf(error, error_size, "%s", why);
    return status;
}

enum sluice_status delta_apply(enum wire_codec codec, struct slice base, struct slice patch, uint32_t tail,
                               struct buf **out, uint32_t *size)
{
    switch (codec) {
    case WIRE_CODEC_APPEND:
        return append_apply(base, patch, tail, out, size);
    case WIRE_CODEC_MERGE:
        return merge_apply(base, patch, tail, out, size);
    case WIRE_CODEC_ZSTD:
        return zstd_apply(base, patch, tail, out, size);
    }
    return SLUICE_VERSION;
}

/* ---- Making one ---- */

/* `room` bytes at most. */
static struct buf *zstd_make(struct slice base, struct slice value, uint32_t room)
{
    struct buf *made = buf_create(room);
    ZSTD_CCtx *context = ZSTD_createCCtx();
    size_t result = 0;
    if (made == NULL || context == NULL)
        goto fail;
    int window = 10;
    while (window < WINDOW_LOG_MAX && (UINT64_C(1) << window) < (uint64_t)base.size + value.size)
        window++;
    result = ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1);
    if (!ZSTD_isError(result)) /* else nothing that lies far back in the base is found */
        result = ZSTD_CCtx_setParameter(context, ZSTD_c_windowLog, window);
    if (!ZSTD_isError(result) && window > 23)
        result = ZSTD_CCtx_setParameter(context, ZSTD_c_enableLongDistanceMatching, 1);
    if (!ZSTD_isError(result))
        result = ZSTD_CCtx_refPrefix(context, base.data, base.size);
    if (!ZSTD_isError(result))
        result = ZSTD_compress2(context, made->data, room, value.data, value.size);
    if (ZSTD_isError(result))
        goto fail;
    ZSTD_freeCCtx(context);
    made->size = (uint32_t)result;
    return made;

fail:
    ZSTD_freeCCtx(context);
    buf_unref(made);
    return NULL;
}

static bool leads_to(uint8_t codec, struct slice base, const struct buf *patch, struct slice value)
{
    struct buf *made = NULL;
    uint32_t size = 0;
    bool good = delta_apply(codec, base, (struct slice){patch->data, patch->size}, 0, &made, &size) == SLUICE_OK &&
                size == value.size && memcmp(made->data, value.data, size) == 0;
    buf_unref(made);
    return good;
}

uint8_t delta_make(struct slice base, struct slice value, struct buf **out)
{
    const size_t room = value.size / 2 > sizeof(struct wire_delta) ? value.size / 2 - sizeof(struct wire_delta) : 0;
    bool longer = base.size > 0 && value.size > base.size && memcmp(value.data, base.data, base.size) == 0;
    uint8_t codec = 0;
    *out = NULL;
    if (longer && value.size - base.size <= room) {
        *out = buf_dup((const uint8_t *)value.data + base.size, (uint32_t)(value.size - base.size));
        codec = WIRE_CODEC_APPEND;
    } else if (room > 0 && base.size > 0) {
        *out = zstd_make(base, value, (uint32_t)room);
        codec = WIRE_CODEC_ZSTD;
    }
    if (*out != NULL && (codec == WIRE_CODEC_APPEND || leads_to(codec, base, *out, value)))
        return codec;
    buf_unref(*out);
    *out = NULL;
    return 0;
}
