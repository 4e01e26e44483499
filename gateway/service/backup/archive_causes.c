/* Lists the causes that origins' cuts and backfills need after a restore; see protocol/lambda/restored.h. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/admin/mirror.h"
#include "client/lambda/waiting.h"
#include "core/base/clock.h"
#include "gateway/service/backup/archive_fan_in__.h"
#include "protocol/lambda/restored.h"

static void add_number(struct fan_in_search *self, uint64_t number)
{
    char name[24];
    (void)snprintf(name, sizeof(name), "%llu", (unsigned long long)number);
    if (self->causes.numbers == NULL)
        self->causes.numbers = json_object();
    self->broken |= json_object_set_new(self->causes.numbers, name, json_integer((json_int_t)number)) != 0;
}

void cause_search__add(struct fan_in_search *self, const char *lambda, const json_t *event)
{
    const uint64_t end = (uint64_t)json_integer_value(json_object_get(event, "backfill_to"));
    if (end == 0)
        return;
    add_number(self, end);
    self->causes.lambda = lambda;
    if (self->causes.backfill_to == 0 || end < self->causes.backfill_to)
        self->causes.backfill_to = end;
}

static void finish(struct fan_in_search *self, bool complete)
{
    json_t *numbers = json_array(), *number;
    const char *name;
    json_object_foreach(self->causes.numbers, name, number)
    {
        self->broken |= json_array_append(numbers, number) != 0;
    }
    json_auto_t *line = json_pack("{s:o}", "causes", numbers);
    if (self->causes.lambda != NULL)
        archive__write_causes(self->writer, self->causes.lambda, complete && !self->broken ? line : NULL);
    json_object_clear(self->causes.numbers);
    json_object_clear(self->origins);
    archive__begin_stream(self->writer);
}

static void read_log(struct fan_in_search *self);

static void on_causes(void *arg, const struct sluice_answer *answer)
{
    struct fan_in_search *self = arg;
    if (archive__over(self->writer, &(struct sluice_answer){.status = SLUICE_OK}))
        return;
    json_auto_t *response = answer->status != SLUICE_OK || answer->object_count == 0
                                ? NULL
                                : json_loadb(answer->objects[0].data, answer->objects[0].data_size, 0, NULL);
    const json_t *items = json_object_get(response, "items");
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_int_t number;
        const char *origin;
        if (json_unpack(json_array_get(items, i), "[I, s]", &number, &origin) == 0 &&
            (origin[0] == '\0' || json_object_get(self->origins, origin) != NULL))
            add_number(self, (uint64_t)number);
    }
    const uint64_t next = (uint64_t)json_integer_value(json_object_get(response, "next"));
    self->stalls = next == self->from ? self->stalls + 1 : 0;
    self->from = next;
    if (response == NULL || json_object_size(self->causes.numbers) > CAUSES_MAX ||
        (next != 0 && clock_monotonic_ns() >= self->ends_ns))
        finish(self, false);
    else
        read_log(self);
}

static void read_log(struct fan_in_search *self)
{
    struct archive_writer *writer = self->writer;
    if (!fan_in_search__advance(self)) {
        finish(self, true);
        return;
    }
    const uint64_t after = MAX(self->causes.has_cuts ? self->oldest - 1 : self->causes.backfill_to,
                               sluice__map(writer->client)->history.restore.until_ns);
    writer->asking = true;
    sluice__waiting_ask(writer->client, &writer->call, self->shard,
                        json_pack("{s:s, s:I, s:I, s:I, s:I, s:i, s:i, s:i, s:i}", "ask", "causes", "from",
                                  (json_int_t)self->from, "after", (json_int_t)after, "to", (json_int_t)writer->plan.at,
                                  "epoch", (json_int_t)self->epoch, "placed", self->from != 0, "waits",
                                  self->stalls >= EAGER_REQUESTS, "origins", self->causes.has_cuts, "backfills",
                                  self->causes.backfill_to != 0),
                        on_causes, self);
}

void cause_search__start(struct fan_in_search *self)
{
    const json_t *lambdas = json_object_get(self->writer->definitions, "lambdas");
    for (size_t i = 0; self->oldest != 0 && i < json_array_size(lambdas); i++) {
        const char *name = json_string_value(json_object_get(json_array_get(lambdas, i), "name"));
        for (const struct map_lambda *each = map_lambda_find(sluice__map(self->writer->client), name); each != NULL;
             each = each->canary)
            if (each->options.cut == LAMBDA_CUT_ORIGIN) {
                self->causes.has_cuts = true;
                self->causes.lambda = name;
            }
    }
    for (void *at = json_object_iter(self->origins); self->causes.has_cuts && at != NULL;
         at = json_object_iter_next(self->origins, at))
        add_number(self, causes_digest("", 0, 0, strtoull(json_object_iter_key(at), NULL, 10)));
    self->from = self->shard = 0;
    if (self->causes.lambda != NULL)
        read_log(self);
    else
        finish(self, true);
}
