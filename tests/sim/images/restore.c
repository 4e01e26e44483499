/* An admin restores a chain with the real calls, repeats some of them, and starts over now and then. In some runs
 * another client writes just as the restore begins. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/image/image.h"
#include "core/cluster/participant__.h"
#include "tests/sim/images/images.h"
#include "tests/sim/operations/scrub.h"
#include "tests/sim/platform/clocks.h"
#include "tests/sim/platform/replay.h"

constexpr uint64_t PATIENCE_NS = 60 * NS_PER_S;
constexpr uint64_t YEAR_NS = 31'536'000 * NS_PER_S;
static const struct sluice_call call = {.timeout_ms = 1500, .admin = true};

static struct {
    const struct sim_chain *chain;
    uint64_t at_ns;
    struct map *map;                         /* the original's, as of that time */
    struct sim_log logs[SIM_GROUPS_MAX + 1]; /* and its logs, with the entries after it */
    uint64_t revisions[SIM_GROUPS_MAX + 1];  /* the last ones up to that time */
    uint32_t omitted;                        /* enum map_image_part */
    struct sim_user admin, racer;
    uint64_t heal_at;    /* the number of the event at which the faults stop */
    uint64_t give_up_at; /* sim.now */
    enum { NO_RACE, RACE_OPEN, RACE_WRITTEN, RACE_REFUSED, RACE_UNKNOWN } race;
    /* The latest call. */
    bool is_done, is_restored;
    enum sluice_status status;
    char detail[256];
} restore;

static uint64_t draw(uint64_t below)
{
    return random_below(&sim.random, below);
}

/* --- The world --- */

static void keep_original(void)
{
    char *text = sim_reference_map(restore.at_ns), error[256];
    if (map_parse(text, strlen(text), &restore.map, error) != SLUICE_OK)
        sim_fail("the original's map is invalid: %s", error);
    free(text);
    for (uint32_t group = 1; group <= sim.group_count; group++) {
        restore.revisions[group] = sim_revision_at(group, restore.at_ns);
        restore.logs[group] = sim.logs[group];
        sim.logs[group] = (struct sim_log){0};
    }
}

#define FORGET(member) memset(&sim.member, 0, sizeof(sim.member))

static void remove_cluster(void)
{
    sim_reference_free();
    sim_cluster_free();
    sim_scrub_free();
    sim_clocks_replace();
    memset(&sim.nodes[1], 0, sim.node_count * sizeof(*sim.nodes));
    FORGET(cut), FORGET(users), FORGET(wires), FORGET(directs), FORGET(map_crcs), FORGET(placement);
    for (struct sim_client *client = sim.clients; client < sim.clients + SIM_CLIENTS_MAX; client++)
        *client = (struct sim_client){.sequence = client->sequence}; /* the image has their sessions */
    sim.queue = nullptr;
    sim.queue_count = sim.queue_capacity = 0;
    sim.map = nullptr;
    sim.quiet_until = sim.asked_until = sim.discarded = sim.frozen = 0;
    sim.healing = sim.ending = false;
}

/* The target has the same shard numbers and epochs as the image, and mostly another number of nodes. */
static void start_target(void)
{
    static const uint32_t node_counts[] = {1, 2, 3, 3, 4, 5};
    const uint64_t downtimes[] = {0, 3 * NS_PER_S, 3600 * NS_PER_S, sim.now < YEAR_NS ? 70 * YEAR_NS : 0};
    sim.now = MAX(sim.now, restore.at_ns - SIM_EPOCH_NS) + downtimes[draw(4)];
    sim.node_count = node_counts[draw(sizeof(node_counts) / sizeof(*node_counts))];
    sim.is_target = sim.restoring = true;
    if (sim.node_count == 1)
        sim.faults.members = sim.faults.transfer = 0;
    sim_say("an empty cluster of %u nodes takes the place of the last one", sim.node_count);
    sim.replica_count = CLUSTER_REPLICAS;
    sim.group_count = draw(8) == 0 ? CLUSTER_ROOT_SHARDS : (uint32_t)restore.map->pools[0].shard_count;
    if (sim.node_count < restore.map->pools[0].replicas)
        restore.omitted = MAP_IMAGE_SELECTORS;
    sim_map_make_empty();
    sim_swarm_nodes();
    sim_user_open(&restore.admin);
    sim_user_turn(&restore.admin);
    restore.heal_at = sim.events_run + draw(sim.steps / 4);
    restore.give_up_at = UINT64_MAX;
}

/* The original's entries up to the cut, and the founding. */
static struct sim_log restored_log(uint32_t group)
{
    const uint64_t count = restore.revisions[group] + 1, time = restore.at_ns + 1;
    struct sim_chosen *entries = calloc(count, sizeof(*entries));
    ASSERT(entries != nullptr);
    for (uint64_t i = 0; i < count - 1; i++) {
        entries[i] = restore.logs[group].entries[i];
        if (entries[i].entry.body != nullptr)
            buf_ref(entries[i].entry.body);
    }
    entries[count - 1] = (struct sim_chosen){
        .time = time, .entry = {.index = count, .time = time, .epoch = 1, .group = group, .kind = SIM_ENTRY_FOUNDING}};
    return (struct sim_log){.entries = entries, .count = count, .capacity = count};
}

void sim_restore_follow(void)
{
    if (sim.map->image.phase != MAP_IMAGE_LOADING)
        return;
    sim.group_count = (uint32_t)restore.map->shard_count;
    for (uint32_t group = 1; group <= sim.group_count; group++)
        sim.placement[group].founders = sim.placement[group].members = sim_shard(group)->founders;
    if (sim.map->image.since == sim.discarded)
        return;
    sim.discarded = sim.map->image.since;
    sim_reference_free();
    for (uint32_t group = 1; group <= sim.group_count; group++) {
        sim_log_free(&sim.logs[group]);
        sim.logs[group] = restored_log(group);
    }
}

bool sim_restore_depends_on(const struct sim_node *node)
{
    const enum map_image_phase phase = sim.map->image.phase;
    for (uint32_t group = 1; group <= sim.group_count; group++)
        if ((phase == MAP_IMAGE_LOADING || phase == MAP_IMAGE_COPYING) &&
            sim.placement[group].members == UINT64_C(1) << node->id &&
            (phase == MAP_IMAGE_LOADING ? sim.map->history.restore.last[0] == '\0'
                                        : sim_wanted(group) != sim.placement[group].members))
            return true;
    return false;
}

uint64_t sim_restore_age(uint64_t from_ns, uint64_t to_ns)
{
    const struct map_image *image = &sim.map->image;
    /* A short downtime counts as age. */
    if (from_ns > image->at_ns || to_ns <= image->at_ns || image->resumed_ns < image->at_ns + 2 * NS_PER_S)
        return to_ns - from_ns;
    return image->at_ns - from_ns + MAX(to_ns, image->resumed_ns) - image->resumed_ns;
}

/* --- Calls --- */

static void run_one(void)
{
    if (!sim.healing && sim.events_run >= restore.heal_at) {
        sim_swarm_heal();
        restore.give_up_at = sim.now + PATIENCE_NS;
    }
    if (sim.now > restore.give_up_at)
        sim_fail("liveness: the restore does not end, long after the last fault: %s", restore.detail);
    sim_swarm_faults(1);
}

static void pause_up_to(uint64_t span_ns)
{
    for (const uint64_t until = sim.now + draw(span_ns); sim.now < until;)
        run_one();
}

static void on_done(void *, const struct sluice_answer *answer)
{
    json_t *document = answer->json == nullptr ? nullptr : json_loads(answer->json, 0, nullptr);
    restore.is_done = true;
    restore.is_restored = json_is_true(json_object_get(document, "restored"));
    restore.status = answer->status;
    (void)snprintf(restore.detail, sizeof(restore.detail), "%s",
                   answer->json != nullptr ? answer->json : answer->detail);
    json_decref(document);
}

static struct sluice_client *admin(void)
{
    restore.is_done = false;
    sim.user = &restore.admin;
    return restore.admin.client;
}

static enum sluice_status await(const char *what)
{
    sim.user = nullptr;
    sim_user_turn(&restore.admin);
    while (!restore.is_done)
        run_one();
    sim_say("restore: %s: %s %s", what, sluice_status_text(restore.status), restore.detail);
    if (restore.status != SLUICE_OK && restore.status != SLUICE_CONFLICT && !sim_is_transient(restore.status))
        sim_fail("restore: %s fails with %s: %s", what, sluice_status_text(restore.status), restore.detail);
    pause_up_to(restore.status == SLUICE_OK ? 5 * NS_PER_MS : 100 * NS_PER_MS);
    return restore.status;
}

static struct backup_block block_at(size_t offset)
{
    struct backup_block block;
    memcpy(&block, restore.chain->blocks.data + offset, sizeof(block));
    return block;
}

/* From a stream, only the first image's BEGIN block is known. */
static bool begin(void)
{
    const struct sim_chain *chain = restore.chain;
    const size_t offset = chain->images[draw(4) == 0 ? 0 : chain->count - 1].begin;
    const struct backup_block full = block_at(0);
    char first[BACKUP_ID_TEXT_BYTES];
    backup_id_text(full.id, first);
    const struct image_restore request = {.call = call,
                                          .first = first,
                                          .begin = chain->blocks.data + offset + sizeof(full),
                                          .begin_size = block_at(offset).body_size,
                                          .omitted = restore.omitted};
    sim.totals.restores_begun++;
    image_restore_begin(admin(), &request, on_done, nullptr);
    return await("begin") == SLUICE_OK;
}

/* False here and below: the restore must begin again. */
static bool send_blocks(void)
{
    const struct bytes *blocks = &restore.chain->blocks;
    for (size_t from = 0, to = 0; from < blocks->size; from = to) {
        for (uint64_t count = 1 + draw(40); count > 0 && to < blocks->size; count--)
            to += sizeof(struct backup_block) + block_at(to).body_size;
        do {
            image_restore_blocks(admin(), &call, blocks->data + from, to - from, on_done, nullptr);
            if (await("blocks") == SLUICE_CONFLICT || sim_fault(20'000))
                return false;
        } while (restore.status != SLUICE_OK || draw(8) == 0);
    }
    return true;
}

static bool end(bool paused)
{
    do {
        image_restore_end(admin(), &call, paused, on_done, nullptr);
        if (await("end") == SLUICE_CONFLICT || (paused && sim_fault(10'000)))
            return false;
    } while (!restore.is_restored || draw(8) == 0);
    return true;
}

/* --- The race --- */

static void on_raced(void *, const struct sluice_answer *answer)
{
    restore.race = answer->status == SLUICE_OK                ? RACE_WRITTEN
                   : answer->status == SLUICE_OUTCOME_UNKNOWN ? RACE_UNKNOWN
                                                              : RACE_REFUSED;
}

static void write_now(struct sim_event *event)
{
    const struct sluice_operation put = {.kind = SLUICE_PUT, .key = "outrace", .key_size = 7};
    free(event);
    sim.user = &restore.racer;
    sluice_write(restore.racer.client,
                 &(struct sluice_write){.call.timeout_ms = 300, .operations = &put, .operation_count = 1}, on_raced,
                 nullptr);
    sim.user = nullptr;
    sim_user_turn(&restore.racer);
}

/* False: the target may have data now. */
static bool race(void)
{
    sim_user_open(&restore.racer);
    sim_user_turn(&restore.racer);
    pause_up_to(200 * NS_PER_MS);
    restore.race = RACE_OPEN;
    sim_after(draw(8 * (sim.faults.link_ns_max + sim.faults.disk_ns_max)), write_now, nullptr);
    (void)begin();
    while (restore.race == RACE_OPEN)
        run_one();
    sim_user_close(&restore.racer);
    while (restore.race == RACE_WRITTEN && sim_is_transient(restore.status))
        (void)begin();
    if (restore.race == RACE_WRITTEN && (restore.status == SLUICE_OK || sim.discarded != 0))
        sim_fail("restore: it has discarded an acknowledged write");
    return restore.race == RACE_REFUSED;
}

/* --- The restored cluster --- */

static void check_map(void)
{
    static const char *const members[] = {"pools", "quotas"};
    for (size_t i = 0; restore.omitted != 0 && i < restore.map->pool_count; i++)
        restore.map->pools[i].selector[0] = '\0';
    char *texts[2] = {map_format(restore.map), map_format(sim.map)};
    json_t *maps[2] = {json_loads(texts[0], 0, nullptr), json_loads(texts[1], 0, nullptr)};
    for (size_t i = 0; i < sizeof(members) / sizeof(*members); i++) {
        const json_t *expected = json_object_get(maps[0], members[i]), *found = json_object_get(maps[1], members[i]);
        if (expected != found && !json_equal(expected, found))
            sim_fail("restore: the %s of the map %s have become those of %s", members[i], texts[0], texts[1]);
    }
    if (sim.map->image.at_ns != restore.at_ns || sim.map->hold_count != restore.map->hold_count ||
        sim.map->history.id == restore.map->history.id)
        sim_fail("restore: the map has another time than the image, other holds, or the same history: %s", texts[1]);
    for (const struct map_shard *shard = sim.map->shards; shard < sim.map->shards + sim.map->shard_count; shard++)
        if (shard->replica_count != MIN(sim.map->pools[shard->pool].replicas, sim.node_count))
            sim_fail("restore: group %u has %zu replicas, which its pool does not ask for", shard->id,
                     shard->replica_count);
    for (int side = 0; side < 2; side++) {
        json_decref(maps[side]);
        free(texts[side]);
    }
}

/* Its peers answer the laggard's greetings with their newer maps. It may hold the restore up, so `event->c` ends that.
 */
static void lag(struct sim_event *event)
{
    struct sim_node *node = &sim.nodes[sim.laggard];
    if (node->up && sim.now >= node->paused_until && node->map_seen < sim.map->epoch)
        exchange__greet_all(node->participant);
    if (sim.laggard != 0 && sim.now < event->c)
        sim_after(10 * NS_PER_MS, lag, nullptr)->c = event->c;
    else
        sim.laggard = 0;
    free(event);
}

/* Where disks are rolled back, a node's start takes a copy of its disk, which here has the shards that will go. */
static void copy_a_disk(void)
{
    struct sim_node *node = &sim.nodes[1 + draw(sim.node_count)];
    if (sim.faults.lie == 0 || sim.node_count < 3)
        return;
    pause_up_to(500 * NS_PER_MS);
    if (node->up)
        (void)sim_crash(node);
}

/* The laggard has the restored shards, but only maps from before the restore on its disk. Another node may come back
 * with a copy of its disk from before the restore. */
static void restart_a_node(void)
{
    uint32_t id = sim.laggard;
    for (uint32_t other = 1; other <= sim.node_count && id == 0; other++)
        id = sim.nodes[other].copy.taken ? other : 0;
    struct sim_node *node = &sim.nodes[id != 0 ? id : 1 + draw(sim.node_count)];
    sim.healing = false;
    if (node->up && (id != 0 || draw(2) == 0))
        (void)sim_crash(node);
    sim.laggard = 0;
}

static void await_level(void)
{
    while (sim.map->level < MAP_IMAGE_LEVEL)
        run_one();
}

void sim_restore(const struct sim_chain *chain)
{
    restore = (typeof(restore)){.chain = chain, .at_ns = chain->images[chain->count - 1].at_ns};
    keep_original();
    for (bool is_empty = false, races = draw(4) == 0; !is_empty; races = false) {
        sim_user_close(&restore.admin);
        remove_cluster();
        start_target();
        await_level();
        is_empty = !races || race();
    }
    copy_a_disk();
    const bool pauses = draw(3) == 0;
    if (sim.node_count >= 3 && draw(3) == 0) {
        sim.laggard = 1 + (uint32_t)draw(sim.node_count);
        sim_say("node %u stops getting the log of the map", sim.laggard);
        sim_after(1, lag, nullptr)->c = sim.now + 3 * NS_PER_S;
    }
    while (!begin() || !send_blocks() || !end(pauses))
        continue;
    if (pauses) {
        pause_up_to(2 * NS_PER_S);
        if (!end(false))
            sim_fail("restore: a paused store cannot be resumed: %s", restore.detail);
    }
    check_map();
    restart_a_node();
    sim.restoring = false;
    sim.totals.images_restored++;
    sim_user_close(&restore.admin);
    map_destroy(restore.map);
    for (uint32_t group = 1; group <= SIM_GROUPS_MAX; group++)
        sim_log_free(&restore.logs[group]);
}
