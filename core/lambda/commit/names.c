/* What this node knows of the names of lambdas' state: the value that its runs have committed last, and the changes
 * that are on their way. Either may be stale, because every commit checks the versions that its run has read.
 *
 * Only one line at a time has pending changes of a name, and only its later events see them. The result of another line
 * that has used the name is discarded, and its event waits for its turn to run again. Runs that change one name must
 * apply their writes in that order, so they could not share a sync anyway. */
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "core/lambda/commit/commit__.h"

#define CACHE_BYTES_MAX (32U << 20)

struct lambda__name {
    UT_hash_handle hh;
    struct lambda__name *prev, *next;           /* delivery.recent_names; the least recently changed is first */
    struct lambda__name *free_prev, *free_next; /* delivery.free_names: events wait for it, and nothing is pending */
    struct lambda__effect *pending;             /* the oldest change first */
    struct lambda__event *waiting, *turn;       /* `turn` has been woken, and may be about to change it */
    uint64_t version;
    enum { NAME_UNKNOWN, NAME_ABSENT, NAME_LIVE } known;
    uint32_t distrust; /* so many loads go to the store */
    char *bytes;       /* the type, then the value */
    size_t type_size, value_size, key_size;
    char key[];
};

static size_t cost(const struct lambda__name *name)
{
    return sizeof(*name) + name->key_size + name->type_size + name->value_size;
}

static struct lambda__name *find(const struct delivery *self, struct slice key)
{
    struct lambda__name *name = NULL;
    HASH_FIND(hh, self->names, key.data, key.size, name);
    return name;
}

static struct lambda__name *name_of(const struct delivery *self, const struct lambda__effect *entry)
{
    return entry->name != NULL ? entry->name : find(self, (struct slice){entry->stored, strlen(entry->stored)});
}

static void drop(struct delivery *self, struct lambda__name *name)
{
    self->name_bytes -= cost(name);
    HASH_DEL(self->names, name); // NOLINT(clang-analyzer-*): the table holds it
    DL_DELETE(self->recent_names, name);
    free(name->bytes);
    free(name);
}

/* NULL: no memory. */
static struct lambda__name *use(struct delivery *self, const struct lambda__effect *entry)
{
    struct lambda__name *name = name_of(self, entry);
    if (name != NULL) {
        DL_DELETE(self->recent_names, name);
    } else if ((name = calloc(1, sizeof(*name) + strlen(entry->stored))) != NULL) {
        name->key_size = strlen(entry->stored);
        memcpy(name->key, entry->stored, name->key_size);
        HASH_ADD_KEYPTR(hh, self->names, name->key, name->key_size, name);
        self->name_bytes += cost(name);
    } else {
        return NULL;
    }
    DL_APPEND(self->recent_names, name);
    return name;
}

void lambda__names_free(struct delivery *self)
{
    while (self->recent_names != NULL)
        drop(self, self->recent_names); // NOLINT(clang-analyzer-unix.Malloc): drop moves the head on
}

static void evict(struct delivery *self)
{
    for (struct lambda__name *name = self->recent_names, *next; name != NULL && self->name_bytes > CACHE_BYTES_MAX;
         name = next) {
        next = name->next;
        if (name->pending == NULL && name->waiting == NULL && name->turn == NULL && name->free_prev == NULL)
            drop(self, name);
    }
}

/* `entry` NULL: the value is unknown. So it is without memory. */
static void store(struct delivery *self, struct lambda__name *name, const struct lambda__effect *entry)
{
    const size_t type_size = entry == NULL ? 0 : entry->content_type_size;
    const size_t value_size = entry == NULL ? 0 : entry->value_size;
    self->name_bytes -= cost(name);
    if (name->bytes == NULL || type_size + value_size != name->type_size + name->value_size) {
        free(name->bytes);
        name->bytes = malloc(type_size + value_size + 1);
    }
    name->known = entry == NULL || name->bytes == NULL ? NAME_UNKNOWN : entry->remove ? NAME_ABSENT : NAME_LIVE;
    name->type_size = name->value_size = 0;
    if (name->known != NAME_UNKNOWN) {
        name->version = entry->new_version;
        name->type_size = type_size;
        name->value_size = value_size;
        memcpy(name->bytes, entry->content_type, type_size);
        if (value_size > 0)
            memcpy(name->bytes + type_size, entry->value, value_size);
    }
    self->name_bytes += cost(name);
}

/* --- Reading --- */

static const struct lambda__effect *last_pending(const struct lambda__name *name)
{
    return name->pending == NULL ? NULL : name->pending->earlier;
}

bool lambda__name_read(const struct lambda__event *event, struct slice stored, struct lambda__state_value *out)
{
    struct lambda__name *name = find(lambda__delivery(event), stored);
    const struct lambda__effect *change = name == NULL ? NULL : last_pending(name);
    if (change != NULL && change->event->line == event->line) {
        *out = (struct lambda__state_value){.version = change->new_version,
                                            .live = !change->remove,
                                            .type = {change->content_type, change->content_type_size},
                                            .value = {change->value, change->value_size}};
        return true;
    }
    if (name == NULL || name->known == NAME_UNKNOWN)
        return false;
    if (name->distrust > 0 && change == NULL) {
        name->distrust--;
        return false;
    }
    *out = (struct lambda__state_value){.version = name->version,
                                        .live = name->known == NAME_LIVE,
                                        .type = {name->bytes, name->type_size},
                                        .value = {name->bytes + name->type_size, name->value_size}};
    return true;
}

const struct lambda__effect *lambda__write_ahead(const struct lambda__event *event, const char *key,
                                                 const struct lambda__outbox **outbox)
{
    const struct lambda__effect *write = NULL;
    while (write == NULL && (event = event->ahead) != NULL)
        write = lambda__last_write(*outbox = &event->outbox, key);
    return write;
}

/* --- Changing --- */

static enum lambda__claim check(struct lambda__event *event, const struct lambda__effect *entry,
                                struct lambda__name *name)
{
    const struct lambda__effect *change = last_pending(name);
    if (change != NULL && (change->event->line != event->line || (name->waiting != NULL && entry->changed))) {
        const bool had_turn = name->turn == event;
        if (event->name != NULL)
            lambda__name_leave(event);
        event->name = name;
        name->turn = had_turn ? event : name->turn; /* so that it stays first */
        return LAMBDA__CONTENDED;
    }
    if (change != NULL)
        return entry->read_version == change->new_version ? LAMBDA__CLAIMED : LAMBDA__OUTDATED;
    /* Versions can start again, so only the store can say that of a run that has asked it. */
    return name->known != NAME_UNKNOWN && entry->read_version < name->version && event->conflicts == 0
               ? LAMBDA__OUTDATED
               : LAMBDA__CLAIMED;
}

enum lambda__claim lambda__names_claim(struct lambda__event *event)
{
    struct delivery *self = lambda__delivery(event);
    for (const struct lambda__effect *entry = event->outbox.states; entry != NULL; entry = entry->next) {
        struct lambda__name *name = name_of(self, entry);
        const enum lambda__claim claim = name == NULL ? LAMBDA__CLAIMED : check(event, entry, name);
        if (claim != LAMBDA__CLAIMED)
            return claim;
    }
    for (struct lambda__effect *entry = event->outbox.states; entry != NULL; entry = entry->next) {
        entry->new_version = entry->read_version + entry->changed;
        entry->event = event;
        if (entry->changed && !event->line->troubled && (entry->name = use(self, entry)) != NULL)
            DL_APPEND2(entry->name->pending, entry, earlier, later);
    }
    return LAMBDA__CLAIMED;
}

static void mark_free(struct delivery *self, struct lambda__name *name)
{
    if (name->pending == NULL && name->waiting != NULL && name->free_prev == NULL)
        DL_APPEND2(self->free_names, name, free_prev, free_next);
}

void lambda__names_release(struct lambda__event *event, bool committed)
{
    struct delivery *self = lambda__delivery(event);
    for (struct lambda__effect *entry = event->outbox.states; entry != NULL; entry = entry->next) {
        struct lambda__name *name = committed ? use(self, entry) : entry->name;
        if (entry->name != NULL) {
            DL_DELETE2(entry->name->pending, entry, earlier, later);
            mark_free(self, entry->name);
            entry->name = NULL;
        }
        if (committed && name != NULL && (entry->changed || name->known == NAME_UNKNOWN || name->distrust > 0))
            store(self, name, entry->confirmed ? entry : NULL);
    }
    evict(self);
}

void lambda__names_distrust(const struct lambda__event *event, uint32_t loads)
{
    struct delivery *self = lambda__delivery(event);
    for (const struct lambda__effect *entry = event->outbox.states; entry != NULL; entry = entry->next) {
        struct lambda__name *name = name_of(self, entry);
        if (name == NULL)
            continue;
        /* A wrong prediction of a new name's first version says nothing of other nodes. */
        if (name->known != NAME_UNKNOWN && loads > name->distrust)
            name->distrust = loads;
        store(self, name, NULL);
    }
}

/* --- Taking turns --- */

void lambda__name_await(struct lambda__event *event)
{
    struct lambda__name *name = event->name;
    lambda__event_wait(event, LAMBDA__FOR_STATE, 0);
    if (name->turn == event) {
        name->turn = NULL;
        DL_PREPEND(name->waiting, event);
    } else {
        DL_APPEND(name->waiting, event);
    }
}

void lambda__name_leave(struct lambda__event *event)
{
    struct lambda__name *name = event->name;
    if (name->turn == event)
        name->turn = NULL;
    else if (event->state == LAMBDA__WAITING && event->wait == LAMBDA__FOR_STATE)
        DL_DELETE(name->waiting, event);
    event->name = NULL;
    mark_free(lambda__delivery(event), name);
}

/* An event keeps its turn only while it is on its way to a result. */
static bool uses_turn(const struct lambda__event *event)
{
    return event->state == LAMBDA__READY || event->state == LAMBDA__RUNNING || event->state == LAMBDA__AWAY ||
           (event->state == LAMBDA__QUEUED && event->line->listed == LAMBDA__TOUCHED);
}

void lambda__names_hand_on(struct delivery *self)
{
    for (struct lambda__name *name = self->free_names, *next; name != NULL; name = next) {
        next = name->free_next;
        if (name->turn != NULL && !uses_turn(name->turn))
            lambda__name_leave(name->turn);
        if (name->pending == NULL && name->turn == NULL && name->waiting != NULL) {
            struct lambda__event *event = name->waiting;
            lambda__event_reconsider(event);
            event->name = name;
            name->turn = event;
        }
        if (name->pending != NULL || name->waiting == NULL) {
            DL_DELETE2(self->free_names, name, free_prev, free_next);
            name->free_prev = NULL;
        }
    }
}
