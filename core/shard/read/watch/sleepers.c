/* Readers that have seen everything sleep: they cost a round nothing, however many they are.
 *
 * Each new entry is read once for all of them, and its keys are looked up in one index of their patterns: who may want
 * it wakes and reads on by itself from there (watch.c). Others wake when they are to tell progress. */
#include <stdlib.h>
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/feed_time.h"
#include "core/shard/read/read__.h"

#define SLOTS         64u /* a bit each in `filled` */
#define SLOT_NS       (UINT64_C(1) << 24)
#define ENTRIES_MAX   256u     /* a round reads at most so many */
#define LOOK_AGAIN_NS NS_PER_S /* at those that their sink holds up, should nobody have told of its room */
_Static_assert((SLOTS - 1) * SLOT_NS > (WIRE_PROGRESS_MS_MAX + 1) * NS_PER_MS,
               "the wheel turns more slowly than any progress is due");

struct host__sleepers {
    struct pattern_index *index;
    uint64_t seen;                     /* those who sleep have seen everything up to this revision */
    struct host__reader *awake;        /* in no order */
    struct host__reader *feeds;        /* asleep, like all of the following */
    struct host__reader *slots[SLOTS]; /* watches, by the time of their next progress */
    uint64_t filled;                   /* a bit for each slot that is not empty */
    uint64_t turned;                   /* slots before this one, counted from time 0, were emptied */
    uint64_t pumped_ns;
};

/* --- Lists ---------------------------------------------------------------------------------------------------------
 */

static void list_enter(struct host__reader **list, struct host__reader *reader)
{
    reader->list_next = *list;
    reader->list_at = list;
    if (reader->list_next != NULL)
        reader->list_next->list_at = &reader->list_next;
    *list = reader;
}

static void list_leave(struct host__reader *reader)
{
    *reader->list_at = reader->list_next;
    if (reader->list_next != NULL)
        reader->list_next->list_at = reader->list_at;
}

void sleepers__wake(struct host__reader *reader)
{
    struct host__sleepers *self = reader->replica->sleepers;
    if (!reader->asleep)
        return;
    list_leave(reader);
    list_enter(&self->awake, reader);
    reader->asleep = false;
}

static void put_to_sleep(struct host__sleepers *self, struct host__reader *reader)
{
    list_leave(reader);
    reader->asleep = true;
    if (reader->is_feed) {
        list_enter(&self->feeds, reader);
        return;
    }
    uint64_t slot = reader->progress_ns / SLOT_NS;
    slot = (slot < self->turned ? self->turned : slot) % SLOTS;
    list_enter(&self->slots[slot], reader);
    self->filled |= UINT64_C(1) << slot;
}

/* --- Coming and going ----------------------------------------------------------------------------------------------
 */

static enum sluice_status index_patterns(struct host__sleepers *self, struct host__reader *reader)
{
    if (!reader->is_feed)
        return pattern_index_add(self->index, reader->pattern, reader, &reader->items);
    const struct pattern *pattern;
    for (size_t i = 0; (pattern = reader->feed.pattern(reader->feed.arg, i)) != NULL; i++) {
        enum sluice_status status = pattern_index_add(self->index, pattern, reader, &reader->items);
        if (status != SLUICE_OK) {
            pattern_index_remove(self->index, &reader->items);
            return status;
        }
    }
    return SLUICE_OK;
}

enum sluice_status sleepers__add(struct replica *replica, struct host__reader *reader)
{
    struct host__sleepers *self = replica->sleepers;
    if (self == NULL) {
        self = calloc(1, sizeof(*self));
        if (self == NULL)
            return SLUICE_MEMORY;
        self->index = pattern_index_create(random_next(&replica->host->random));
        if (self->index == NULL) {
            free(self);
            return SLUICE_MEMORY;
        }
        self->seen = versions_applied(replica->versions, NULL);
        self->turned = host__turn(replica->host) / SLOT_NS;
        replica->sleepers = self;
    }
    enum sluice_status status = index_patterns(self, reader);
    if (status == SLUICE_OK)
        list_enter(&self->awake, reader);
    return status;
}

enum sluice_status sleepers__learn_patterns(struct host__reader *reader)
{
    return index_patterns(reader->replica->sleepers, reader);
}

void sleepers__forget_patterns(struct host__reader *reader)
{
    pattern_index_remove(reader->replica->sleepers->index, &reader->items);
}

void sleepers__remove(struct host__reader *reader)
{
    sleepers__forget_patterns(reader);
    list_leave(reader);
}

void sleepers__destroy(struct replica *replica)
{
    if (replica->sleepers == NULL)
        return;
    pattern_index_destroy(replica->sleepers->index);
    free(replica->sleepers);
    replica->sleepers = NULL;
}

/* --- Rounds --------------------------------------------------------------------------------------------------------
 */

/* It has nothing to do with what comes before `revision`. */
static void wake_at(struct host__reader *reader, uint64_t revision)
{
    if (reader->next_revision < revision) {
        reader->next_revision = revision;
        reader->next_operation = 0;
    }
    sleepers__wake(reader);
}

struct finding {
    struct slice key;
    struct host__reader *found;
};

static void note_found(void *arg, void *owner)
{
    struct finding *finding = arg;
    struct host__reader *reader = owner;
    if (reader->found || !watch__may_see(reader, finding->key.data, finding->key.size))
        return;
    reader->found = true;
    reader->found_next = finding->found;
    finding->found = reader;
}

struct host__reader *sleepers__find(struct replica *replica, const char *key, size_t size)
{
    struct finding finding = {.key = {key, size}};
    if (replica->sleepers != NULL)
        pattern_index_match(replica->sleepers->index, key, size, note_found, &finding);
    return finding.found;
}

static void look_at(struct replica *replica, const struct entry *entry)
{
    const struct wire_command *command = watch__command(entry);
    struct wire_operation_view view;
    size_t offset = 0;
    while (command != NULL && wire_operation_next(command, &offset, &view)) {
        struct host__reader *reader = sleepers__find(replica, view.key, view.operation->key_size);
        for (; reader != NULL; reader = reader->found_next) {
            reader->found = false;
            if (reader->asleep && reader->next_revision <= entry->index)
                wake_at(reader, entry->index);
        }
    }
}

static void wake_all(struct host__sleepers *self, uint64_t revision)
{
    while (self->feeds != NULL)
        wake_at(self->feeds, revision);
    for (unsigned i = 0; i < SLOTS; i++)
        while (self->slots[i] != NULL)
            wake_at(self->slots[i], revision);
    self->filled = 0;
}

/* What became stable since the last round. */
static void look_at_entries(struct replica *replica, struct host__sleepers *self)
{
    uint64_t applied = versions_applied(replica->versions, NULL), before = self->seen;
    if (self->feeds == NULL && self->filled == 0) {
        self->seen = applied;
        return;
    }
    for (uint32_t read = 0; self->seen < applied && read < ENTRIES_MAX; read++) {
        struct entry entry;
        uint64_t next = 0;
        enum sluice_status status = self->seen + 1 < versions_whole_from(replica->versions) ||
                                            versions_on_disk_only(replica->versions, self->seen + 1)
                                        ? SLUICE_CORRUPT
                                        : versions_entry(replica->versions, self->seen + 1, &entry);
        if (status == SLUICE_OK) {
            look_at(replica, &entry);
            buf_unref(entry.body);
            self->seen++;
        } else if (status == SLUICE_GONE && versions_next(replica->versions, self->seen + 1, &next) != SLUICE_CORRUPT) {
            self->seen = next > self->seen + 1 ? next - 1 : applied;
        } else {
            /* Each has its own way to go on, or to end. */
            wake_all(self, self->seen + 1);
            self->seen = applied;
        }
    }
    if (self->seen < applied)
        replica->host->next_tick_ns = 0;
    for (struct host__reader *feed = self->seen > before ? self->feeds : NULL; feed != NULL; feed = feed->list_next)
        watch__passed(feed, self->seen);
}

static void look_at_time(struct host__sleepers *self, uint64_t now)
{
    uint64_t upto = now / SLOT_NS;
    if (self->turned + SLOTS < upto)
        self->turned = upto - SLOTS;
    for (; self->turned < upto; self->turned++) {
        unsigned slot = self->turned % SLOTS;
        while (self->slots[slot] != NULL)
            wake_at(self->slots[slot], self->seen + 1);
        self->filled &= ~(UINT64_C(1) << slot);
    }
}

struct host__reader *sleepers__look(struct replica *replica, uint64_t now)
{
    struct host__sleepers *self = replica->sleepers;
    look_at_entries(replica, self);
    if (self->seen == versions_applied(replica->versions, NULL))
        look_at_time(self, now);
    self->pumped_ns = now;
    return self->awake;
}

void sleepers__rest(struct host__reader *reader)
{
    struct host__sleepers *self = reader->replica->sleepers;
    uint64_t applied = versions_applied(reader->replica->versions, NULL);
    bool has_seen_all = reader->next_revision == applied + 1 && reader->next_operation == 0;
    if (has_seen_all && !reader->blocked && (reader->is_feed || reader->announced))
        put_to_sleep(self, reader);
}

uint64_t sleepers__next_ns(const struct replica *replica)
{
    const struct host__sleepers *self = replica->sleepers;
    uint64_t next = self->awake != NULL ? self->pumped_ns + LOOK_AGAIN_NS : UINT64_MAX;
    if (self->filled == 0)
        return next;
    unsigned first = self->turned % SLOTS;
    uint64_t from_first = first == 0 ? self->filled : self->filled >> first | self->filled << (SLOTS - first);
    uint64_t due = (self->turned + (unsigned)__builtin_ctzll(from_first) + 1) * SLOT_NS;
    return due < next ? due : next;
}

bool host_feed_reading(const struct host_feed *feed)
{
    const struct host__reader *reader = (const struct host__reader *)(const void *)feed;
    return !reader->asleep && reader->next_revision <= versions_applied(reader->replica->versions, NULL);
}

uint64_t host_close_feeds(struct host *self, uint32_t group)
{
    struct replica *replica = host__replica(self, group);
    if (replica == NULL || replica->sleepers == NULL)
        return 0;
    (void)replica__closed(replica, host_time(self));
    const uint64_t unseen = replica->sleepers->seen + 1;
    if (unseen > versions_applied(replica->versions, NULL))
        return replica__closed_time(replica);
    /* A sleeping feed may yet be woken for this entry. */
    struct entry entry;
    const bool found = !versions_on_disk_only(replica->versions, unseen) &&
                       versions_header(replica->versions, unseen, &entry) == SLUICE_OK;
    return found && entry.time > 0 ? entry.time - 1 : 0;
}
