/* An origin is unfinished if it has a waiting event of any lambda, or a fan-in's timeout. The first pass over the
 * lambdas lists those timeouts. The second takes each fan-in's inputs from an earlier restore's records, and from every
 * log. */
#include <stdio.h>
#include <stdlib.h>

#include "api/sluice_backup.h"
#include "client/admin/mirror.h"
#include "client/lambda/waiting.h"
#include "core/base/clock.h"
#include "gateway/service/backup/archive_fan_in__.h"
#include "protocol/lambda/timer_head.h"

static void next_lambda(struct fan_in_search *self);

static void add_origin(struct fan_in_search *self, const char *id, uint64_t time)
{
    if (self->origins == NULL)
        self->origins = json_object();
    self->broken |= json_object_set_new(self->origins, id, json_true()) != 0;
    if (self->oldest == 0 || time < self->oldest)
        self->oldest = time;
}

/* NULL: the event has none. */
static const char *origin_id(const json_t *event)
{
    const char *origin = json_string_value(json_object_get(event, "origin"));
    const char *space = origin != NULL ? strrchr(origin, ' ') : NULL;
    return space != NULL ? space + 1 : NULL;
}

void fan_in_search__add(struct fan_in_search *self, const json_t *event)
{
    if (origin_id(event) != NULL)
        add_origin(self, origin_id(event), strtoull(json_string_value(json_object_get(event, "origin")), NULL, 10));
}

static void take_inputs(struct fan_in_search *self, const json_t *events)
{
    for (size_t i = 0; i < json_array_size(events); i++) {
        json_t *event = json_array_get(events, i);
        const char *id = origin_id(event);
        if (id == NULL || json_object_get(self->origins, id) == NULL)
            continue;
        if (json_object_get(self->inputs, id) == NULL)
            (void)json_object_set_new(self->inputs, id, json_array());
        self->broken |= json_array_append(json_object_get(self->inputs, id), event) != 0;
    }
}

/* With only some of its inputs, a handler would take a complete origin for an incomplete one. */
static void end_lambda(struct fan_in_search *self, bool complete)
{
    const char *id;
    json_t *inputs;
    if (!complete || self->broken) {
        json_object_clear(self->inputs);
        archive__write_inputs(self->writer, self->name, NULL);
    }
    json_object_foreach(self->inputs, id, inputs)
    {
        json_auto_t *line =
            json_pack("{s:s++, s:O}", "state", self->state, WAITING_INPUTS_SPACE "/", id, "inputs", inputs);
        archive__write_inputs(self->writer, self->name, line);
    }
    json_object_clear(self->inputs);
    next_lambda(self);
}

/* --- The logs --- */

static void read_log(struct fan_in_search *self);

static void on_events(void *arg, const struct sluice_answer *answer)
{
    struct fan_in_search *self = arg;
    if (archive__over(self->writer, &(struct sluice_answer){.status = SLUICE_OK}))
        return;
    json_auto_t *response = answer->status != SLUICE_OK || answer->object_count == 0
                                ? NULL
                                : json_loadb(answer->objects[0].data, answer->objects[0].data_size, 0, NULL);
    const uint64_t next = (uint64_t)json_integer_value(json_object_get(response, "next"));
    take_inputs(self, json_object_get(response, "items"));
    self->stalls = next == self->from ? self->stalls + 1 : 0;
    self->from = next;
    if (response == NULL || (next != 0 && clock_monotonic_ns() >= self->ends_ns))
        end_lambda(self, false);
    else
        read_log(self);
}

bool fan_in_search__advance(struct fan_in_search *self)
{
    if (self->from != 0)
        return true;
    const struct map_shard *shard = archive__shard_after(sluice__map(self->writer->client), self->shard);
    if (shard == NULL)
        return false;
    self->shard = shard->id;
    self->epoch = shard->epoch;
    self->stalls = 0;
    return true;
}

static void read_log(struct fan_in_search *self)
{
    struct archive_writer *writer = self->writer;
    if (!fan_in_search__advance(self)) {
        end_lambda(self, true);
        return;
    }
    writer->asking = true;
    sluice__waiting_ask(writer->client, &writer->call, self->shard,
                        json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:i, s:i}", "ask", "events", "lambda", self->name,
                                  "from", (json_int_t)self->from, "after", (json_int_t)self->oldest - 1, "to",
                                  (json_int_t)writer->plan.at, "epoch", (json_int_t)self->epoch, "placed",
                                  self->from != 0, "waits", self->stalls >= EAGER_REQUESTS),
                        on_events, self);
}

/* --- The state --- */

static void list_state(struct fan_in_search *self, const char *cursor);

static void take_state(struct fan_in_search *self, const struct sluice_object *object)
{
    struct timer_view timer;
    char id[24];
    if (self->has_origins) {
        json_auto_t *inputs = json_loadb(object->data, object->data_size, 0, NULL);
        take_inputs(self, inputs);
    } else if (timer_view_read(object->key, object->key_size, object->data, object->data_size, &timer)) {
        (void)snprintf(id, sizeof(id), "%llu", (unsigned long long)timer.head.origin.id);
        add_origin(self, id, timer.head.origin.time);
    }
}

static void on_state(void *arg, const struct sluice_answer *answer)
{
    struct fan_in_search *self = arg;
    if (archive__over(self->writer, answer))
        return;
    for (size_t i = 0; i < answer->object_count; i++)
        take_state(self, &answer->objects[i]);
    if (answer->cursor != NULL)
        list_state(self, answer->cursor);
    else if (self->has_origins)
        read_log(self);
    else
        next_lambda(self);
}

static void list_state(struct fan_in_search *self, const char *cursor)
{
    char prefix[sizeof(self->state) + 16];
    (void)snprintf(prefix, sizeof(prefix), "%s%s", self->state,
                   self->has_origins ? WAITING_INPUTS_SPACE "/" : "t/fan-in ");
    struct sluice_list list = {.call = self->writer->call,
                               .prefix = prefix,
                               .prefix_size = strlen(prefix),
                               .cursor = cursor,
                               .at_ns = self->writer->plan.at,
                               .values = true};
    list.call.admin = self->writer->asking = true;
    sluice_backup_list(self->writer->client, &list, on_state, self);
}

/* --- The passes --- */

static bool fans_in(const struct map_lambda *lambda)
{
    for (; lambda != NULL; lambda = lambda->canary)
        for (size_t i = 0; i < lambda->watch_count; i++)
            if (map_watch_is_fan_in(lambda->watches[i].kind, lambda->watches[i].pattern))
                return true;
    return false;
}

static void next_lambda(struct fan_in_search *self)
{
    const json_t *lambdas = json_object_get(self->writer->definitions, "lambdas");
    const size_t count = json_array_size(lambdas);
    while (self->next < (self->oldest != 0 ? 2 * count : count)) {
        self->has_origins = self->next >= count;
        const json_t *definition = json_array_get(lambdas, self->next++ - (self->has_origins ? count : 0));
        self->name = json_string_value(json_object_get(definition, "name"));
        const struct map_lambda *lambda = map_lambda_find(sluice__map(self->writer->client), self->name);
        if (!fans_in(lambda))
            continue;
        (void)snprintf(self->state, sizeof(self->state), RUN_STATE_POOL "/%s.%llx/", self->name,
                       (unsigned long long)lambda->identity);
        self->from = self->shard = 0;
        list_state(self, NULL);
        return;
    }
    cause_search__start(self);
}

void fan_in_search__start(struct fan_in_search *self, struct archive_writer *writer, uint64_t ends_ns)
{
    self->writer = writer;
    self->ends_ns = ends_ns;
    self->inputs = json_object();
    next_lambda(self);
}

void fan_in_search__deinit(struct fan_in_search *self)
{
    json_decref(self->origins);
    json_decref(self->inputs);
    json_decref(self->causes.numbers);
}
