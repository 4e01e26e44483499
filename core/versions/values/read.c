/* Reads from value files. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/versions/memory.h"
#include "core/versions/values/values.h"

/* Only lost data is CORRUPT, which has the entry fetched from another replica. */
static enum sluice_status failed(const char *path, int error)
{
    LOG_ERROR("store", "%s cannot be read: %s", path, strerror(error));
    return error == ENOENT || error == EIO || error == EBADMSG || error == EUCLEAN ? SLUICE_CORRUPT : SLUICE_IO;
}

static enum sluice_status read_piece(int fd, const char *path, uint64_t offset, size_t size, uint32_t crc, uint8_t *out)
{
    size_t done = 0;
    for (ssize_t got = 1; done < size && got != 0;) {
        got = pread(fd, out + done, size - done, (off_t)(offset + done));
        if (got < 0 && errno != EINTR)
            return failed(path, errno);
        done += got > 0 ? (size_t)got : 0;
    }
    if (done == size && crc32c(out, size) == crc)
        return SLUICE_OK;
    LOG_ERROR("store", "%s is corrupt in the %zu bytes at %llu", path, size, (unsigned long long)offset);
    return SLUICE_CORRUPT;
}

enum sluice_status values_read(const struct cold *cold, const struct value_extent *extent, uint64_t from, uint64_t size,
                               uint8_t *out)
{
    char path[PATH_MAX];
    if (from + size > extent->size)
        return SLUICE_CORRUPT;
    values_path(path, cold->path, extent->place.file);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return failed(path, errno);
    enum sluice_status status = SLUICE_OK;
    while (size > 0 && status == SLUICE_OK) {
        const size_t within = from % COLD_PIECE_BYTES, begin = from - within;
        const size_t piece_size = MIN(extent->size - begin, COLD_PIECE_BYTES), wanted = MIN(size, piece_size - within);
        /* The checksum covers the whole piece. */
        uint8_t *piece = wanted == piece_size ? out : memory__allocate(piece_size);
        status = piece == NULL ? SLUICE_MEMORY
                               : read_piece(fd, path, extent->place.offset + begin, piece_size,
                                            extent->piece_crcs[begin / COLD_PIECE_BYTES], piece);
        if (piece != out && status == SLUICE_OK)
            memcpy(out, piece + within, wanted);
        if (piece != out)
            free(piece);
        from += wanted;
        size -= wanted;
        out += wanted;
    }
    (void)close(fd);
    return status;
}
