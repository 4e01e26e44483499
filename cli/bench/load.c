/* One row of the benchmark. In a closed loop each response starts the next request. In an open loop requests are due
 * at fixed times, and their latency counts from then, so a stall shows in every request that it delays. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "cli/bench/bench.h"
#include "core/base/clock.h"

#define CONTENT_TYPE  "application/octet-stream"
#define KEY_BYTES     (BENCH_NAME_BYTES + 12u)
#define CHECKED_BYTES 64u               /* at each end of a value: comparing all of it would slow the client */
#define LOOK_MS       50u               /* between two looks for a signal */
#define SPIN_NS       (100 * NS_PER_US) /* before a request is due: a sleep would end later than that */

struct key {
    char text[KEY_BYTES];
    size_t size;
};

struct slot {
    struct load *load;
    struct slot *next_free;
    const struct key *key;
    uint64_t since_ns;
};

struct load {
    struct bench *bench;
    struct bench_row *row;
    struct key *keys;
    struct slot *free;
    uint32_t rate;
    uint64_t total; /* requests to send at most */
    uint64_t sent, answered;
    uint64_t begin_ns, end_ns, last_ns;
    bool stopped;
    bool wake; /* the loop in bench_run has something to do */

    /* Counted in puts that were not refused: they may reach `allowed`, and the nodes are asked again at `ask_at`. */
    uint64_t allowed, ask_at, answered_when_asked;
    bool asking;
};

/* --- Room --- */

static void allow(struct load *self, uint64_t from, uint64_t bytes)
{
    uint64_t puts = bytes / (self->row->pool->size + BENCH_PUT_OVERHEAD);
    self->allowed = from + puts;
    /* Retention frees volatile memory while the row runs. A persistent pool keeps its last minute. */
    self->ask_at = self->row->pool->is_volatile ? self->sent - self->row->refused + puts / 4 : UINT64_MAX;
}

static void on_status(void *arg, const struct sluice_answer *answer)
{
    struct load *self = arg;
    self->asking = false;
    self->wake = true;
    if (answer->status == SLUICE_OK) /* otherwise the next put asks again */
        allow(self, self->answered_when_asked, bench_room_in(self->bench, self->row->pool, answer));
}

static bool has_room(struct load *self)
{
    uint64_t taken = self->sent - self->row->refused;
    if (taken >= self->ask_at && !self->asking) {
        const struct sluice_call call = {.admin = true};
        self->asking = true;
        self->answered_when_asked = self->answered - self->row->refused;
        sluice_cluster(self->bench->client, &call, on_status, self);
    }
    return taken < self->allowed;
}

/* --- Requests --- */

static bool is_our_value(const struct bench_pool *pool, const struct sluice_answer *answer)
{
    if (answer->object_count != 1 || answer->objects[0].data_size != pool->size)
        return false;
    const uint8_t *got = answer->objects[0].data, *put = sluice_value_data(pool->value);
    size_t size = pool->size < CHECKED_BYTES ? pool->size : CHECKED_BYTES, last = pool->size - size;
    return memcmp(got, put, size) == 0 && memcmp(got + last, put + last, size) == 0;
}

static void fail(struct load *self, const char *code, const char *detail)
{
    if (self->row->failed++ == 0)
        snprintf(self->row->error, sizeof(self->row->error), "%s: %s", code, detail);
    self->stopped = true;
}

static void submit(struct slot *slot);
static void send_due(struct load *self, uint64_t now);

static void on_answer(void *arg, const struct sluice_answer *answer)
{
    struct slot *slot = arg;
    struct load *self = slot->load;
    uint64_t now = clock_monotonic_ns(), timeout_ns = self->bench->options.client.timeout_ms * NS_PER_MS;
    bool busy = answer->status == SLUICE_BUSY, fill = self->row->op == BENCH_FILL;
    if (busy && fill && now - slot->since_ns < timeout_ns && bench_signal == 0) {
        submit(slot); /* the gets need every key */
        return;
    }
    if (busy && !fill)
        self->row->refused++;
    else if (answer->status != SLUICE_OK)
        fail(self, sluice_status_code(answer->status), answer->detail);
    else if (self->row->op == BENCH_GET && !is_our_value(self->row->pool, answer))
        fail(self, "wrong_value", "a get returned other bytes than were put");
    else
        histogram_add(&self->row->latency, now - slot->since_ns);
    self->last_ns = now;
    self->answered++;
    slot->next_free = self->free;
    self->free = slot;
    /* After a refusal the loop sends the next request: one that comes at once must not starve it. */
    if (answer->status == SLUICE_OK)
        send_due(self, now);
    self->wake = self->wake || self->free != NULL;
}

static void submit(struct slot *slot)
{
    const struct load *self = slot->load;
    const struct bench_pool *pool = self->row->pool;
    const struct key *key = slot->key;
    if (self->row->op == BENCH_GET) {
        const struct sluice_get request = {.call.admin = true, .key = key->text, .key_size = key->size};
        sluice_get(self->bench->client, &request, on_answer, slot);
        return;
    }
    const struct sluice_operation put = {.kind = SLUICE_PUT,
                                         .key = key->text,
                                         .key_size = key->size,
                                         .content_type = CONTENT_TYPE,
                                         .content_type_size = strlen(CONTENT_TYPE),
                                         .value = pool->value,
                                         .data_size = pool->size};
    const struct sluice_write request = {.call.admin = true, .operations = &put, .operation_count = 1};
    sluice_write(self->bench->client, &request, on_answer, slot);
}

static void send_one(struct load *self, uint64_t since_ns)
{
    struct slot *slot = self->free;
    self->free = slot->next_free;
    slot->key = &self->keys[self->sent++ % self->row->pool->keys];
    slot->since_ns = since_ns;
    submit(slot);
}

static uint64_t next_due_ns(const struct load *self)
{
    return self->begin_ns + self->sent / self->rate * NS_PER_S + self->sent % self->rate * NS_PER_S / self->rate;
}

static bool sends_more(const struct load *self)
{
    return !self->stopped && self->sent < self->total && bench_signal == 0;
}

static void send_due(struct load *self, uint64_t now)
{
    if (self->rate == 0 && now >= self->end_ns && self->sent > 0)
        self->stopped = true;
    while (sends_more(self) && self->free != NULL && (self->rate == 0 || next_due_ns(self) <= now)) {
        if (self->row->op == BENCH_PUT && !has_room(self))
            self->row->limited = self->stopped = true;
        else
            send_one(self, self->rate == 0 ? now : next_due_ns(self));
    }
    if (self->rate != 0 && now >= self->end_ns && sends_more(self)) {
        self->row->unsent = self->total - self->sent;
        self->stopped = true;
    }
}

/* --- The loop --- */

/* sluice_wait counts in milliseconds, which is too coarse for a rate. */
static void wait_until_due(struct load *self)
{
    struct sluice_client *client = self->bench->client;
    sluice_process(client);
    uint64_t now = clock_monotonic_ns(), due = next_due_ns(self);
    if (!sends_more(self) || due <= now + SPIN_NS || !sluice_arm(client))
        return;
    uint64_t ns = due - now - SPIN_NS, limit = sluice_timeout_ns(client);
    ns = limit < ns ? limit : ns;
    const struct timespec timeout = {.tv_sec = (time_t)(ns / NS_PER_S), .tv_nsec = (long)(ns % NS_PER_S)};
    struct pollfd readable = {.fd = sluice_fd(client), .events = POLLIN};
    (void)ppoll(&readable, 1, &timeout, NULL);
}

static void drive(struct load *self)
{
    for (;;) {
        send_due(self, clock_monotonic_ns());
        if (!sends_more(self) && self->answered == self->sent && !self->asking)
            return;
        self->wake = false;
        if (self->rate != 0 && sends_more(self) && self->free != NULL)
            wait_until_due(self);
        else
            (void)sluice_wait(self->bench->client, &self->wake, LOOK_MS);
    }
}

void bench_run(struct bench *self, struct bench_row *row)
{
    const struct bench_pool *pool = row->pool;
    bool fill = row->op == BENCH_FILL;
    struct slot *slots = cli_must(calloc(row->in_flight, sizeof(*slots)));
    struct load load = {.bench = self,
                        .row = row,
                        .keys = cli_must(calloc(pool->keys, sizeof(struct key))),
                        .free = slots,
                        .rate = fill ? 0 : self->options.rate,
                        .total = fill ? pool->keys : UINT64_MAX};
    for (uint32_t i = 0; i < row->in_flight; i++)
        slots[i] = (struct slot){.load = &load, .next_free = i + 1 < row->in_flight ? &slots[i + 1] : NULL};
    for (uint32_t i = 0; i < pool->keys; i++)
        load.keys[i].size = (size_t)snprintf(load.keys[i].text, KEY_BYTES, "%s/%u", pool->name, i);
    if (load.rate != 0)
        load.total = (self->options.duration_ns / NS_PER_US * load.rate + 999999) / 1000000;
    allow(&load, 0, row->room_bytes);

    struct sluice_figures before, after;
    sluice_figures(self->client, &before);
    load.begin_ns = load.last_ns = clock_monotonic_ns();
    load.end_ns = fill ? UINT64_MAX : load.begin_ns + self->options.duration_ns;
    drive(&load);
    sluice_figures(self->client, &after);

    /* An open loop that kept up has its last response before the end of the last interval. */
    bool kept_up = load.rate != 0 && load.sent == load.total && load.last_ns < load.end_ns;
    row->elapsed_ns = (kept_up ? load.end_ns : load.last_ns) - load.begin_ns;
    row->retries = after.retries - before.retries;
    free(load.keys);
    free(slots);
}
