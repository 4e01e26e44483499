#include <errno.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/lambda/load/load__.h"
#include "protocol/text/hex.h"

enum sluice_status lambda__file_write(const char *path, const void *data, size_t size, char *error, size_t error_size)
{
    (void)unlink(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0755); /* the folder is closed to others */
    if (fd < 0)
        goto fail;
    for (size_t done = 0; done < size;) {
        ssize_t written = write(fd, (const uint8_t *)data + done, size - done);
        if (written < 0 && errno != EINTR)
            goto fail_after_open;
        done += written < 0 ? 0 : (size_t)written;
    }
    if (close(fd) == 0)
        return SLUICE_OK;
    fd = -1;

fail_after_open:
    snprintf(error, error_size, "%s can't be written: %s", path, strerror(errno));
    if (fd >= 0)
        close(fd);
    (void)unlink(path);
    return SLUICE_IO;
fail:
    snprintf(error, error_size, "cannot create %s: %s", path, strerror(errno));
    return SLUICE_IO;
}

void lambda__sha256(const void *data, size_t size, char out[65])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    SHA256(data, size, digest);
    hex_write(digest, sizeof(digest), out);
}
