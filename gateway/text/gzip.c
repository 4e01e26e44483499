#include "gateway/text/gzip.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>

#define ZLIB_CONST
#include <zlib.h>

#define GZIP_WINDOW_BITS (16 + MAX_WBITS) /* 16 selects gzip's header and checksum */

struct gzip {
    z_stream stream;
    bool in_member;
};

struct gzip *gzip_create(void)
{
    struct gzip *self = calloc(1, sizeof(*self));
    if (self != NULL && inflateInit2(&self->stream, GZIP_WINDOW_BITS) != Z_OK) {
        free(self);
        return NULL;
    }
    return self;
}

void gzip_destroy(struct gzip *self)
{
    if (self != NULL)
        (void)inflateEnd(&self->stream);
    free(self);
}

enum sluice_status gzip_read(struct gzip *self, struct slice *input, char *out, size_t *size)
{
    z_stream *stream = &self->stream;
    const uInt capacity = (uInt)MIN(*size, UINT_MAX);
    int result = Z_OK;
    stream->next_out = (Bytef *)out;
    stream->avail_out = capacity;
    while (result == Z_OK && stream->avail_out == capacity && (input->size > 0 || self->in_member)) {
        const uInt offered = (uInt)MIN(input->size, UINT_MAX);
        stream->next_in = input->data;
        stream->avail_in = offered;
        result = inflate(stream, Z_NO_FLUSH);
        *input = (struct slice){stream->next_in, input->size - (offered - stream->avail_in)};
        self->in_member = result != Z_STREAM_END;
        if (result == Z_STREAM_END)
            result = inflateReset(stream);
    }
    *size = capacity - stream->avail_out;
    return result == Z_OK || result == Z_BUF_ERROR ? SLUICE_OK : result == Z_MEM_ERROR ? SLUICE_MEMORY : SLUICE_CORRUPT;
}

bool gzip_is_complete(const struct gzip *self)
{
    return !self->in_member;
}
