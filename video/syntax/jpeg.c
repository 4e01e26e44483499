#include "video/syntax/jpeg.h"

#include <string.h>

enum { FIRST_SEGMENT = 0xc0, FIRST_RESTART = 0xd0, START_OF_IMAGE = 0xd8, END_OF_IMAGE = 0xd9, MARKER = 0xff };

static void discard_scanned(struct jpeg_scanner *self)
{
    const size_t size = self->inside ? self->start : self->at;
    if (size > 0)
        memmove(self->data.data, self->data.data + size, self->data.size -= size);
    self->at -= size;
    self->start = 0;
}

static bool has_second_start(const struct jpeg_scanner *self)
{
    return memmem(self->data.data + self->at - self->skipped, self->skipped, "\xff\xd8\xff", 3) != NULL;
}

bool jpeg_scan(struct jpeg_scanner *self, struct slice *out)
{
    const uint8_t *data = self->data.data;
    const size_t size = self->data.size;
    while (self->at < size) {
        /* A picture that is cut within its header has a segment that ends somewhere in the next one. */
        if (self->skipped > 0 && data[self->at] != MARKER && has_second_start(self)) {
            self->at -= self->skipped;
            self->inside = false;
            self->lost = true;
        }
        self->skipped = 0;
        const uint8_t *marker = memchr(data + self->at, MARKER, size - self->at);
        self->at = marker != NULL ? (size_t)(marker - data) : size;
        if (marker == NULL || self->at + 2 > size)
            break;
        if (self->inside && marker[1] == END_OF_IMAGE) {
            self->at += 2;
            self->inside = false;
            *out = (struct slice){data + self->start, self->at - self->start};
            return true;
        }
        if (self->at + 4 > size)
            break;
        if (marker[1] == START_OF_IMAGE && marker[2] == MARKER) {
            self->lost |= self->inside;
            self->inside = true;
            self->start = self->at;
        }
        /* A segment is skipped whole, because it can contain a thumbnail. */
        const bool segment = marker[1] >= FIRST_SEGMENT && marker[1] != MARKER &&
                             (marker[1] < FIRST_RESTART || marker[1] > END_OF_IMAGE);
        self->skipped = self->inside && segment ? 1 + ((size_t)marker[2] << 8 | marker[3]) : 0;
        self->at += 1 + self->skipped;
    }
    discard_scanned(self);
    return false;
}
