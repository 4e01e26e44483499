/* Finds the versions that keys had at a source time. Source times rise with a key's version numbers, so each search
 * steps back from the latest version in growing steps, and then bisects. The result is in [low, high). */
#include <sys/param.h>

#include "gateway/mirror/mirror__.h"
#include "protocol/event_time/backdated.h"

/* Takes `owner`. */
static void raise_low(struct search *self, const struct sluice_object *found, struct sluice_answer *owner)
{
    sluice_answer_free(self->owner);
    self->owner = owner;
    self->found = found;
    self->low = MAX(self->probe, self->through);
    self->through = 0;
}

/* Takes `owner`. `version` is NULL if the store no longer has it, or never had that number. */
static void judge(struct search *self, uint64_t at_ns, const struct sluice_object *version, struct sluice_answer *owner)
{
    uint64_t source_ns = version != NULL ? sluice_labels_source_time(version->labels, version->labels_size) : 0;
    if (version == NULL || (source_ns != 0 ? source_ns <= at_ns : version->time_ns <= self->local_ns)) {
        raise_low(self, version, owner);
        return;
    }
    self->high_ns = MIN(self->high_ns, version->time_ns);
    if (source_ns == 0 && self->probe > 1) {
        /* The target's own expiry or purge has no place in source time, so the version before it decides. */
        self->through = MAX(self->through, self->probe);
    } else {
        self->high = self->probe;
        self->through = 0;
    }
    sluice_answer_free(owner);
}

static bool is_open(const struct search *self)
{
    return self->high > self->low + 1;
}

static void start_probe(struct local_store *store, struct search *self)
{
    self->step = MIN(MAX(self->step * 2, 1), (self->high - self->low) / 2);
    self->probe = self->through != 0 ? self->probe - 1 : self->high - self->step;
    local__get(store, self->latest, (struct sluice_get){.version = self->probe, .head = true}, &self->pending);
}

static bool finish_probe(struct local_store *store, struct search *self, uint64_t at_ns)
{
    sluice_await(store->client, &self->pending);
    enum sluice_status status = self->pending->status;
    bool there = status == SLUICE_OK || status == SLUICE_DELETED;
    if (!there && status != SLUICE_GONE && status != SLUICE_NOT_FOUND)
        return local__finish(store, &self->pending);
    judge(self, at_ns, there ? &self->pending->objects[0] : NULL, self->pending);
    return true;
}

/* A key that seems to have had no version may have lost it to retention or a purge. A read by local time tells. */
static bool confirm_absent(struct local_store *store, struct search *searches, size_t count)
{
    bool good = true;
    for (struct search *each = searches; each < searches + count; each++) {
        const struct sluice_get get = {.at_ns = each->low > 0 ? each->high_ns - 1 : each->local_ns, .head = true};
        if (each->found == NULL)
            local__get(store, each->latest, get, &each->pending);
    }
    for (struct search *each = searches; each < searches + count; each++) {
        if (each->found != NULL)
            continue;
        sluice_await(store->client, &each->pending);
        if (each->pending->status != SLUICE_NOT_FOUND && each->pending->status != SLUICE_DELETED)
            good = local__await(store, &each->pending) && good;
        sluice_answer_free(each->pending);
    }
    return good;
}

/* In the middle of an import, the version of that time is not the key's current value. */
static bool resolve_backdated(struct local_store *store, struct search *searches, size_t count)
{
    for (struct search *each = searches; each < searches + count; each++) {
        if (each->found == NULL || !labels_backdated(each->found->labels, each->found->labels_size))
            continue;
        local__get(store, each->latest, (struct sluice_get){.at_ns = each->found->time_ns, .head = true},
                   &each->pending);
        sluice_await(store->client, &each->pending);
        if (each->pending->status != SLUICE_OK && each->pending->status != SLUICE_DELETED)
            return local__finish(store, &each->pending);
        raise_low(each, &each->pending->objects[0], each->pending);
    }
    return true;
}

bool search__run(struct local_store *store, uint64_t at_ns, struct search *searches, size_t count)
{
    for (struct search *each = searches; each < searches + count; each++) {
        each->probe = each->latest->version;
        each->high = each->probe + 1;
        each->high_ns = UINT64_MAX;
        judge(each, at_ns, each->probe != 0 ? each->latest : NULL, NULL);
    }
    bool good = true;
    for (bool any = true; good && any;) {
        any = false;
        for (struct search *each = searches; each < searches + count; each++)
            if (is_open(each))
                start_probe(store, each);
        for (struct search *each = searches; each < searches + count; each++) {
            good = (!is_open(each) || finish_probe(store, each, at_ns)) && good;
            any = any || is_open(each);
        }
        good = good && local__has_time(store);
    }
    return good && resolve_backdated(store, searches, count) && confirm_absent(store, searches, count);
}
