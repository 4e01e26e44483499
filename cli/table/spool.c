#include "cli/table/spool.h"

#include <string.h>

#include "cli/table/read/input.h"

#define BODY_BYTES 900000U     /* below the default limit of common proxies */
#define TIED_BYTES (16U << 20) /* equal records with one event time all count only within one request */

bool spool_add(struct spool *self, struct json_text record, uint64_t time_ns)
{
    if (self->size == 0 || self->size - self->last_start >= (time_ns == self->last_time_ns ? TIED_BYTES : BODY_BYTES)) {
        self->last_start = self->size;
        cli_must_status(bytes_append(&self->starts, &self->size, sizeof(self->size)));
    }
    self->size += record.size;
    self->last_time_ns = time_ns;
    return fwrite(record.data, record.size, 1, self->file) == 1 || scratch_failed(self->common);
}

size_t spool_count(const struct spool *self)
{
    return self->starts.size / sizeof(uint64_t);
}

static void reverse_lines(struct bytes *body)
{
    struct bytes reversed = {0};
    for (size_t end = body->size; end > 0;) {
        const uint8_t *newline = memrchr(body->data, '\n', end - 1);
        const size_t start = newline == NULL ? 0 : (size_t)(newline - body->data) + 1;
        cli_must_status(bytes_append(&reversed, body->data + start, end - start));
        end = start;
    }
    bytes_free(body);
    *body = reversed;
}

bool spool_read(struct spool *self, size_t index, bool reversed, struct bytes *out)
{
    const uint64_t *starts = (const void *)self->starts.data;
    const size_t count = spool_count(self), at = reversed ? count - 1 - index : index;
    const size_t size = (at + 1 < count ? starts[at + 1] : self->size) - starts[at];
    out->size = 0;
    cli_must_status(bytes_reserve(out, size));
    if (fseeko(self->file, (off_t)starts[at], SEEK_SET) != 0 || fread(out->data, size, 1, self->file) != 1)
        return scratch_failed(self->common);
    out->size = size;
    if (reversed)
        reverse_lines(out);
    return true;
}

void spool_deinit(struct spool *self)
{
    if (self->file != NULL)
        (void)fclose(self->file);
    bytes_free(&self->starts);
}
