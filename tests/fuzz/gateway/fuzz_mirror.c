/* A mirror's page: one that is accepted can be walked, and reads the same after it is written again. */
#include <stdlib.h>

#include "core/base/crc.h"
#include "core/base/panic.h"
#include "gateway/mirror/page.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void write_again(struct page page)
{
    struct emit records = {0}, written = {0};
    struct sluice_object object;
    struct page again;
    size_t offset = 0;
    while (page_next_record(&page, &offset, &object))
        page_add_record(&records, &object, 0);
    ASSERT(offset == page.records.size);
    page.records = (struct slice){records.out.data, records.out.size};
    page_write(&page, &written);
    ASSERT(page_peek((struct slice){written.out.data, written.out.size}, &again));
    ASSERT(position_equal(&page.from, &again.from) && position_equal(&page.to, &again.to) && page.gap == again.gap &&
           page.records.size == again.records.size);
    emit_free(&records);
    emit_free(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct page page;
    struct page_frame *frame = malloc(size + (size == 0));
    memcpy(frame, data, size);
    if (size >= sizeof(*frame))
        frame->crc = crc32c(frame + 1, size - sizeof(*frame));
    if (page_read((struct slice){frame, size}, &page) == NULL)
        write_again(page);
    free(frame);
    return 0;
}
