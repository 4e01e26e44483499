/* The original and the restored cluster get the same further input, and must respond alike.
 *
 * 1. A client makes one call after another, on keys of its own, and repeats each until it has a response.
 * 2. It goes on in the original beyond the last image.
 * 3. In the restored cluster, it makes the same calls again, from the first write after that image's time. It may
 *    begin a write earlier, like a client that has missed the response, and then relies on its idempotency key.
 *
 * Commit timestamps differ between the two, so a read of the past names the write at whose time it reads. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_bulk.h"
#include "core/base/crc.h"
#include "tests/sim/images/images.h"

constexpr uint32_t CALLS_MAX = 1024;
constexpr uint32_t FURTHER_CALLS = 48;
constexpr uint32_t PLAIN_KEYS = 2; /* the others have readings */
constexpr uint32_t KEYS = 4;
constexpr uint64_t EVENT_TIMES = 16;
constexpr uint64_t ORIGIN_NS = SIM_EPOCH_NS / 2;
static const char prefix[] = "outtwin";

enum kind { PUT, PUT_IF, PUT_ABSENT, APPEND, DELETE, WITHDRAW, GET, GET_VERSION, GET_AT, GET_EVENT, HISTORY, LIST };

struct call {
    enum kind kind;
    uint32_t key;
    uint64_t number; /* a version, an event time, or the index of a call */
    /* The response. */
    bool is_answered;
    enum sluice_status status;
    uint32_t digest;
    uint64_t time_ns; /* at or after what it has written, and before the next write; 0: it has written nothing */
};

static struct {
    struct random random;
    struct sim_user user;
    struct call calls[CALLS_MAX];
    uint32_t count, next; /* drawn; under way */
    uint32_t hurry_until; /* up to this call, there are no pauses */
    /* A key's first number depends on the tombstones that retention has removed, so calls count from there. */
    struct numbers {
        uint32_t first_call; /* plus 1; 0: the key is not written yet */
        uint64_t base, latest;
    } numbers[PLAIN_KEYS];
} twin;

static uint64_t draw(uint64_t below)
{
    return random_below(&twin.random, below);
}

static bool is_on(void)
{
    return sim.seed % 13 >= 7;
}

/* When that happens depends on the clocks. */
static bool loses_history(void)
{
    return sim.retains || sim.memory_only || sim.retain_age_ns != 0;
}

static struct call draw_call(void)
{
    static const enum kind plain[] = {PUT, PUT_IF, PUT_ABSENT, APPEND, DELETE, GET, GET_VERSION, GET_AT, HISTORY, LIST};
    static const enum kind readings[] = {PUT, PUT, PUT, WITHDRAW, GET, GET_AT, GET_EVENT, HISTORY};
    struct call call = {.key = (uint32_t)draw(KEYS)};
    call.kind = call.key < PLAIN_KEYS ? plain[draw(sizeof(plain) / sizeof(*plain))]
                                      : readings[draw(sizeof(readings) / sizeof(*readings))];
    /* Once a tombstone has gone, the numbers of new versions depend on the other keys. What remains after a withdrawal
     * depends on retention too. */
    if ((call.kind == DELETE && (sim.retain_age_ns != 0 || sim.retain_bytes != 0 || sim.memory_only)) ||
        ((call.kind == HISTORY || call.kind == WITHDRAW) && loses_history()))
        call.kind = GET;
    const uint64_t latest = MAX(twin.numbers[call.key % PLAIN_KEYS].latest, 2);
    if (call.kind == GET_AT)
        call.number = draw(2) == 0 ? draw(twin.count + 1) : twin.count - draw(MIN(twin.count, 16) + 1);
    else if (call.key >= PLAIN_KEYS)
        call.number = ORIGIN_NS + twin.count / 8 + draw(EVENT_TIMES);
    else
        call.number = latest - draw(call.kind == PUT_IF ? 2 : latest);
    return call;
}

/* --- Responses --- */

/* The leader restates a key's current reading when it sees fit, so such keys' numbers may differ. */
static uint32_t digest_of(const struct call *call, const struct sluice_answer *answer)
{
    uint32_t digest = 0;
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        const uint32_t key = (uint32_t)(object->key[strlen(prefix)] - '0');
        const bool is_plain = key < PLAIN_KEYS;
        if (!is_plain && (object->deleted || call->kind <= WITHDRAW))
            continue;
        /* A repeated write learns that from the version before, which retention may have removed. */
        const bool is_created = object->created && !loses_history();
        const uint64_t words[] = {crc32c(object->key, object->key_size), object->deleted,
                                  call->kind <= WITHDRAW ? is_created : crc32c(object->data, object->data_size),
                                  is_plain ? object->version - twin.numbers[key].base : object->object_time_ns};
        digest = crc32c_extend(digest, words, sizeof(words));
    }
    return digest;
}

static void compare(const struct call *original, const struct call *restored)
{
    if (loses_history() && (original->status == SLUICE_GONE || restored->status == SLUICE_GONE))
        return;
    sim.totals.twin_calls++;
    if (original->status != restored->status || original->digest != restored->digest)
        sim_fail("restore: call %u, of kind %d on key %u, got \"%s\" (%x) from the original, and now \"%s\" (%x)",
                 twin.next, original->kind, original->key, sluice_status_text(original->status), original->digest,
                 sluice_status_text(restored->status), restored->digest);
}

static void note_number(struct numbers *self, uint64_t version)
{
    if (loses_history() && (self->first_call == 0 || self->first_call == twin.next + 1))
        *self = (struct numbers){.first_call = twin.next + 1, .base = version - 1};
    self->latest = version - self->base;
}

static void step(struct sim_event *event);

static void on_answer(void *, const struct sluice_answer *answer)
{
    struct call *call = &twin.calls[twin.next];
    if (twin.user.client == nullptr)
        return;
    if (sim_is_transient(answer->status)) {
        sim_after(1 + draw(20 * NS_PER_MS), step, nullptr);
        return;
    }
    /* A repeated write's version is gone, so its time stays unknown. */
    if (answer->status == SLUICE_GONE && call->kind <= WITHDRAW && loses_history())
        return;
    const struct call original = *call;
    call->is_answered = true;
    call->status = answer->status;
    call->time_ns = 0;
    if (answer->status == SLUICE_OK && call->kind <= WITHDRAW)
        call->time_ns = call->kind == WITHDRAW ? answer->at_ns : answer->objects[0].time_ns;
    if (call->time_ns != 0 && call->key < PLAIN_KEYS)
        note_number(&twin.numbers[call->key], answer->objects[0].version);
    call->digest = digest_of(call, answer);
    sim_say("twin: call %u, of kind %d on key %u with %llu: %s (%x) at %llu", twin.next, call->kind, call->key,
            (unsigned long long)call->number, sluice_status_text(call->status), call->digest,
            (unsigned long long)call->time_ns);
    if (original.is_answered)
        compare(&original, call);
    twin.next++;
    sim_after(1 + (twin.next < twin.hurry_until ? 0 : draw(60 * NS_PER_MS)), step, nullptr);
}

/* --- Requests --- */

static const struct sluice_call options = {.timeout_ms = 1000};

static uint64_t version_of(const struct call *call)
{
    return twin.numbers[call->key].base + call->number;
}

static void send_write(const struct call *call, struct slice key)
{
    char text[24];
    const size_t size = (size_t)snprintf(text, sizeof(text), "twin-%u", twin.next);
    const struct sluice_operation operation = {.kind = call->kind == DELETE   ? SLUICE_DELETE
                                                       : call->kind == APPEND ? SLUICE_PATCH
                                                                              : SLUICE_PUT,
                                               .codec = call->kind == APPEND ? SLUICE_CODEC_APPEND : 0,
                                               .key = key.data,
                                               .key_size = key.size,
                                               .data = text,
                                               .data_size = call->kind == DELETE ? 0 : size,
                                               .if_match = call->kind == PUT_IF,
                                               .if_version = call->kind == PUT_IF ? version_of(call) : 0,
                                               .if_absent = call->kind == PUT_ABSENT,
                                               .has_object_time = call->key >= PLAIN_KEYS,
                                               .object_time_ns = call->key >= PLAIN_KEYS ? call->number : 0};
    const struct sluice_write write = {.call = options,
                                       .operations = &operation,
                                       .operation_count = 1,
                                       .idempotency_key = text,
                                       .idempotency_key_size = size};
    sluice_write(twin.user.client, &write, on_answer, nullptr);
}

/* The time of the last put or delete before that call; 0: there is none. */
static uint64_t time_before(uint64_t index)
{
    while (index-- > 0)
        if (twin.calls[index].time_ns != 0 && twin.calls[index].kind != WITHDRAW)
            return twin.calls[index].time_ns;
    return 0;
}

static void send_call(const struct call *call)
{
    struct sluice_client *client = twin.user.client;
    char key[16];
    const size_t size = (size_t)snprintf(key, sizeof(key), "%s%u", prefix, call->key);
    if (call->kind < WITHDRAW) {
        send_write(call, (struct slice){key, size});
    } else if (call->kind == WITHDRAW) {
        const struct sluice_withdraw withdrawal = {.size = sizeof(withdrawal),
                                                   .call = options,
                                                   .key = key,
                                                   .key_size = size,
                                                   .time_from_ns = call->number,
                                                   .time_to_ns = call->number + EVENT_TIMES / 4};
        sluice_withdraw(client, &withdrawal, on_answer, nullptr);
    } else if (call->kind == HISTORY) {
        const struct sluice_history history = {
            .call = options, .key = key, .key_size = size, .values = true, .by_object_time = call->key >= PLAIN_KEYS};
        sluice_history(client, &history, on_answer, nullptr);
    } else if (call->kind == LIST) {
        const struct sluice_list list = {
            .call = options, .prefix = prefix, .prefix_size = strlen(prefix), .values = true, .deleted = true};
        sluice_list(client, &list, on_answer, nullptr);
    } else {
        const struct sluice_get get = {.call = options,
                                       .key = key,
                                       .key_size = size,
                                       .version = call->kind == GET_VERSION ? version_of(call) : 0,
                                       .at_ns = call->kind == GET_AT      ? time_before(call->number)
                                                : call->kind == GET_EVENT ? call->number
                                                                          : 0,
                                       .by_object_time = call->kind == GET_EVENT};
        sluice_get(client, &get, on_answer, nullptr);
    }
}

static void step(struct sim_event *event)
{
    free(event);
    /* A quiet time can outlast an idempotency key. */
    if (twin.user.client == nullptr || sim.ending || twin.next == CALLS_MAX ||
        sim.quiet_until > sim.now + 60 * NS_PER_S)
        return;
    if (sim.map->level < MAP_IMAGE_LEVEL || (sim.now < sim.quiet_until && twin.next >= twin.hurry_until)) {
        sim_after(50 * NS_PER_MS, step, nullptr);
        return;
    }
    if (twin.next == twin.count) {
        twin.calls[twin.next] = draw_call();
        twin.count++;
    }
    sim.user = &twin.user;
    send_call(&twin.calls[twin.next]);
    sim.user = nullptr;
    sim_user_turn(&twin.user);
}

static void open_user(void)
{
    if (!is_on())
        return;
    sim_user_open(&twin.user);
    sim_user_turn(&twin.user);
    sim_after(1, step, nullptr);
}

void sim_twin_start(void)
{
    memset(&twin, 0, sizeof(twin));
    random_seed(&twin.random, sim.seed ^ UINT64_C(0x7477696e));
    open_user();
}

void sim_twin_go_on(void)
{
    twin.hurry_until = twin.next + FURTHER_CALLS;
    for (const uint64_t until = sim.events_run + sim.steps / 4;
         is_on() && twin.next < twin.hurry_until && sim.events_run < until;)
        sim_swarm_faults(64);
    sim_twin_stop();
}

void sim_twin_repeat(uint64_t at_ns)
{
    uint32_t first = 0,
             last = 0; /* the first call that may have written after that time; after the last write before */
    for (; first < twin.next && twin.calls[first].time_ns <= at_ns; first++)
        last = twin.calls[first].time_ns != 0 ? first + 1 : last;
    twin.hurry_until = twin.count;
    /* The call that was under way, or a part of a withdrawal, may be in the image. Earlier reads would then see it. */
    const bool may_go_back = first < twin.next && twin.calls[first].kind != WITHDRAW && last > 0;
    twin.next = may_go_back && draw(2) == 0 ? last - 1 : first;
    open_user();
}

void sim_twin_stop(void)
{
    sim_user_close(&twin.user);
}
