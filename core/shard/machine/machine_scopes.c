/* Adding, storing and loading scopes. machine_retention.c applies their rules. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/shard/machine/machine__.h"

#define SCOPE_FACT 'Z' /* followed by the scope's number */

struct scope_state scopes__state(struct machine *self, uint32_t scope)
{
    if (scope == 0)
        return (struct scope_state){&self->retention.state, &self->retention.closing_time,
                                    &self->retention.closing_version, &self->tombstone, &self->tombstone_time};
    ASSERT(scope < self->scopes.count);
    struct machine_scope *item = &self->scopes.items[scope];
    return (struct scope_state){&item->fact.state, &item->fact.closing_time, &item->fact.closing_version,
                                &item->fact.tombstone, &item->tombstone_time};
}

struct machine_pending machine_scope_pending(struct machine *self, uint32_t scope)
{
    const struct scope_state state = scopes__state(self, scope);
    return (struct machine_pending){
        .superseded_time = self->scopes.count == 0 ? 0 : self->scopes.items[scope].superseded_time,
        .tombstones = *state.tombstone > state.rules->purged_version || *state.closing_time != 0,
        .new_tombstones = *state.tombstone_time > MAX(state.rules->purged_time, *state.closing_time)};
}

uint64_t machine_restored_cut(const struct machine *self, uint64_t scopes)
{
    uint64_t cut = self->scopes.count == 0 ? self->restored.cut : 0;
    for (uint32_t scope = 0; scope < self->scopes.count; scope++)
        if ((scopes & scope_bit(scope)) != 0)
            cut = MAX(cut, self->scopes.items[scope].fact.restored_cut);
    return cut;
}

bool machine_restored_all_keys(const struct machine *self, uint64_t cut)
{
    return cut <= self->keyed_cut;
}

/* ---- Adding ---- */

static enum sluice_status grow(struct machine_scopes *self, uint32_t count, uint64_t time)
{
    struct machine_scope *items = reallocarray(self->items, MAX(count, self->count), sizeof(*items));
    if (items == NULL)
        return SLUICE_MEMORY;
    self->items = items;
    while (self->count < count)
        items[self->count++] = (struct machine_scope){.superseded_time = time};
    return SLUICE_OK;
}

static bool is_prefix(struct slice prefix)
{
    return prefix.size <= SCOPE_PREFIX_BYTES_MAX && text_key_error(prefix.data, prefix.size) == NULL;
}

enum sluice_status scopes__ensure(struct machine *self, struct slice prefix, uint64_t time, uint32_t *scope,
                                  struct machine_outcome *outcome)
{
    *scope = versions_scope_named(self->versions, prefix);
    if (*scope != 0)
        return SLUICE_OK;
    *scope = versions_scope_count(self->versions);
    if (!is_prefix(prefix) || *scope == SCOPES_MAX) {
        outcome->status = SLUICE_INVALID;
        outcome->detail = "a shard has retention rules for at most 63 prefixes, each a key of at most 1,022 bytes";
        return SLUICE_OK;
    }
    const uint32_t enclosing = versions_scope_of(self->versions, prefix);
    const uint64_t cut = machine_restored_cut(self, scope_bit(enclosing));
    machine_usage_forget(self);
    if (grow(&self->scopes, *scope + 1, time) != SLUICE_OK)
        return SLUICE_MEMORY;
    const struct scope_state from = scopes__state(self, enclosing);
    struct machine_scope *added = &self->scopes.items[*scope];
    added->fact = (struct scope_fact){.state = *from.rules,
                                      .closing_time = *from.closing_time,
                                      .closing_version = *from.closing_version,
                                      .tombstone = *from.tombstone};
    memcpy(added->fact.prefix, prefix.data, prefix.size);
    added->prefix_size = prefix.size;
    added->tombstone_time = *from.tombstone_time;
    self->scopes.unsaved |= scope_bit(*scope);
    scopes__note_cut(self, scope_bit(enclosing) | scope_bit(*scope), cut);
    return versions_scope_add(self->versions, prefix);
}

/* ---- Entries ---- */

void scopes__note(struct machine *self, const struct version *latest, const struct version *made)
{
    const uint32_t scope = machine__scope_of(self, made);
    self->scopes.written |= scope_bit(scope);
    usage__note(&self->scopes.items[scope], latest, made);
}

void scopes__note_cut(struct machine *self, uint64_t scopes, uint64_t cut)
{
    for (uint32_t scope = 0; scope < self->scopes.count; scope++)
        if ((scopes & scope_bit(scope)) != 0 && cut > self->scopes.items[scope].fact.restored_cut) {
            self->scopes.items[scope].fact.restored_cut = cut;
            self->scopes.unsaved |= scope_bit(scope);
        }
}

void scopes__save(struct machine *self, uint64_t time, bool wrote, struct facts *facts)
{
    struct machine_scopes *scopes = &self->scopes;
    for (; scopes->written != 0; scopes->written &= scopes->written - 1) {
        struct machine_scope *item = &scopes->items[scope_first(scopes->written)];
        if (wrote)
            usage__commit(item, time);
        item->superseded = 0;
        item->live_change = 0;
        item->made_time = 0;
    }
    for (; scopes->unsaved != 0; scopes->unsaved &= scopes->unsaved - 1) {
        const uint8_t name[] = {SCOPE_FACT, (uint8_t)scope_first(scopes->unsaved)};
        const struct machine_scope *item = &scopes->items[name[1]];
        facts__add(facts, name, sizeof(name), &item->fact, offsetof(struct scope_fact, prefix) + item->prefix_size);
    }
}

void scopes__publish(struct machine *self)
{
    for (uint64_t *rest = &self->scopes.unpublished; *rest != 0; *rest &= *rest - 1)
        versions_scope_retain(self->versions, scope_first(*rest), scopes__state(self, scope_first(*rest)).rules);
}

/* ---- Loading ---- */

bool scopes__load(struct machine *self, struct slice name, struct slice value, enum sluice_status *status)
{
    const uint8_t *bytes = name.data;
    uint64_t time = 0;
    if (name.size != 2 || bytes[0] != SCOPE_FACT)
        return false;
    (void)versions_applied(self->versions, &time);
    const bool fits = value.size >= offsetof(struct scope_fact, prefix) && value.size <= sizeof(struct scope_fact);
    *status = fits && bytes[1] < SCOPES_MAX ? grow(&self->scopes, bytes[1] + 1U, time) : SLUICE_CORRUPT;
    if (*status != SLUICE_OK)
        return true;
    struct machine_scope *item = &self->scopes.items[bytes[1]];
    memcpy(&item->fact, value.data, value.size);
    item->prefix_size = value.size - offsetof(struct scope_fact, prefix);
    item->tombstone_time = item->fact.tombstone == 0 ? 0 : time;
    return true;
}

enum sluice_status scopes__loaded(struct machine *self)
{
    versions_scopes_clear(self->versions);
    for (uint32_t scope = 1; scope < self->scopes.count; scope++) {
        const struct scope_fact *fact = &self->scopes.items[scope].fact;
        const struct slice prefix = {fact->prefix, self->scopes.items[scope].prefix_size};
        if (!is_prefix(prefix) || versions_scope_named(self->versions, prefix) != 0 ||
            fact->state.rule_count > VERSIONS_RULES_MAX || fact->state.hold_count > VERSIONS_HOLDS_MAX)
            return SLUICE_CORRUPT;
        if (versions_scope_add(self->versions, prefix) != SLUICE_OK)
            return SLUICE_MEMORY;
        versions_scope_retain(self->versions, scope, &fact->state);
    }
    return SLUICE_OK;
}

void scopes__deinit(struct machine *self)
{
    machine_usage_forget(self);
    free(self->scopes.items);
}
