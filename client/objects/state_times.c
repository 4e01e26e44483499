#include "client/objects/state_times.h"

#include <string.h>
#include <sys/param.h>

#include "protocol/series/series.h"

static const char *name_at(const struct state_times *self, size_t at)
{
    return self->open + at + sizeof(uint64_t);
}

static size_t entry_size(const char *name)
{
    return sizeof(uint64_t) + strlen(name) + 1;
}

size_t state_times__size(const struct state_times *self)
{
    return offsetof(struct state_times, open) + self->open_size;
}

bool state_times__load(struct state_times *self, const void *data, size_t size)
{
    if (size > offsetof(struct state_times, open) + sizeof(self->open))
        return false;
    memcpy(self, data, size);
    if (size != state_times__size(self) || self->current[SLUICE_STATE_BYTES_MAX] != '\0' || self->done_ns > INT64_MAX)
        return false;
    for (size_t at = 0; at < self->open_size; at += entry_size(name_at(self, at))) {
        const size_t left = self->open_size - at;
        if (left <= sizeof(uint64_t) ||
            memchr(name_at(self, at), '\0', MIN(left - sizeof(uint64_t), sizeof(self->current))) == nullptr)
            return false;
    }
    return true;
}

static void find_step(struct state_page *page, uint64_t time_ns)
{
    if (time_ns < page->step_end_ns)
        return;
    struct step_run run = {page->series->step_ns, page->series->origin_ns};
    if (page->options->find_run != nullptr)
        run = page->options->find_run(&page->options->calendar, time_ns);
    page->step_start_ns = step_start_of(run.step_ns, run.until_ns, time_ns);
    page->step_end_ns = page->step_start_ns + run.step_ns;
}

static bool add_to_current(struct state_times *self, uint64_t duration_ns)
{
    size_t at = 0, count = 0;
    for (; at < self->open_size && strcmp(name_at(self, at), self->current) != 0; count++)
        at += entry_size(name_at(self, at));
    if (at == self->open_size) {
        const size_t size = entry_size(self->current);
        if (count >= STATE_TIMES_COUNT_MAX || at + size > (count + 1) * entry_size("") + STATE_TIMES_NAMES_BYTES_MAX)
            return false;
        memset(self->open + at, 0, sizeof(uint64_t));
        memcpy(self->open + at + sizeof(uint64_t), self->current, size - sizeof(uint64_t));
        self->open_size = (uint16_t)(at + size);
    }
    uint64_t sum_ns = 0;
    memcpy(&sum_ns, self->open + at, sizeof(sum_ns));
    sum_ns += duration_ns;
    memcpy(self->open + at, &sum_ns, sizeof(sum_ns));
    return true;
}

static bool is_full(const struct state_page *page)
{
    return page->steps_left == 0 || page->out->size >= page->bytes_max;
}

static enum sluice_status close_step(struct state_times *self, struct state_page *page)
{
    enum sluice_status status = SLUICE_OK;
    for (size_t at = 0; status == SLUICE_OK && at < self->open_size; at += entry_size(name_at(self, at))) {
        struct sluice_state_time each = {.start_ns = (int64_t)page->step_start_ns};
        memcpy(&each.duration_ns, self->open + at, sizeof(each.duration_ns));
        memcpy(each.state, name_at(self, at), strlen(name_at(self, at)));
        status = bytes_append(page->out, &each, sizeof(each));
    }
    page->steps_left--;
    self->open_size = 0;
    return status;
}

static enum sluice_status advance(struct state_times *self, struct state_page *page, uint64_t until_ns)
{
    enum sluice_status status = SLUICE_OK;
    until_ns = MIN(until_ns, INT64_MAX);
    while (status == SLUICE_OK && self->done_ns < until_ns) {
        if (self->current[0] == '\0' && self->open_size == 0) {
            self->done_ns = until_ns;
            break;
        }
        if (is_full(page))
            return SLUICE_AGAIN;
        find_step(page, self->done_ns);
        const uint64_t next_ns = MIN(page->step_end_ns, until_ns);
        if (self->current[0] != '\0' && !add_to_current(self, next_ns - self->done_ns))
            return SLUICE_UNPROCESSABLE;
        self->done_ns = next_ns;
        if (next_ns == page->step_end_ns)
            status = close_step(self, page);
    }
    return status;
}

enum sluice_status state_times__add(struct state_times *self, struct state_page *page, struct slice records)
{
    struct json_text rest = {records.data, records.size}, name;
    uint64_t time_ns = 0;
    while (series_record_next(&rest, &time_ns, &name) && name.size <= SLUICE_STATE_BYTES_MAX) {
        const enum sluice_status status = advance(self, page, time_ns);
        if (status != SLUICE_OK)
            return status;
        memset(self->current, 0, sizeof(self->current));
        memcpy(self->current, name.data, name.size);
    }
    return rest.size == 0 ? SLUICE_OK : SLUICE_INTERNAL;
}

enum sluice_status state_times__finish(struct state_times *self, struct state_page *page, uint64_t end_ns)
{
    const enum sluice_status status = advance(self, page, end_ns);
    if (status != SLUICE_OK || self->open_size == 0)
        return status;
    if (is_full(page))
        return SLUICE_AGAIN;
    find_step(page, self->done_ns);
    return close_step(self, page);
}
