/* A user puts frames, and hands them on by reference as lambdas do. All frames have the same size and the same CRC32C,
 * so no checksum can tell a wrong source from the right one. A version's content type says which frame it must hold. */
#include "tests/sim/workloads/frames.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/objects/objects__.h"
#include "core/base/crc.h"
#include "core/shard/common/common__.h"

#define PREFIX      "outframe"
#define FRAME_BYTES 77U
#define TYPE_BYTES  8U
#define SOURCES     8U
#define TICKS_MAX   400U
#define TICK_NS     (15 * NS_PER_MS)

struct source {
    struct wire_reference reference;
    uint32_t frame;
};

static struct {
    struct random random;
    bool active;
    uint32_t ticks, frames;
    struct source sources[SOURCES], latest;
} state;

static uint32_t tickets[SIM_NODES_MAX + 1];

static uint64_t draw(uint64_t below)
{
    return random_below(&state.random, below);
}

/* Bytes that end with their own CRC always have the same CRC. */
static void paint(uint32_t frame, uint8_t out[FRAME_BYTES])
{
    memset(out, (int)frame, FRAME_BYTES);
    memcpy(out, &frame, sizeof(frame));
    const uint32_t crc = crc32c(out, FRAME_BYTES - sizeof(crc));
    memcpy(out + FRAME_BYTES - sizeof(crc), &crc, sizeof(crc));
}

static void ignore(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    (void)answer;
}

static void put(uint32_t frame, const struct wire_reference *reference)
{
    struct sim_user *user = &sim.users[0];
    char key[16], type[TYPE_BYTES + 1];
    uint8_t value[FRAME_BYTES];
    if (user->client == NULL || sim.ending)
        return;
    paint(frame, value);
    const struct sluice_operation operation = {.kind = SLUICE_PUT,
                                               .key = key,
                                               .key_size =
                                                   (size_t)snprintf(key, sizeof(key), PREFIX "%u", (unsigned)draw(6)),
                                               .content_type = type,
                                               .content_type_size = (size_t)snprintf(type, sizeof(type), "%08x", frame),
                                               .data = value,
                                               .data_size = sizeof(value)};
    const struct sluice_write write = {.call = {.timeout_ms = 500}, .operations = &operation, .operation_count = 1};
    sim.user = user;
    write__as(user->client, &write, &(struct write__identity){.reference = reference}, ignore, NULL);
    sim.user = NULL;
    sim_user_turn(user);
}

static void hand_on_latest(struct sim_event *event)
{
    free(event);
    put(state.latest.frame, &state.latest.reference);
}

static void tick(struct sim_event *event)
{
    struct source source = state.sources[draw(SOURCES)];
    const uint64_t choice = source.frame == 0 ? 0 : draw(6);
    free(event);
    if (sim.ending || state.ticks++ == TICKS_MAX)
        return;
    if (choice < 4) {
        put(++state.frames, NULL);
    } else if (choice == 4) {
        put(source.frame, &source.reference);
    } else { /* as if another leader had proposed another frame there, which no node holds any more */
        source.reference.ballot = UINT64_MAX - 1;
        put(++state.frames, &source.reference);
    }
    sim_after(1 + draw(2 * TICK_NS), tick, NULL);
}

void sim_frames_start(void)
{
    memset(&state, 0, sizeof(state));
    random_seed(&state.random, sim.seed ^ UINT64_C(0x6672616d6573));
    /* Tiny volatile budgets have no room for more objects. */
    state.active = sim.seed % 7 < 2 && sim.user_count > 0 && !(sim.memory_only && sim.retains);
    if (state.active)
        sim_after(TICK_NS, tick, NULL);
}

void sim_frames_check(const struct sim_node *node, const struct entry *entry)
{
    const struct wire_command *command = state.active && entry->group != MAP_GROUP ? watch__command(entry) : NULL;
    char type[TYPE_BYTES + 1] = "";
    uint8_t expected[FRAME_BYTES];
    if (entry->body != NULL && crc32c(entry->body->data, entry->body->size) != entry->body_crc)
        sim_fail("node %u has applied an entry that fails its checksum", node->id);
    if (command == NULL || command->kind != WIRE_COMMAND_WRITE)
        return;
    const struct wire_operation_view view = wire_operation_first(command);
    if (view.operation->value_size != FRAME_BYTES || memcmp(view.key, PREFIX, strlen(PREFIX)) != 0)
        return;
    memcpy(type, view.content_type, TYPE_BYTES);
    const uint32_t frame = (uint32_t)strtoul(type, NULL, 16);
    paint(frame, expected);
    if (memcmp(view.value, expected, FRAME_BYTES) != 0)
        sim_fail("node %u holds another frame than number %u at revision %llu of group %u", node->id, frame,
                 (unsigned long long)entry->index, entry->group);
    if (entry->index <= sim.logs[entry->group].count)
        return;
    state.latest = (struct source){.reference = {.magic = REFERENCE_MAGIC,
                                                 .group = entry->group,
                                                 .epoch = entry->epoch,
                                                 .index = entry->index,
                                                 .ballot = entry->ballot,
                                                 .time = entry->time,
                                                 .size = FRAME_BYTES},
                                   .frame = frame};
    state.sources[draw(SOURCES)] = state.latest;
    if (state.ticks < TICKS_MAX && draw(2) == 0) /* while the slower replicas still wait for it */
        sim_after(1, hand_on_latest, NULL);
}

/* ---- Writing ahead ---- */

static void written(struct sim_event *event)
{
    struct sim_node *node = event->arg;
    if (node->up && node->incarnation == event->c) {
        if (sim_node_hold(node, event))
            return;
        sim_node_round(node);
    }
    free(event);
}

void *sim_write_ahead(void *arg, struct buf *body)
{
    struct sim_node *node = arg;
    (void)body;
    if (random_below(&sim.random, 4) == 0)
        return NULL;
    const bool stalls = !sim.healing && random_below(&sim.random, 500) == 0;
    const uint64_t delay = 1 + random_below(&sim.random, stalls ? 2 * NS_PER_S : NS_PER_MS);
    uint64_t *ticket = malloc(sizeof(*ticket));
    ASSERT(ticket != NULL);
    *ticket = sim.now + delay;
    tickets[node->id]++;
    sim_after(delay, written, node)->c = node->incarnation;
    return ticket;
}

bool sim_written_ahead(void *arg, void *ticket)
{
    (void)arg;
    return sim.now >= *(const uint64_t *)ticket;
}

void sim_release_ahead(void *arg, void *ticket)
{
    tickets[((const struct sim_node *)arg)->id]--;
    free(ticket);
}

void sim_frames_destroy_host(struct sim_node *node)
{
    sim.totals.staged += node->host->figures.staged;
    sim.totals.references += node->host->figures.references_sent;
    sim.totals.references_missed += node->host->figures.references_missed;
    host_destroy(node->host);
    if (tickets[node->id] != 0)
        sim_fail("node %u has not released a body that it wrote ahead", node->id);
}
