/* Finds a cut at which each key's current value keeps its number, and from which a pool with a lateness can be read by
 * event time after a restore, from the backup's time on. The backup's own time is too late for a key whose tail or last
 * reading cannot be carried, or whose readings lie ahead.
 *
 * The shards list the keys that need an earlier cut. Other keys may be out of order at that cut, so the search repeats
 * there until it finds none. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "gateway/service/backup/archive__.h"

#define PAGE_KEYS 1000U

void archive__free_search(struct readings_search *self)
{
    free(self->cursor);
    json_decref(self->key);
}

/* Each round at least doubles the history, which bounds the number of rounds. */
static void end_round(struct archive_writer *self)
{
    struct readings_search *search = &self->readings;
    const uint64_t doubled = search->cut - MIN(self->plan.at - search->cut, search->cut);
    const uint64_t needed = search->next < search->cut ? MIN(search->next, doubled) : search->cut;
    const uint64_t cut = MAX(needed, 1);
    search->ended = cut == search->cut || cut == 1;
    search->cut = search->next = cut;
}

/* A mark after each page shows the reader that a long search advances. */
static void on_lacking(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer empty = {.status = SLUICE_OK};
    struct archive_writer *self = arg;
    struct readings_search *search = &self->readings;
    struct emit out = {0};
    search->ended = answer->status == SLUICE_GONE || answer->status == SLUICE_EPOCH_LOST;
    if (search->ended) /* the pool then comes with all that it retains */
        answer = &empty;
    if (archive__over(self, answer))
        return;
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        if (object->epoch >= search->next)
            continue;
        search->next = object->epoch;
        json_decref(search->key);
        search->key = json_stringn(object->key, object->key_size);
        out.failed |= search->key == NULL;
    }
    free(search->cursor);
    search->cursor = answer->cursor != NULL ? strdup(answer->cursor) : NULL;
    out.failed |= answer->cursor != NULL && search->cursor == NULL;
    if (answer->cursor != NULL || out.failed) {
        archive__put_mark(self, &out);
        archive__send(self, &out, false);
        return;
    }
    if (!search->ended)
        end_round(self);
    archive__ask_page(self);
}

bool archive__search_readings(struct archive_writer *self)
{
    const struct plan *plan = &self->plan;
    struct readings_search *search = &self->readings;
    if (search->pool != plan->pool) {
        const bool wanted = !plan->ranges && archive__current_pool(self) != NULL;
        archive__free_search(search);
        *search = (struct readings_search){.pool = plan->pool, .ended = !wanted, .cut = plan->at, .next = plan->at};
    }
    if (search->ended)
        return false;
    const struct sluice_list list = {.call = self->call,
                                     .prefix = "",
                                     .limit = PAGE_KEYS,
                                     .cursor = search->cursor,
                                     .at_ns = search->cut,
                                     .deleted = true,
                                     .pool = plan->pool};
    sluice__site_list(self->client, &list, (struct site_list){.readings_at = plan->at}, on_lacking, self);
    return true;
}
