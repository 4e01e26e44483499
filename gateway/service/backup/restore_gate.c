#include "gateway/service/backup/restore_gate.h"

#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_backup.h"
#include "core/base/clock.h"
#include "gateway/service/backup/archive.h"

#define PAGE_OBJECTS 10000u
#define ADVICE       "; restore into an empty store"

struct passage {
    struct sluice_client *client;
    struct sluice_call call;
    struct restore_gate gate;
    sluice_done done;
    void *arg;

    /* What the cluster map says. */
    uint64_t history, until_ns;
    char first[BACKUP_ID_TEXT_BYTES], current[BACKUP_ID_TEXT_BYTES], last[BACKUP_ID_TEXT_BYTES];

    /* The search for client writes. */
    uint32_t pool;
    bool listing; /* the pool's history is incomplete, so its latest versions are examined instead */
};

static void finish(void *arg, const struct sluice_answer *answer)
{
    struct passage *self = arg;
    self->done(self->arg, answer);
    free(self);
}

static void pass(struct passage *self)
{
    finish(self,
           &(struct sluice_answer){.status = SLUICE_OK, .detail = "success", .at_ns = sluice_time_ns(self->client)});
}

__attribute__((format(printf, 2, 3))) static void refuse(struct passage *self, const char *format, ...)
{
    char detail[ARCHIVE_FAILURE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(detail, sizeof(detail), format, arguments);
    va_end(arguments);
    finish(self, &(struct sluice_answer){.status = SLUICE_CONFLICT, .detail = detail});
}

static void record(struct passage *self)
{
    const struct restore_gate *gate = &self->gate;
    uint64_t until = gate->until_ns > self->until_ns ? gate->until_ns : self->until_ns;
    const struct sluice_restore_record request = {
        .call = {.timeout_ms = self->call.timeout_ms, .admin = true},
        .history = self->history,
        .first = self->first,
        .current = gate->step == RESTORE_END ? "" : gate->backup,
        .last = gate->last[0] != '\0' ? gate->last : self->last,
        .until_ns = gate->step == RESTORE_LONE_BLOCK ? 0 : until,
    };
    sluice_restore_record(self->client, &request, finish, self);
}

/* --- Has a client written since the earlier run? --- */

static void on_versions(void *arg, const struct sluice_answer *answer);

static void search(struct passage *self, const char *cursor)
{
    uint64_t restored_until = self->until_ns != 0 ? self->until_ns : self->history;
    const struct sluice_list list = {
        .call = self->call, .prefix = "", .limit = PAGE_OBJECTS, .cursor = cursor, .deleted = true, .pool = self->pool};
    const struct sluice_range range = {.call = self->call,
                                       .prefix = "",
                                       .time_from_ns = restored_until + 1,
                                       .limit = PAGE_OBJECTS,
                                       .cursor = cursor,
                                       .pool = self->pool};
    if (self->listing)
        sluice_list(self->client, &list, on_versions, self);
    else
        sluice_range(self->client, &range, on_versions, self);
}

static void search_next_pool(struct passage *self)
{
    self->pool = sluice_pool_after(self->client, self->pool);
    self->listing = false;
    if (self->pool != 0)
        search(self, NULL);
    else
        record(self);
}

static void on_versions(void *arg, const struct sluice_answer *answer)
{
    struct passage *self = arg;
    if ((answer->status == SLUICE_GONE || answer->status == SLUICE_EPOCH_LOST) && !self->listing) {
        self->listing = true;
        search(self, NULL);
        return;
    }
    if (answer->status != SLUICE_OK) {
        finish(self, answer);
        return;
    }
    for (size_t i = 0; i < answer->object_count; i++)
        if (!answer->objects[i].restored) {
            refuse(self,
                   "the store has data that is not from the backup, such as \"%.*s\"" ADVICE
                   ". Restored lambdas can write at once, so use --no-lambdas for a restore that you will continue, "
                   "or --only-lambdas to finish one that has stored its data",
                   (int)answer->objects[i].key_size, answer->objects[i].key);
            return;
        }
    if (answer->cursor != NULL)
        search(self, answer->cursor);
    else
        search_next_pool(self);
}

/* --- The decision --- */

static bool continues(const struct passage *self)
{
    const struct restore_gate *gate = &self->gate;
    if (gate->since[0] != '\0')
        return strcmp(gate->since, self->last) == 0 || strcmp(gate->backup, self->last) == 0;
    if (gate->step == RESTORE_LONE_BLOCK && !gate->cut)
        return self->first[0] != '\0'; /* a block does not say which backup its own continues */
    return strcmp(gate->backup, self->first) == 0;
}

/* True after refusing. */
static bool holds_later_versions(struct passage *self)
{
    char time[CLOCK_TEXT_BYTES];
    if (!self->gate.final || self->gate.until_ns >= self->until_ns)
        return false;
    clock_format_rfc3339(self->until_ns, time);
    refuse(self, "the store was already restored to a later time, %s" ADVICE, time);
    return true;
}

static void on_first_object(void *arg, const struct sluice_answer *answer)
{
    struct passage *self = arg;
    const struct restore_gate *gate = &self->gate;
    if (answer->status != SLUICE_OK) {
        finish(self, answer);
    } else if (answer->object_count == 0 && gate->since[0] == '\0') {
        memcpy(self->first, gate->backup, sizeof(self->first));
        self->last[0] = '\0';
        self->until_ns = 0;
        record(self);
    } else if (continues(self)) {
        if (!holds_later_versions(self))
            search_next_pool(self);
    } else if (gate->since[0] != '\0') {
        refuse(self, "backup %s continues backup %s, which is not the last one restored here; restore the whole chain",
               gate->backup, gate->since);
    } else {
        refuse(self, "the store has data%s, such as \"%.*s\"" ADVICE,
               self->first[0] != '\0' ? " from another backup" : "", (int)answer->objects[0].key_size,
               answer->objects[0].key);
    }
}

static bool read_state(struct passage *self, const char *text)
{
    json_t *state = json_loads(text, 0, NULL);
    const char *first, *current, *last;
    bool good =
        json_unpack(state, "{s:{s:s, s:s, s:s}}", "restore", "first", &first, "current", &current, "last", &last) == 0;
    if (good) {
        self->history = archive_time(state, "history");
        self->until_ns = archive_time(json_object_get(state, "restore"), "until_ns");
        snprintf(self->first, sizeof(self->first), "%s", first);
        snprintf(self->current, sizeof(self->current), "%s", current);
        snprintf(self->last, sizeof(self->last), "%s", last);
    }
    json_decref(state);
    return good;
}

static void on_state(void *arg, const struct sluice_answer *answer)
{
    struct passage *self = arg;
    const struct restore_gate *gate = &self->gate;
    if (answer->status != SLUICE_OK || !read_state(self, answer->json)) {
        finish(self, answer->status != SLUICE_OK ? answer : &(struct sluice_answer){.status = SLUICE_MEMORY});
        return;
    }
    bool running = strcmp(self->current, gate->backup) == 0;
    bool ended = self->first[0] != '\0' && self->current[0] == '\0';
    bool block = gate->step == RESTORE_BLOCK || gate->step == RESTORE_LONE_BLOCK;
    if (block && running) {
        pass(self);
    } else if (gate->step == RESTORE_BEGIN || gate->step == RESTORE_LONE_BLOCK) {
        const struct sluice_list list = {.call = self->call, .prefix = "", .limit = 1, .deleted = true};
        sluice_list(self->client, &list, on_first_object, self);
    } else if (gate->step == RESTORE_END && (running || ended)) {
        if (!holds_later_versions(self))
            record(self);
    } else {
        refuse(self, "no restore of backup %s is running; it has ended, or another one has started", gate->backup);
    }
}

void restore_gate_pass(struct sluice_client *client, const struct sluice_call *call, const struct restore_gate *gate,
                       sluice_done done, void *arg)
{
    struct passage *self = malloc(sizeof(*self));
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = sluice_status_text(SLUICE_MEMORY)});
        return;
    }
    *self = (struct passage){.client = client, .call = *call, .gate = *gate, .done = done, .arg = arg};
    self->call.admin = false; /* uploaded lambdas do not count as data */
    sluice_backup_state(client, &(struct sluice_backup_state){.call = self->call, .await_founding = true}, on_state,
                        self);
}
