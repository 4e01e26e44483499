/* A client takes images with the real calls. It is slow now and then, breaks off, and resumes from its last mark. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "client/image/image.h"
#include "tests/sim/images/images.h"

constexpr uint32_t CALM_CUTS_MAX = 8; /* without an election, which can cost two more seals with two cuts each */

static struct {
    struct sim_chain *chain;
    struct sim_user user;
    struct image_writer *writer; /* NULL: between two images, or after a break */
    struct backup_reader reader;
    char *since, *mark;
    json_t *map;       /* of the latest MAP block */
    uint64_t began_at; /* sim.now at the image's first request */
    bool awaits_part;
    uint32_t calm_cuts; /* of this writer, since the faults have stopped */
    uint64_t elections; /* at the last cut */
    uint64_t turn;      /* only the latest timer counts */
} backups;

static uint64_t draw(uint64_t below)
{
    return random_below(&sim.random, below);
}

static void step(struct sim_event *event);

static void step_within(uint64_t span_ns)
{
    sim_after(1 + draw(span_ns), step, nullptr)->c = ++backups.turn;
}

static void break_off(void)
{
    if (backups.writer != nullptr)
        image_writer_destroy(backups.writer);
    backups.writer = nullptr;
    backups.calm_cuts = 0;
    backups.awaits_part = false;
}

/* --- A complete image --- */

static void check_acknowledged(uint64_t at_ns)
{
    for (const struct sim_operation *write = sim.history; write < sim.history + sim.history_count; write++) {
        if (write->kind > SIM_DELETE || write->failed || write->ended == 0 || write->ended >= backups.began_at)
            continue;
        const struct sim_model *model = &sim.models[write->key];
        const bool is_lost = write->provisional &&
                             (write->version > model->count || model->states[write->version - 1].time != write->time);
        if (write->time > at_ns && !is_lost)
            sim_fail("image: version %llu of key %u was acknowledged before the image began, and is after its time",
                     (unsigned long long)write->version, write->key);
    }
}

static void check_map(uint64_t at_ns)
{
    char *text = sim_reference_map(at_ns);
    json_t *expected = json_loads(text, 0, nullptr);
    if (!json_equal(expected, json_object_get(backups.map, "map")))
        sim_fail("image: its last map is not that of its time, %s", text);
    json_decref(expected);
    free(text);
}

static void complete(const json_t *end)
{
    struct sim_chain *chain = backups.chain;
    const uint64_t at_ns = strtoull(json_string_value(json_object_get(end, "at_ns")), nullptr, 10);
    sim_say("image %u is complete, as of %llu", chain->count, (unsigned long long)at_ns);
    if (strcmp(json_string_value(json_object_get(end, "lost_entries")), "0") != 0)
        sim_fail("image: it lacks entries that some replica can read");
    check_acknowledged(at_ns);
    check_map(at_ns);
    chain->images[chain->count] =
        (struct sim_image){.begin = chain->count == 0 ? 0 : chain->images[chain->count - 1].end,
                           .end = chain->blocks.size,
                           .at_ns = at_ns};
    chain->count++;
    sim.totals.images++;
    free(backups.since);
    free(backups.mark);
    backups.since = strdup(json_string_value(json_object_get(end, "next")));
    backups.mark = nullptr;
}

/* --- Parts --- */

static void take_block(const struct backup_block *block, const char *body)
{
    if (block->kind == BACKUP_MARK) {
        free(backups.mark);
        backups.mark = strndup(body, block->body_size);
    } else if (block->kind == BACKUP_MAP) {
        if (backups.elections != sim.totals.elections)
            backups.calm_cuts = 0;
        backups.elections = sim.totals.elections;
        if (sim.healing && ++backups.calm_cuts > CALM_CUTS_MAX)
            sim_fail("liveness: an image keeps losing the tails of its sealed shards, without any fault");
        json_decref(backups.map);
        backups.map = json_loadb(body, block->body_size, 0, nullptr);
    } else if (block->kind == BACKUP_END) {
        json_t *end = json_loadb(body, block->body_size, 0, nullptr);
        complete(end);
        json_decref(end);
    }
}

static void take_blocks(const struct bytes *blocks)
{
    ASSERT(bytes_append(&backups.chain->blocks, blocks->data, blocks->size) == SLUICE_OK);
    for (const char *at = (const char *)blocks->data, *end = at + blocks->size; at < end;) {
        struct backup_block block;
        const char *why = nullptr;
        if (backup_block_read(&backups.reader, at, &block, &why) != SLUICE_OK ||
            backup_body_read(&backups.reader, &block, at + sizeof(block), &why) != SLUICE_OK)
            sim_fail("image: %s", why);
        take_block(&block, at + sizeof(block));
        at += sizeof(block) + block.body_size;
    }
}

static void on_part(void *, struct bytes *blocks, bool last, const struct sluice_answer *failure)
{
    if (failure != nullptr)
        sim_say("the image fails: %s", failure->detail);
    if (failure != nullptr && !sim_is_transient(failure->status))
        sim_fail("image: it fails with %s: %s", sluice_status_text(failure->status), failure->detail);
    const bool is_kept = failure == nullptr && !sim_fault(30'000);
    backups.awaits_part = false;
    if (is_kept)
        take_blocks(blocks);
    if (!is_kept || last)
        break_off();
    step_within(is_kept && last ? 2 * NS_PER_S >> draw(5) : sim_fault(50'000) ? 500 * NS_PER_MS : 2 * NS_PER_MS);
}

static void request_part(void)
{
    if (backups.writer == nullptr) {
        const struct image_wanted wanted = {.since = backups.since, .cursor = backups.mark};
        if (image_wanted_error(&wanted) != nullptr)
            sim_fail("image: its own mark is refused: %s", image_wanted_error(&wanted));
        sim_say("image %u %s", backups.chain->count, backups.mark == nullptr ? "begins" : "resumes");
        sim.totals.images_resumed += backups.mark != nullptr;
        if (backups.mark == nullptr)
            backups.began_at = sim.now;
        backups.writer = image_writer_create(
            backups.user.client, &(struct sluice_call){.timeout_ms = 2000, .admin = true}, &wanted, on_part, nullptr);
        ASSERT(backups.writer != nullptr);
    }
    backups.awaits_part = true;
    if (sim_fault(20'000))
        step_within(5 * NS_PER_MS);
    image_writer_next(backups.writer);
}

static void step(struct sim_event *event)
{
    const bool is_due = event->c == backups.turn;
    free(event);
    if (!is_due || backups.chain->count == SIM_CHAIN_MAX)
        return;
    sim.user = &backups.user;
    if (backups.awaits_part)
        break_off();
    if (sim.map->level >= MAP_IMAGE_LEVEL)
        request_part();
    else
        step_within(50 * NS_PER_MS);
    sim.user = nullptr;
    sim_user_turn(&backups.user);
}

void sim_backups_start(struct sim_chain *chain)
{
    backups = (typeof(backups)){.chain = chain};
    sim_user_open(&backups.user);
    sim_user_turn(&backups.user);
    step_within(NS_PER_S);
}

void sim_backups_stop(void)
{
    sim.user = &backups.user;
    break_off();
    sim_user_close(&backups.user);
    free(backups.since);
    free(backups.mark);
    json_decref(backups.map);
    backups.turn++;
}
