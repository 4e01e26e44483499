/* What the log says of retention: rules that only ever drop more, holds, and the numbers of tombstones that have gone.
 * The versions carry it out; what is decided here is the same on every replica. */
#include <string.h>
#include <sys/param.h>

#include "core/shard/machine/machine__.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/large.h"
#include "protocol/retained.h"

#define RETENTION_FACT      "R"
#define TOMBSTONE_FACT      "r"
#define SAMPLES_FACT        "S"
#define UNSAMPLED_BYTES_MAX (UINT64_C(64) << 20) /* of superseded versions that a restart may forget */
#define STEP_NS             UINT64_C(1000000000)

struct versions_retention machine_retention(const struct machine *self, uint64_t *map_epoch)
{
    *map_epoch = self->retention.map_epoch;
    return self->retention.state;
}

uint64_t machine_retention_epoch(const struct machine *self)
{
    return self->retention.map_epoch;
}

uint64_t machine_superseded(const struct machine *self)
{
    return self->superseded;
}

uint64_t machine__first_number(const struct machine *self, struct slice key)
{
    return machine__rules(self, key)->purged_version + 1;
}

void machine__superseded(struct machine *self, const struct version *latest, const struct version *made)
{
    if (self->scopes.count > 0)
        scopes__note(self, latest, made);
    if (latest->version != 0)
        self->superseded += large_value_size(latest->content_type, latest->content_type_size, latest->value_size) +
                            MACHINE_VERSION_COST;
    /* Both have the same key, but only the new version's is in the processor's cache. */
    if (latest->object_time > self->newest_superseded && !wire_key_internal(made->key, made->key_size))
        self->newest_superseded = latest->object_time;
}

uint64_t machine_newest_superseded(const struct machine *self)
{
    return self->newest_superseded;
}

uint32_t machine_samples(const struct machine *self, const struct machine_sample **out)
{
    *out = self->samples.samples;
    return (uint32_t)self->samples.count;
}

/* Of what has gone one sample is enough. Where that makes no room, half of them go, and the next ones are twice as far
 * apart. */
static void thin_out(struct samples_fact *samples, uint64_t gone_until)
{
    uint64_t gone = 0;
    while (gone + 1 < samples->count && samples->samples[gone + 1].time <= gone_until)
        gone++;
    if (gone > 0) {
        samples->count -= gone;
        memmove(samples->samples, samples->samples + gone, samples->count * sizeof(samples->samples[0]));
        return;
    }
    for (uint32_t i = 0; i < MACHINE_SAMPLES_MAX / 2; i++)
        samples->samples[i] = samples->samples[2 * i + 1];
    samples->count = MACHINE_SAMPLES_MAX / 2;
    samples->step *= 2;
}

void machine__grown(struct machine *self, uint64_t time, struct facts *facts)
{
    struct samples_fact *samples = &self->samples;
    const struct versions_retention *state = &self->retention.state;
    if (samples->step == 0)
        samples->step = STEP_NS;
    const struct machine_sample *last = samples->count > 0 ? &samples->samples[samples->count - 1] : NULL;
    uint64_t step = samples->step;
    bool early = last != NULL && time - last->time < step;
    if (early && self->superseded - last->bytes <= UNSAMPLED_BYTES_MAX)
        return;
    if (samples->count == MACHINE_SAMPLES_MAX)
        thin_out(samples, state->rule_count > 0 && state->rules[0].keep == 1 ? state->rules[0].time : 0);
    if (early) /* samples that are taken for their bytes must not widen the step without bound */
        samples->step = step;
    samples->samples[samples->count++] = (struct machine_sample){.time = time, .bytes = self->superseded};
    facts__add(facts, SAMPLES_FACT, 1, samples, sizeof(*samples));
}

static void keep_decision(struct machine *self, struct facts *facts)
{
    if (!self->retention_changed)
        facts__add(facts, RETENTION_FACT, 1, &self->retention, sizeof(self->retention));
    self->retention_changed = true;
}

static void keep_rules(struct machine *self, uint32_t scope, struct facts *facts)
{
    if (scope == 0) {
        keep_decision(self, facts);
        return;
    }
    self->scopes.unsaved |= scope_bit(scope);
    self->scopes.unpublished |= scope_bit(scope);
}

static void note_tombstone(struct machine *self, const struct version *made, struct facts *facts)
{
    const uint32_t scope = machine__scope_of(self, made);
    const struct scope_state state = scopes__state(self, scope);
    if (scope != 0 && made->version > *state.tombstone)
        self->scopes.unsaved |= scope_bit(scope);
    *state.tombstone = MAX(*state.tombstone, made->version);
    *state.tombstone_time = MAX(*state.tombstone_time, made->time);
    /* One that comes back from a backup may have gone at once. */
    if (made->time <= state.rules->purged_time && made->version > state.rules->purged_version) {
        state.rules->purged_version = made->version;
        keep_rules(self, scope, facts);
    }
}

void machine__note_made(struct machine *self, const struct version *made, uint32_t count, struct facts *facts)
{
    uint64_t highest = self->tombstone;
    struct versions_retention *state = &self->retention.state;
    machine__ahead_note(self, made, count, facts);
    for (uint32_t i = 0; i < count; i++) {
        if (!self->tracks_ahead && made[i].object_time > made[i].time &&
            made[i].object_time - made[i].time > state->ahead) {
            /* Rounded up, or a clock that goes too fast would change the fact with each put. */
            uint64_t ahead = made[i].object_time - made[i].time;
            state->ahead = ahead >> 63 != 0 ? UINT64_MAX : (UINT64_C(2) << (63 - __builtin_clzll(ahead))) - 1;
            keep_decision(self, facts);
        }
        if ((made[i].flags & VERSION_TOMBSTONE) != 0)
            note_tombstone(self, &made[i], facts);
    }
    if (highest != self->tombstone)
        facts__add(facts, TOMBSTONE_FACT, 1, &self->tombstone, sizeof(self->tombstone));
}

static void hold_remove(struct retention_fact *fact, uint32_t at)
{
    struct versions_retention *state = &fact->state;
    uint32_t after = --state->hold_count - at;
    memmove(&state->holds[at], &state->holds[at + 1], after * sizeof(state->holds[0]));
    memmove(&fact->since[at], &fact->since[at + 1], after * sizeof(fact->since[0]));
}

/* The rules of a pool that waits for a restore have had no later version to act on. */
static bool awaits_restore(const struct machine *self, uint64_t time, uint64_t since)
{
    return (since & SINCE_RESTORED) != 0 && self->restorable_until != 0 && time >= self->restored.time &&
           time >= versions_cutoffs(self->versions, UINT64_MAX).purged_time;
}

/* GONE: something of that time has gone; CONFLICT: there are as many as there may be. */
static enum sluice_status hold_add(struct machine *self, uint64_t time, uint64_t since)
{
    struct retention_fact *fact = &self->retention;
    struct versions_retention *state = &fact->state;
    uint32_t at = 0;
    while (at < state->hold_count && state->holds[at] < time)
        at++;
    if ((since & SINCE_RESTORED) != 0 && time < self->restored.cut && !machine_restored_hold(self, time, time + 1))
        return SLUICE_GONE;
    if (at < state->hold_count && state->holds[at] == time) {
        fact->since[at] =
            MAX(since & SINCE_MAP, fact->since[at] & SINCE_MAP) | ((since | fact->since[at]) & ~SINCE_MAP);
        return SLUICE_OK;
    }
    if ((time < versions_cutoffs(self->versions, UINT64_MAX).time && !awaits_restore(self, time, since)) ||
        machine__purged_at(self, time, (since & SINCE_PIN) != 0))
        return SLUICE_GONE;
    if (state->hold_count == VERSIONS_HOLDS_MAX)
        return SLUICE_CONFLICT;
    memmove(&state->holds[at + 1], &state->holds[at], (state->hold_count - at) * sizeof(state->holds[0]));
    memmove(&fact->since[at + 1], &fact->since[at], (state->hold_count - at) * sizeof(fact->since[0]));
    state->holds[at] = time;
    fact->since[at] = since;
    state->hold_count++;
    return SLUICE_OK;
}

/* The hold goes once neither a map nor a pin needs it. */
static void hold_release(struct retention_fact *fact, uint32_t at, uint64_t part)
{
    fact->since[at] &= ~part;
    if (fact->since[at] == 0)
        hold_remove(fact, at);
}

bool machine_restored_hold(const struct machine *self, uint64_t from, uint64_t until)
{
    const struct retention_fact *fact = &self->retention;
    for (uint32_t i = 0; i < fact->state.hold_count; i++)
        if ((fact->since[i] & SINCE_RESTORED) != 0 && fact->state.holds[i] >= from && fact->state.holds[i] < until)
            return true;
    return false;
}

uint32_t machine_pins(const struct machine *self, struct machine_pin out[VERSIONS_HOLDS_MAX])
{
    const struct retention_fact *fact = &self->retention;
    uint32_t count = 0;
    for (uint32_t i = 0; i < fact->state.hold_count; i++)
        if ((fact->since[i] & SINCE_PIN) != 0)
            out[count++] = (struct machine_pin){fact->state.holds[i], (fact->since[i] & SINCE_PIN_HISTORY) != 0};
    return count;
}

static enum sluice_status apply_pin(struct machine *self, const struct wire_retain *retain, uint64_t time,
                                    struct facts *facts)
{
    struct retention_fact *fact = &self->retention;
    uint32_t at = 0;
    while (at < fact->state.hold_count && (fact->state.holds[at] != time || (fact->since[at] & SINCE_PIN) == 0))
        at++;
    if (retain->kind == WIRE_RETAIN_PIN && (retain->flags & WIRE_PIN_RENEW) == 0) {
        keep_decision(self, facts);
        return hold_add(self, time, SINCE_PIN | ((retain->flags & WIRE_PIN_HISTORY) != 0 ? SINCE_PIN_HISTORY : 0));
    }
    if (at == fact->state.hold_count)
        return SLUICE_GONE;
    if (retain->kind == WIRE_RETAIN_UNPIN) {
        keep_decision(self, facts);
        hold_release(fact, at, SINCE_PIN | SINCE_PIN_HISTORY);
    }
    return SLUICE_OK;
}

static bool names(const uint64_t *holds, uint32_t count, uint64_t time)
{
    for (uint32_t i = 0; i < count; i++)
        if (holds[i] == time)
            return true;
    return false;
}

/* The leader's map may be older than what another one knew, or than a hold that came by itself: such a hold stays. */
static void take_holds(struct machine *self, const struct wire_retain *retain, const uint64_t *holds)
{
    struct retention_fact *fact = &self->retention;
    if (retain->map_epoch < fact->map_epoch)
        return;
    fact->map_epoch = retain->map_epoch;
    for (uint32_t i = fact->state.hold_count; i-- > 0;)
        if (!names(holds, retain->hold_count, fact->state.holds[i]) &&
            (fact->since[i] & SINCE_MAP) <= retain->map_epoch)
            hold_release(fact, i, SINCE_MAP | SINCE_RESTORED);
    for (uint32_t i = 0; i < retain->hold_count; i++)
        if (hold_add(self, holds[i], retain->map_epoch) != SLUICE_OK)
            continue; /* whoever made it was told so */
}

/* Tombstones go by generations: of all that there were when one was closed, the highest number is known; once the rules
 * have passed that time, whatever of them is still an object's latest version can go. */
static void close_tombstones(struct machine *self, struct scope_state scope, uint64_t now, bool asked)
{
    const struct retention_fact *fact = &self->retention;
    struct versions_retention *state = scope.rules;
    uint64_t passed = state->rule_count > 0 && state->rules[0].keep == 1 ? state->rules[0].time : 0;
    /* A backup that has read a key's versions must still find its delete. */
    for (uint32_t i = 0; i < fact->state.hold_count; i++)
        if ((fact->since[i] & SINCE_PIN_HISTORY) != 0)
            passed = 0;
    if (*scope.closing_time != 0 && *scope.closing_time <= passed) {
        state->purged_time = *scope.closing_time;
        state->purged_version = *scope.closing_version;
        *scope.closing_time = 0;
    }
    if (*scope.closing_time == 0 && (asked || *scope.tombstone > state->purged_version)) {
        *scope.closing_time = now;
        *scope.closing_version = *scope.tombstone;
    }
}

enum sluice_status machine__apply_retain(struct machine *self, const struct entry *entry,
                                         const struct wire_command *command, struct facts *facts,
                                         struct machine_outcome *outcome)
{
    struct wire_operation_view view;
    struct wire_retain retain;
    struct wire_retain_rule rules[WIRE_RETAIN_RULES_MAX];
    uint64_t holds[WIRE_RETAIN_HOLDS_MAX];
    size_t offset = 0;
    if (!wire_operation_next(command, &offset, &view))
        return SLUICE_OK;
    outcome->status = wire_retain_read(view.value, view.operation->value_size, &retain, rules, holds, &outcome->detail);
    if (outcome->status != SLUICE_OK)
        return SLUICE_OK;
    outcome->detail = "success";
    uint32_t scope = 0;
    if (retain.kind == WIRE_RETAIN_PIN || retain.kind == WIRE_RETAIN_UNPIN) {
        outcome->status = apply_pin(self, &retain, holds[0], facts);
        outcome->detail = sluice_status_text(outcome->status);
        return SLUICE_OK;
    }
    if (retain.kind == WIRE_RETAIN_VANISHED) {
        scope = versions_scope_of(self->versions, (struct slice){view.key, view.operation->key_size});
        restore__note_gap(self, scope, MIN(holds[0], entry->time), facts);
        return SLUICE_OK;
    }
    if (retain.kind == WIRE_RETAIN_HOLD) {
        outcome->status = hold_add(self, holds[0],
                                   retain.map_epoch | ((retain.flags & WIRE_HOLD_RESTORED) != 0 ? SINCE_RESTORED : 0));
        if (outcome->status != SLUICE_OK) {
            outcome->detail = outcome->status == SLUICE_GONE
                                  ? "retention or a purge has already removed versions of that time"
                                  : "the shard has reached its limit of 64 held timestamps; remove a hold";
            return SLUICE_OK;
        }
        keep_decision(self, facts);
        return SLUICE_OK;
    }
    if (retain.kind == WIRE_RETAIN_SCOPE) {
        const struct slice prefix = {view.key, view.operation->key_size};
        const enum sluice_status status = scopes__ensure(self, prefix, entry->time, &scope, outcome);
        if (status != SLUICE_OK || outcome->status != SLUICE_OK || retain.rule_count == 0)
            return status;
    } else {
        take_holds(self, &retain, holds);
    }
    const struct scope_state state = scopes__state(self, scope);
    const uint64_t first_time = state.rules->rules[0].time;
    for (uint32_t i = 0; i < retain.rule_count; i++)
        if (rules[i].time < entry->time)
            versions_retention_rule(state.rules, rules[i].time, rules[i].keep);
    if (state.rules->purged_time == VERSIONS_SPARES_READINGS && state.rules->rules[0].time != first_time)
        state.rules->purged_time = 1;
    close_tombstones(self, state, entry->time, (retain.flags & WIRE_RETAIN_TOMBSTONES) != 0);
    keep_rules(self, scope, facts);
    return SLUICE_OK;
}

void machine__purge(struct machine *self, uint32_t scope, uint64_t time, struct facts *facts)
{
    struct versions_retention *state = scopes__state(self, scope).rules;
    versions_retention_rule(state, time, 1);
    state->purged_time = time > state->purged_time ? time : state->purged_time;
    state->purged_version = MAX(*scopes__state(self, scope).tombstone, state->purged_version);
    keep_rules(self, scope, facts);
    versions_scope_retain(self->versions, scope, state);
}

void machine__drop_history(struct machine *self, uint32_t scope, uint64_t time, bool spares, struct facts *facts)
{
    struct versions_retention *state = scopes__state(self, scope).rules;
    if (state->purged_time != 0 && state->rules[0].keep == 1 && state->rules[0].time >= time)
        return;
    /* What a policy's rule has dropped must stay so. */
    if (state->purged_time == 0)
        state->purged_time =
            spares && (state->rule_count == 0 || state->rules[0].keep > 1) ? VERSIONS_SPARES_READINGS : 1;
    versions_retention_rule(state, time, 1);
    keep_rules(self, scope, facts);
    versions_scope_retain(self->versions, scope, state);
}

void machine__retain(struct machine *self)
{
    self->retention_changed = false;
    versions_retain(self->versions, &self->retention.state);
}

bool machine__load_retention(struct machine *self, struct slice name, struct slice value, enum sluice_status *status)
{
    void *out = NULL;
    size_t size = 0;
    if (name.size == 1 && memcmp(name.data, RETENTION_FACT, 1) == 0) {
        out = &self->retention;
        size = sizeof(self->retention);
    } else if (name.size == 1 && memcmp(name.data, TOMBSTONE_FACT, 1) == 0) {
        out = &self->tombstone;
        size = sizeof(self->tombstone);
    } else if (name.size == 1 && memcmp(name.data, SAMPLES_FACT, 1) == 0) {
        out = &self->samples;
        size = sizeof(self->samples);
    }
    if (out == NULL)
        return false;
    if (value.size == size)
        memcpy(out, value.data, size);
    if (value.size != size || self->retention.state.rule_count > VERSIONS_RULES_MAX ||
        self->retention.state.hold_count > VERSIONS_HOLDS_MAX || self->samples.count > MACHINE_SAMPLES_MAX)
        *status = SLUICE_CORRUPT;
    /* What came after the last sample is forgotten: a bounded part, and no put has to carry the count. */
    else if (out == &self->samples && self->samples.count > 0)
        self->superseded = self->samples.samples[self->samples.count - 1].bytes;
    else if (out == &self->tombstone)
        (void)versions_applied(self->versions, &self->tombstone_time);
    return true;
}
