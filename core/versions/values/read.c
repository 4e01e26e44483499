/* Reads from value files. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/versions/cold/nowait.h"
#include "core/versions/memory.h"
#include "core/versions/values/files__.h"

/* Only lost data is CORRUPT, which has the entry fetched from another replica. */
static enum sluice_status failed(const struct value_device *device, uint32_t file, int error)
{
    char path[PATH_MAX];
    values_path(path, device->name, file);
    LOG_ERROR("store", "%s cannot be read: %s", path, strerror(error));
    return error == ENOENT || error == ENODATA || error == EIO || error == EBADMSG || error == EUCLEAN ? SLUICE_CORRUPT
                                                                                                       : SLUICE_IO;
}

static enum sluice_status read_piece(const struct value_device *device, int handle, struct value_span piece,
                                     uint32_t crc, uint8_t *out)
{
    char path[PATH_MAX];
    const int error = device->read(device->context, handle, piece.place.offset, out, piece.size, !nowait_active());
    if (error == EAGAIN && nowait_active())
        return SLUICE_AGAIN;
    if (error != 0 && error != ENODATA)
        return failed(device, piece.place.file, error);
    if (error == 0 && crc32c(out, piece.size) == crc)
        return SLUICE_OK;
    values_path(path, device->name, piece.place.file);
    LOG_ERROR("store", "%s is corrupt in the %u bytes at %u", path, piece.size, piece.place.offset);
    return SLUICE_CORRUPT;
}

enum sluice_status value_files_read_raw(const struct value_files *self, struct value_place place, uint64_t from,
                                        uint32_t size, bool waits, uint8_t *out)
{
    if (self == NULL)
        return SLUICE_CORRUPT;
    const struct value_device *device = &self->options.device;
    int handle = -1, error = device->open(device->context, place.file, false, &handle);
    if (error != 0)
        return failed(device, place.file, error);
    error = device->read(device->context, handle, place.offset + from, out, size, waits);
    device->close(device->context, handle);
    if (error == EAGAIN && !waits)
        return SLUICE_AGAIN;
    return error == 0 ? SLUICE_OK : failed(device, place.file, error);
}

enum sluice_status value_files_read(const struct value_files *self, struct value_span span, const void *crcs,
                                    uint64_t from, uint64_t size, uint8_t *out)
{
    if (self == NULL || from + size > span.size || span.size > UINT32_MAX - span.place.offset)
        return SLUICE_CORRUPT;
    const struct value_device *device = &self->options.device;
    int handle = -1;
    const int error = device->open(device->context, span.place.file, false, &handle);
    if (error != 0)
        return failed(device, span.place.file, error);
    enum sluice_status status = SLUICE_OK;
    while (size > 0 && status == SLUICE_OK) {
        const uint32_t within = from % VALUE_PIECE_BYTES, begin = (uint32_t)from - within;
        const struct value_span piece = {{span.place.file, span.place.offset + begin},
                                         MIN(span.size - begin, VALUE_PIECE_BYTES)};
        const size_t wanted = MIN(size, piece.size - within);
        uint32_t crc = 0;
        memcpy(&crc, (const uint8_t *)crcs + begin / VALUE_PIECE_BYTES * sizeof(crc), sizeof(crc));
        /* The checksum covers the whole piece. */
        uint8_t *bytes = wanted == piece.size ? out : memory__allocate(piece.size);
        status = bytes == NULL ? SLUICE_MEMORY : read_piece(device, handle, piece, crc, bytes);
        if (bytes != out && status == SLUICE_OK)
            memcpy(out, bytes + within, wanted);
        if (bytes != out)
            free(bytes);
        from += wanted;
        size -= wanted;
        out += wanted;
    }
    device->close(device->context, handle);
    return status;
}
