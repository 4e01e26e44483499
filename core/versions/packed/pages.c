/* Writes, deletes and trims pages, together with the event-time records of their runs. */
#include "core/versions/cold/store__.h"

/* The key of the run's record, and in `*reach` the distance to its last version. 0: the page has no run. */
static size_t run_key(cold_key out, uint32_t group, struct slice key, uint64_t first, const struct page_row *rows,
                      size_t count, uint8_t *reach)
{
    size_t begin = 0;
    while (begin < count && !page_in_run(rows[begin].record.flags))
        begin++;
    if (begin == count)
        return 0;
    while (!page_in_run(rows[count - 1].record.flags))
        count--;
    *reach = (uint8_t)(count - 1 - begin);
    return cold__clock_key(out, group, key, COLD_CLOCK_RUNS, rows[begin].record.object_time, first + begin);
}

size_t pages_put(struct store *store, uint32_t group, struct slice key, uint64_t first, const struct page_row *rows,
                 size_t count, bool more)
{
    size_t done = 0;
    while (count - done > (more ? PAGE_ROWS_MAX : 0)) {
        cold_key name;
        uint8_t page[PAGE_BYTES_MAX], reach = 0;
        size_t size = 0, name_size = cold__index_key(name, group, key, first + done);
        const size_t taken = page_encode((struct slice){name, name_size}, rows + done, count - done, page, &size);
        rocksdb_writebatch_put(store->batch, (const char *)name, name_size, (const char *)page, size);
        name_size = run_key(name, group, key, first + done, rows + done, taken, &reach);
        if (name_size > 0)
            rocksdb_writebatch_put(store->batch, (const char *)name, name_size, (const char *)&reach, sizeof(reach));
        done += taken;
    }
    return done;
}

void pages_delete(struct store *store, uint32_t group, struct slice key, uint64_t first, const struct page_row *rows,
                  size_t count)
{
    cold_key name;
    uint8_t reach = 0;
    rocksdb_writebatch_delete(store->batch, (const char *)name, cold__index_key(name, group, key, first));
    const size_t size = run_key(name, group, key, first, rows, count, &reach);
    if (size > 0)
        rocksdb_writebatch_delete(store->batch, (const char *)name, size);
}

/* A page has no gaps, so what a hold keeps becomes a page of its own. */
void pages_trim(struct store *store, const struct cursor *cursor, const bool removed[PAGE_ROWS_MAX])
{
    const struct page *page = &cursor->page;
    pages_delete(store, cursor->group, cursor->key, page->first, page->rows, page->count);
    for (size_t from = 0, to = 0; from < page->count; from = ++to) {
        while (to < page->count && !removed[to])
            to++;
        (void)pages_put(store, cursor->group, cursor->key, page->first + from, page->rows + from, to - from, false);
    }
}
