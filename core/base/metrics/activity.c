#include "core/base/metrics/activity.h"

#include <stdarg.h>
#include <stdio.h>
#include <uthash.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/text.h"

#define LINES_MAX 8u /* that one round logs */

/* Has no padding. */
struct key {
    uint32_t kind, shard;
    uint64_t part;
    char lambda[ACTIVITY_NAME_BYTES];
};

struct activity_entry {
    struct activity shown; /* first, for activities_next */
    struct key key;
    uint64_t position, progress_ns, sampled_ns;
    bool logged;
    UT_hash_handle hh;
};

const char *activity_kind_name(enum activity_kind kind)
{
    static const char *const names[ACTIVITY_KINDS] = {"lambda",      "backfill",   "timers",   "retention",
                                                      "expiry",      "collection", "catch_up", "repair",
                                                      "replacement", "shrink",     "scrub"};
    return names[kind];
}

static struct activity_entry *find_or_add(struct activities *self, const struct activity_sample *sample)
{
    struct key key = {.kind = sample->kind, .shard = sample->shard, .part = sample->part};
    struct activity_entry *entry = NULL;
    if (sample->lambda != NULL)
        (void)snprintf(key.lambda, sizeof(key.lambda), "%s", sample->lambda);
    HASH_FIND(hh, self->entries, &key, sizeof(key), entry); // NOLINT(clang-analyzer-core.*): the key has no padding
    if (entry != NULL)
        return entry;
    entry = calloc(1, sizeof(*entry));
    if (entry == NULL)
        return NULL;
    entry->key = key;
    entry->progress_ns = self->now_ns;
    entry->shown.kind = sample->kind;
    entry->shown.shard = sample->shard;
    entry->shown.lambda = sample->lambda != NULL ? entry->key.lambda : NULL;
    HASH_ADD(hh, self->entries, key, sizeof(key), entry);
    return entry;
}

void activities_note(struct activities *self, struct activity_sample sample, const char *format, ...)
{
    struct activity_entry *entry = find_or_add(self, &sample);
    if (entry == NULL)
        return; /* the next round tries again */
    struct activity *shown = &entry->shown;
    if (sample.position > entry->position) {
        entry->position = sample.position;
        entry->progress_ns = self->now_ns;
        shown->stalled = false;
    }
    entry->sampled_ns = self->now_ns;
    shown->no_progress_ns = self->now_ns - entry->progress_ns;
    /* Only progress ends a stall, not another attempt with its own patience. */
    shown->stalled = shown->stalled || shown->no_progress_ns >= self->stall_ns + sample.patience_ns;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(shown->waits_for, sizeof(shown->waits_for), format, arguments);
    va_end(arguments);
    if (!text_utf8_valid(shown->waits_for, strlen(shown->waits_for)))
        for (char *at = shown->waits_for; *at != '\0'; at++)
            if ((unsigned char)*at >= 0x80)
                *at = '?';
}

static void log_stall(const struct activity *activity)
{
    char shard[32] = "";
    if (activity->shard != ACTIVITY_NO_SHARD)
        (void)snprintf(shard, sizeof(shard), " in shard %u", activity->shard);
    LOG_WARN("node", "%s%s%s%s has made no progress for %llu s; it waits for %s", activity_kind_name(activity->kind),
             activity->lambda != NULL ? " " : "", activity->lambda != NULL ? activity->lambda : "", shard,
             (unsigned long long)(activity->no_progress_ns / NS_PER_S), activity->waits_for);
}

void activities_settle(struct activities *self, uint32_t unsampled)
{
    unsigned lines = 0;
    memset(self->stalled, 0, sizeof(self->stalled));
    for (struct activity_entry *entry = self->entries, *next; entry != NULL; entry = next) {
        next = entry->hh.next;
        if (entry->sampled_ns != self->now_ns && (unsampled >> entry->key.kind & 1) == 0) {
            HASH_DEL(self->entries, entry); // NOLINT(clang-analyzer-*): the table holds it
            free(entry);
            continue;
        }
        self->stalled[entry->key.kind] += entry->shown.stalled;
        if (entry->shown.stalled && !entry->logged) {
            if (lines++ >= LINES_MAX)
                continue;
            log_stall(&entry->shown);
        }
        entry->logged = entry->shown.stalled;
    }
}

const struct activity *activities_next(const struct activities *self, const struct activity *previous)
{
    const struct activity_entry *entry =
        previous == NULL ? self->entries : ((const struct activity_entry *)previous)->hh.next;
    return entry == NULL ? NULL : &entry->shown;
}

void activities_deinit(struct activities *self)
{
    self->now_ns++;
    activities_settle(self, 0);
}
