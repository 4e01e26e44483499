/* Aggregates and columns for the gateway's unit tests and fuzzer. The request's times become the bits of the
 * statistics, so that it can cause any number. Keys that begin with "n" do not exist, and those with "e" are empty.
 * tests/cluster/objects/series has real nodes. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "client/objects/steps.h"
#include "core/base/panic.h"
#include "protocol/series/series.h"
#include "tests/unit/gateway/fakes/fake_sluice.h"

struct page {
    struct sluice_answer answer;
    struct sluice_object objects[2];
    union {
        struct sluice_step steps[2];
        struct sluice_state_time state;
    };
    sluice_done done;
    void *arg;
    char key[];
};

static double number_of(uint64_t bits)
{
    double number;
    memcpy(&number, &bits, sizeof(number));
    return number;
}

static void respond(void *arg, const struct sluice_answer *queued)
{
    struct page *self = arg;
    self->done(self->arg, queued->status == SLUICE_OK ? &self->answer : queued);
    free(self);
}

void sluice__series_with(struct sluice_client *client, const struct sluice_series *request,
                         const struct step_options *options, sluice_done done, void *arg)
{
    struct page *self = calloc(1, sizeof(*self) + request->key_size + 1);
    ASSERT(self != NULL);
    memcpy(self->key, request->key, request->key_size);
    if (options->find_run != NULL) {
        const uint64_t time_ns = request->time_from_ns & INT64_MAX;
        const struct step_run run = options->find_run(&options->calendar, time_ns);
        ASSERT(run.step_ns > 0 && run.until_ns > time_ns);
    }
    self->done = done;
    self->arg = arg;
    self->steps[0] = (struct sluice_step){.start_ns = (int64_t)(request->origin_ns - request->step_ns),
                                          .count = request->step_ns,
                                          .min = -number_of(request->time_from_ns),
                                          .max = number_of(request->time_to_ns),
                                          .sum = INFINITY,
                                          .mean = number_of(request->step_ns),
                                          .first = number_of(~request->step_ns),
                                          .last = request->limit};
    self->steps[1] = (struct sluice_step){.start_ns = (int64_t)request->origin_ns, .skipped = 1, .mean = NAN};
    if (options->states)
        self->state = (struct sluice_state_time){(int64_t)request->origin_ns, request->step_ns, "=\"on\""};
    self->objects[0] = self->objects[1] =
        (struct sluice_object){.key = self->key,
                               .key_size = request->key_size,
                               .data = self->steps,
                               .data_size = options->increase ? series_step_size(true) : sizeof(self->steps),
                               .lost = request->gaps};
    self->answer = (struct sluice_answer){.detail = "",
                                          .objects = self->objects,
                                          .object_count = self->key[0] == 'e' ? 0 : 1U + request->prefix,
                                          .at_ns = request->at_ns,
                                          .fixed = request->time_to_ns != 0,
                                          .cursor = request->limit != 0 && request->cursor == NULL ? "next" : NULL};
    fake_refuse(client, self->key[0] == 'n' ? SLUICE_NOT_FOUND : SLUICE_OK, respond, self);
}
