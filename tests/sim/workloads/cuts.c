/* Cuts over all shards, and the reference that they are held to: what the chosen entries made of each key, in a plain
 * list. The bytes are those that the log chose, and the numbers those of the order, so an index that finds the wrong
 * version, or a store that gives other bytes, is seen. */
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/shard/common/common__.h"
#include "tests/sim/sim.h"
#include "tests/sim/workloads/bulk.h"
#include "tests/sim/workloads/cuts.h"
#include "tests/sim/workloads/expiry.h"
#include "tests/sim/workloads/mirror.h"

static uint64_t changed_at;

/* Checksum of the value that the operation made: of a patch, what its leader wrote beside it. */
static uint32_t checksum_of(const struct wire_operation_view *view)
{
    struct wire_delta delta;
    if (view->operation->kind != WIRE_PATCH)
        return crc32c(view->value, view->operation->value_size);
    memcpy(&delta, view->value, sizeof(delta));
    return delta.state == WIRE_DELTA_WHOLE
               ? crc32c((const uint8_t *)view->value + sizeof(delta), view->operation->value_size - sizeof(delta))
               : delta.crc;
}

void sim_model_take(struct versions *versions, const struct entry *entry)
{
    const struct wire_command *command = NULL;
    const char *why = NULL;
    struct wire_operation_view view;
    size_t offset = 0;
    sim_expiry_take(versions, entry);
    sim_mirror_take(versions, entry);
    sim_bulk_take(versions, entry);
    if (entry->kind != ENTRY_COMMAND ||
        wire_command_read(entry->body->data, entry->body->size, &command, &why) != SLUICE_OK ||
        command->kind != WIRE_COMMAND_WRITE)
        return;
    while (wire_operation_next(command, &offset, &view)) {
        const struct slice name = {view.key, view.operation->key_size};
        uint32_t key = sim_key_number(name.data, name.size);
        struct version version;
        if (key >= SIM_KEYS || versions_here(versions, name, 0, entry->time, &version) != SLUICE_OK)
            continue;
        uint64_t number = version.version, revision = version.revision;
        version_release(&version);
        if (revision != entry->index)
            continue; /* a condition failed, or it was applied before */
        struct sim_model *model = &sim.models[key];
        if (number != model->count + 1)
            sim_fail("version %llu of key %u came after version %zu", (unsigned long long)number, key, model->count);
        if (model->count == model->capacity) {
            model->capacity = model->capacity == 0 ? 64 : model->capacity * 2;
            model->states = realloc(model->states, model->capacity * sizeof(*model->states));
        }
        bool deleted = view.operation->kind == WIRE_DELETE;
        model->states[model->count++] = (struct sim_state){.time = entry->time,
                                                           .version = deleted ? SIM_CUT_DELETED : number,
                                                           .crc = deleted ? 0 : checksum_of(&view)};
        changed_at = sim.now;
    }
}

uint64_t sim_model_changed_at(void)
{
    return changed_at;
}

static struct sim_state model_at(uint32_t key, uint64_t at)
{
    const struct sim_model *model = &sim.models[key];
    size_t count = model->count;
    while (count > 0 && model->states[count - 1].time > at)
        count--;
    return count == 0 ? (struct sim_state){.version = 0} : model->states[count - 1];
}

void sim_model_free(void)
{
    for (uint32_t key = 0; key < SIM_KEYS; key++)
        free(sim.models[key].states);
    memset(sim.models, 0, sizeof(sim.models));
    changed_at = 0;
}

/* What was taken by its prefix does not tell what was deleted from what never was. */
static bool same(const struct sim_cut *cut, uint32_t key, const struct sim_state *state)
{
    const struct sim_state *shown = &cut->keys[key];
    if (cut->by_prefix && state->version == SIM_CUT_DELETED)
        return shown->version == 0;
    return shown->version == state->version && shown->crc == state->crc;
}

static bool replica_shows(struct versions *versions, uint32_t key, const struct sim_cut *cut)
{
    struct version version;
    struct sim_state state = {.version = 0};
    char name[16];
    size_t size = sim_key_name(key, name);
    enum sluice_status status = versions_by_time(versions, (struct slice){name, size}, cut->at, true, &version);
    if (status == SLUICE_GONE && sim.retains && cut->at != sim.hold_time)
        return true; /* retention may drop it, and never shows another one */
    if (status == SLUICE_OK) {
        bool deleted = (version.flags & VERSION_TOMBSTONE) != 0;
        state.version = deleted ? SIM_CUT_DELETED : version.version;
        state.crc = deleted ? 0 : crc32c(version.value, version.value_size);
        version_release(&version);
    }
    return same(cut, key, &state);
}

void sim_cut_take(const struct sluice_answer *answer, bool by_prefix)
{
    if (sim.cut_count == SIM_CUTS_MAX)
        return;
    struct sim_cut *cut = &sim.cuts[sim.cut_count++];
    *cut = (struct sim_cut){.at = answer->at_ns, .by_prefix = by_prefix};
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        uint32_t key = sim_key_number(object->key, object->key_size);
        if (key >= SIM_KEYS)
            sim_fail("a snapshot shows a key that was not asked for");
        cut->keys[key] = (struct sim_state){
            .version = object->deleted ? SIM_CUT_DELETED : object->version,
            .crc = object->deleted || object->version == 0 ? 0 : crc32c(object->data, object->data_size)};
    }
    sim.totals.cuts++;
}

#define CUTS_LOOKED_AT 32

void sim_check_cuts(struct sim_node *node)
{
    const bool looking = sim.looking;
    sim.looking = true;
    for (uint32_t key = 0; key < SIM_KEYS && sim.cut_count > 0 && !sim.restoring; key++) {
        struct replica *replica = sim_replica(node, sim_group_of_key(key));
        if (replica == NULL)
            continue;
        uint64_t closed = replica__closed_time(replica);
        for (uint32_t i = 0; i < CUTS_LOOKED_AT; i++) {
            const struct sim_cut *cut = &sim.cuts[(i * 61 + sim.events_run) % sim.cut_count];
            if (cut->at > closed)
                continue;
            sim.totals.cuts_again++;
            if (!replica_shows(replica->versions, key, cut))
                sim_fail("a cut showed version %llu of key %u, and node %u, for which that time is closed, shows "
                         "another, or other bytes",
                         (unsigned long long)cut->keys[key].version, key, node->id);
        }
    }
    sim.looking = looking;
}

void sim_check_cuts_end(void)
{
    for (size_t i = 0; i < sim.cut_count; i++)
        for (uint32_t key = 0; key < SIM_KEYS; key++) {
            const struct sim_cut *cut = &sim.cuts[i];
            const struct sim_state state = model_at(key, cut->at);
            uint32_t group = sim_group_of_key(key);
            if (!same(cut, key, &state))
                sim_fail("a cut showed version %llu of key %u, and by the log it was version %llu then, or had other "
                         "bytes",
                         (unsigned long long)cut->keys[key].version, key, (unsigned long long)state.version);
            for (uint32_t id = 1; id <= sim.node_count; id++) {
                struct versions *versions =
                    (sim_wanted(group) >> id & 1) ? host_group_versions(sim.nodes[id].host, group) : NULL;
                if (versions != NULL && !replica_shows(versions, key, cut))
                    sim_fail("a cut showed version %llu of key %u, and node %u shows another now, or other bytes",
                             (unsigned long long)cut->keys[key].version, key, id);
            }
        }
}
