/* The requests of a follower, through the inner client. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_blocking.h"
#include "client/lambda/runs/pipeline.h"
#include "client/lambda/runs/runs.h"
#include "node/lambda/joins/follower__.h"
#include "protocol/lambda/timer_head.h"
#include "protocol/lambda/total.h"

constexpr uint64_t POLL_NS = 20 * NS_PER_MS;
constexpr uint64_t POLL_MAX_NS = NS_PER_S;
constexpr char POSITION_SPACE = 'j'; /* of the lambda's state, with which it is removed */

struct call {
    follower_start start;
    const void *request;
    struct sluice_answer *answer;
    struct inner_call *inner;
};

void follower__answered(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    sluice_keep_answer((void *)&self->answer, answer);
    inner_done(self->inner);
}

static void begin(struct sluice_client *client, struct inner_call *inner)
{
    struct call *self = inner->arg;
    self->inner = inner;
    self->start(client, self->request, self);
}

bool follower__pause(struct follower *self, uint64_t duration_ns)
{
    const uint64_t end_ns = clock_monotonic_ns() + duration_ns;
    const struct timespec end = {(time_t)(end_ns / NS_PER_S), (long)(end_ns % NS_PER_S)};
    while (!atomic_load(&self->stop) && (sem_clockwait(&self->wake, CLOCK_MONOTONIC, &end) == 0 || errno == EINTR))
        continue;
    return !atomic_load(&self->stop);
}

static bool is_temporary(enum sluice_status status)
{
    return status != SLUICE_OK && status != SLUICE_CORRUPT && status != SLUICE_EPOCH_LOST && !run_write_refused(status);
}

struct sluice_answer *follower__call(struct follower *self, follower_start start, const void *request)
{
    for (uint64_t pause_ns = POLL_NS;; pause_ns = MIN(2 * pause_ns, POLL_MAX_NS)) {
        struct call call = {.start = start, .request = request};
        if (atomic_load(&self->stop) || !inner_run(self->inner, begin, &call))
            return nullptr;
        if (!is_temporary(call.answer->status))
            return call.answer;
        sluice_answer_free(call.answer);
        (void)follower__pause(self, pause_ns);
    }
}

/* --- Lambdas --- */

struct progress_request {
    const char *name;
    struct pipeline_progress *out;
};

static void start_progress(struct sluice_client *client, const void *request, void *arg)
{
    const struct progress_request *self = request;
    sluice__progress(client, &FOLLOWER_CALL, self->name, true, self->out, follower__answered, arg);
}

/* A lambda that was removed has finished all. */
static bool read_progress(struct follower *self, const char *name, struct pipeline_progress *out)
{
    *out = (struct pipeline_progress){.oldest = UINT64_MAX};
    struct sluice_answer *answer = follower__call(self, start_progress, &(struct progress_request){name, out});
    const bool goes_on = answer != nullptr;
    sluice_answer_free(answer);
    return goes_on;
}

bool follower__await_events(struct follower *self, uint64_t time)
{
    struct pipeline_progress progress;
    for (uint64_t waited_ns = 0; read_progress(self, self->lambda->name, &progress);) {
        if (progress.oldest > time)
            return true;
        const uint64_t pause_ns = MIN(MAX(POLL_NS, waited_ns / 4), POLL_MAX_NS);
        waited_ns += pause_ns;
        (void)follower__pause(self, pause_ns);
    }
    return false;
}

bool follower__await_outputs(struct follower *self)
{
    bool reached[STAGES_LAMBDAS_MAX] = {};
    joins_reached(self->map, self->lambda, reached);
    for (size_t i = 0; i < self->map->lambda_count; i++)
        for (struct pipeline_progress progress; reached[i];) {
            if (!read_progress(self, self->map->lambdas[i].name, &progress))
                return false;
            reached[i] = progress.outputs_epoch > atomic_load(&self->map_epoch);
            if (reached[i] && !follower__pause(self, POLL_NS))
                return false;
        }
    return true;
}

/* --- State --- */

struct state_key {
    char text[sizeof(RUN_STATE_POOL) + MAP_LAMBDA_NAME_BYTES_MAX + 24];
};

static struct state_key key_of(const struct follower *self, char space)
{
    struct state_key key;
    (void)snprintf(key.text, sizeof(key.text), RUN_STATE_POOL "/%s.%" PRIx64 "/%c", map_lambda_first_name(self->lambda),
                   self->lambda->identity, space);
    return key;
}

static void start_list(struct sluice_client *client, const void *request, void *arg)
{
    const struct sluice_list list = {
        .call = FOLLOWER_CALL, .prefix = request, .prefix_size = strlen(request), .limit = 1};
    sluice_list(client, &list, follower__answered, arg);
}

bool follower__has_state(struct follower *self, bool *out)
{
    static const char spaces[] = {LAMBDA__STATE_USER, LAMBDA__STATE_TOTAL};
    *out = false;
    for (size_t i = 0; i < sizeof(spaces) && !*out; i++) {
        struct sluice_answer *answer = follower__call(self, start_list, key_of(self, spaces[i]).text);
        if (answer == nullptr)
            return false;
        *out = answer->object_count > 0;
        sluice_answer_free(answer);
    }
    return true;
}

static void start_get(struct sluice_client *client, const void *request, void *arg)
{
    const struct sluice_get get = {.call = FOLLOWER_CALL, .key = request, .key_size = strlen(request)};
    sluice_get(client, &get, follower__answered, arg);
}

/* The value is the position and the `noted_ns` of the joins for which it holds, as two decimal numbers. */
bool follower__read_position(struct follower *self, uint64_t *out)
{
    struct sluice_answer *answer = follower__call(self, start_get, key_of(self, POSITION_SPACE).text);
    if (answer == nullptr)
        return false;
    char *rest = nullptr;
    const uint64_t stored = answer->status == SLUICE_OK ? strtoull(answer->objects->data, &rest, 10) : UINT64_MAX;
    const bool holds = rest != nullptr && strtoull(rest, nullptr, 10) == self->joins.noted_ns;
    *out = holds ? stored : MIN(stored, self->joins.since_ns);
    sluice_answer_free(answer);
    return true;
}

static void start_state_pool(struct sluice_client *client, const void *request, void *arg)
{
    (void)request;
    sluice__run_state_pool(client, &FOLLOWER_CALL, follower__answered, arg);
}

static void start_put(struct sluice_client *client, const void *request, void *arg)
{
    const struct sluice_write write = {.call = FOLLOWER_CALL, .operations = request, .operation_count = 1};
    sluice_write(client, &write, follower__answered, arg);
}

/* If the write is refused, a successor only begins earlier. */
bool follower__write_position(struct follower *self, uint64_t position)
{
    const struct state_key key = key_of(self, POSITION_SPACE);
    char text[48];
    const int size = snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64, position, self->joins.noted_ns);
    const struct sluice_operation put = {
        .kind = SLUICE_PUT, .key = key.text, .key_size = strlen(key.text), .data = text, .data_size = (size_t)size};
    struct sluice_answer *pool = follower__call(self, start_state_pool, nullptr);
    if (pool != nullptr && pool->status == SLUICE_OK)
        sluice_answer_free(follower__call(self, start_put, &put));
    sluice_answer_free(pool);
    return !atomic_load(&self->stop);
}
