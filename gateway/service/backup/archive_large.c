/* Sends a page that has large versions in several parts: each version's chunks precede its record. */
#include <stdlib.h>
#include <string.h>

#include "api/sluice_large.h"
#include "client/admin/mirror.h"
#include "gateway/service/backup/archive__.h"
#include "protocol/large.h"

/* The page's next record, and where the one behind it begins. False: there is none. */
static bool held_record(const struct held_page *page, struct backup_view *view, size_t *next)
{
    *next = page->offset;
    return backup_record_next(page->records.data, page->records.size, next, view);
}

static uint64_t chunks_of(const struct backup_view *view)
{
    const struct sluice_large *large = large_find(view->content_type, view->record.content_type_size);
    return large == NULL ? 0 : (large_size(large) + SLUICE_CHUNK_BYTES - 1) / SLUICE_CHUNK_BYTES;
}

/* A chunk of the page's next version is lost. Its record becomes a placeholder, and its other chunks count as sent. */
static void give_up_large(struct archive_writer *self)
{
    struct held_page *page = &self->page;
    struct emit records = {0};
    struct backup_view view;
    size_t next;
    (void)held_record(page, &view, &next);
    const struct sluice_object lost = {.key = view.key,
                                       .key_size = view.record.key_size,
                                       .version = view.record.version,
                                       .time_ns = view.record.time,
                                       .object_time_ns = view.record.object_time,
                                       .late = (view.record.flags & BACKUP_LATE) != 0,
                                       .lost = true};
    archive__note_unreadable(self, &lost);
    archive__put_record(&lost, view.record.flags & (BACKUP_CUT | BACKUP_HELD), view.tag, &records);
    emit_bytes(&records, page->records.data + next, page->records.size - next);
    self->plan.sent += chunks_of(&view) - page->chunk;
    bytes_free(&page->records);
    *page = (struct held_page){.records = records.out, .cursor = page->cursor};
    self->asking = false;
    if (records.failed)
        archive__fail(self, SLUICE_MEMORY);
    else
        archive__send_held(self);
}

static void on_chunk(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *self = arg;
    struct emit out = {0};
    struct backup_view view;
    size_t next;
    if (sluice__value_lost(answer) && !self->given_up) {
        give_up_large(self);
        return;
    }
    if (archive__over(self, answer))
        return;
    (void)held_record(&self->page, &view, &next);
    view.record.flags &= BACKUP_HELD;
    view.record.version = ++self->page.chunk;
    view.record.value_size = (uint32_t)answer->objects[0].data_size;
    view.value = answer->objects[0].data;
    size_t at = archive__block_open(&out);
    out.failed = out.failed || backup_record_append(&out.out, &view) != SLUICE_OK;
    archive__block_close(self, &out, at, BACKUP_CHUNK, 0);
    self->plan.sent++;
    archive__put_mark(self, &out);
    archive__send(self, &out, false);
}

static void ask_chunk(struct archive_writer *self, const struct backup_view *view)
{
    const struct sluice_large *large = large_find(view->content_type, view->record.content_type_size);
    const struct sluice_object object = {.key = "", .content_type = "", .size = large_size(large), .large = large};
    self->asking = true;
    sluice_large_read(self->client, &self->call, &object, self->page.chunk * SLUICE_CHUNK_BYTES, SLUICE_CHUNK_BYTES,
                      on_chunk, self);
}

/* Sends the next chunk, or else the records up to the next one that has chunks. A mark does not count carried readings,
 * because retention may remove one before the stream resumes. It does count a large current value before its tail. */
void archive__send_held(struct archive_writer *self)
{
    struct held_page *page = &self->page;
    struct emit out = {0};
    struct backup_view view;
    size_t next, first = page->offset;
    uint32_t count = 0, counted = 0;
    while (held_record(page, &view, &next) && (page->skip > 0 || page->chunk == chunks_of(&view))) {
        bool whole = page->chunk == chunks_of(&view), skipped = page->skip > 0;
        page->chunk = whole ? 0 : page->chunk + 1;
        page->offset = whole ? next : page->offset;
        const bool counts = !archive__is_listing(&self->plan) || chunks_of(&view) > 0 ||
                            !archive__is_carried(&page->records, &view, next);
        page->skip -= skipped && counts;
        counted += !skipped && counts;
        first = skipped ? page->offset : first;
        count += !skipped;
    }
    bool ends = page->offset == page->records.size;
    if (count == 0 && !ends) {
        ask_chunk(self, &view);
        return;
    }
    if (count > 0) {
        size_t at = archive__block_open(&out);
        emit_bytes(&out, page->records.data + first, page->offset - first);
        archive__block_close(self, &out, at, BACKUP_RECORDS, count);
    }
    /* A page that is read again may end sooner than it did. */
    self->plan.sent = ends ? page->skip : self->plan.sent + counted;
    if (ends) {
        free(self->cursor);
        self->cursor = page->cursor;
        bytes_free(&page->records);
        *page = (struct held_page){0};
        if (self->cursor == NULL)
            archive__next_phase(self);
    }
    archive__put_mark(self, &out);
    archive__send(self, &out, false);
}

void archive__hold_page(struct archive_writer *self, const struct sluice_answer *answer)
{
    struct emit records = {0};
    for (size_t i = 0; i < answer->object_count; i++)
        archive__put_record(&answer->objects[i], archive__record_flags(&self->plan),
                            archive__tag(&self->plan, &answer->objects[i]), &records);
    self->page = (struct held_page){.records = records.out,
                                    .skip = self->plan.sent,
                                    .cursor = answer->cursor != NULL ? strdup(answer->cursor) : NULL};
    if (records.failed || (answer->cursor != NULL && self->page.cursor == NULL))
        archive__fail(self, SLUICE_MEMORY);
    else
        archive__send_held(self);
}
