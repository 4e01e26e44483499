/* A change alters the reads up to its key's next reading. The joins' durations widen that span. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_blocking.h"
#include "node/lambda/joins/follower__.h"
#include "protocol/event_time/backdated.h"

uint64_t follower__lead(const struct follower *self)
{
    return MAX(self->joins.lead_ns, JOINS_LEAD_NS);
}

uint64_t follower__present(const struct follower *self, const struct change *change)
{
    return change->to < BACKDATED_ABSOLUTE_NS ? BACKDATED_ABSOLUTE_NS - 1
                                              : follower__sum(change->time, follower__lead(self));
}

static void start_history(struct sluice_client *client, const void *request, void *arg)
{
    sluice_history(client, request, follower__answered, arg);
}

bool follower__neighbor(struct follower *self, const char *key, uint64_t time, bool earlier, struct neighbor *out)
{
    struct sluice_history request = {.call = FOLLOWER_CALL,
                                     .key = key,
                                     .key_size = strlen(key),
                                     .time_from_ns = earlier ? 0 : time + 1,
                                     .time_to_ns = earlier ? time - 1 : 0,
                                     .limit = 1,
                                     .descending = earlier,
                                     .by_object_time = true};
    struct sluice_answer *answer = nullptr;
    *out = (struct neighbor){};
    if (earlier ? time <= 1 : time == UINT64_MAX)
        return true;
    do {
        struct sluice_answer *before = answer;
        request.cursor = before != nullptr ? before->cursor : nullptr;
        answer = follower__call(self, start_history, &request);
        sluice_answer_free(before);
    } while (answer != nullptr && answer->object_count == 0 && answer->cursor != nullptr);
    if (answer == nullptr)
        return false;
    if (answer->object_count > 0)
        *out = (struct neighbor){answer->objects->object_time_ns, answer->objects->deleted};
    sluice_answer_free(answer);
    return true;
}

static int by_key_and_time(const void *left, const void *right)
{
    const struct change *a = left, *b = right;
    return (a->of_deletes - b->of_deletes) ?: strcmp(a->key, b->key) ?: (a->from > b->from) - (a->from < b->from);
}

/* Is `later` a change of the same key just after it? */
static bool is_close(const struct change *change, const struct change *later)
{
    return later != nullptr && change != nullptr && !later->of_deletes && later->from > change->to &&
           later->from - change->to <= FOLLOWER_CLOSE_NS && strcmp(change->key, later->key) == 0;
}

/* `before` and `after` are its neighbors in the round, or NULL. */
static bool find_span(struct follower *self, const struct change *before, const struct change *change,
                      const struct change *after, struct span *out, bool *is_open)
{
    const struct joins *joins = &self->joins;
    /* A neighbor may have taken its reading back. Its own span then follows, but only for the events before it. */
    struct neighbor previous = {.time = is_close(before, change) && before->time >= change->time ? before->from : 0};
    struct neighbor next = {.time = is_close(change, after) && after->time >= change->time ? after->from : 0};
    if ((next.time == 0 && follower__sum(change->to, FOLLOWER_CLOSE_NS) < change->time &&
         !follower__neighbor(self, change->key, change->to, false, &next)) ||
        (previous.time == 0 && joins->near_ns != 0 && !is_close(before, change) &&
         !follower__neighbor(self, change->key, change->from, true, &previous)))
        return false;
    const uint64_t from = MAX(change->from - MIN(change->from, joins->near_ns), previous.time);
    const uint64_t present = follower__present(self, change);
    *out = (struct span){MAX(from - MIN(from, joins->ahead_ns), 1),
                         next.time != 0 ? MIN(follower__sum(next.time, joins->behind_ns), present) : present,
                         change->time};
    *is_open = next.time == 0 && change->to >= BACKDATED_ABSOLUTE_NS && change->to < change->time - JOINS_LEAD_NS;
    return true;
}

bool follower__take_spans(struct follower *self, struct bytes *changes, bool *opens, struct bytes spans[2])
{
    struct change *all = (void *)changes->data;
    const size_t count = changes->size / sizeof(*all);
    const bool may_open = *opens;
    *opens = false;
    bool *waits = calloc(count, sizeof(*waits)), good = waits != nullptr;
    qsort(all, count, sizeof(*all), by_key_and_time);
    for (size_t i = 0; good && i < count; i++) {
        struct span span;
        bool is_open = false;
        good = all[i].of_deletes ? follower__next_slice(self, &all[i], &span, &waits[i])
                                 : find_span(self, i > 0 ? &all[i - 1] : nullptr, &all[i],
                                             i + 1 < count ? &all[i + 1] : nullptr, &span, &is_open);
        waits[i] |= is_open && !may_open;
        if (good && (!is_open || may_open) && span.from <= span.to)
            good = bytes_append(&spans[all[i].of_deletes], &span, sizeof(span)) == SLUICE_OK;
        *opens |= is_open && may_open;
    }
    size_t kept = 0;
    for (size_t i = 0; good && i < count; i++)
        if (waits[i])
            all[kept++] = all[i];
        else
            free(all[i].key);
    changes->size = good ? kept * sizeof(*all) : changes->size;
    free(waits);
    return good;
}
