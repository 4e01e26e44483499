#include <jansson.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/watermarks/stage__.h"
#include "protocol/lambda/graph/stages.h"

static void lower(uint64_t *self, uint64_t time)
{
    *self = stages_earlier(*self, time);
}

void lambda__findings_add(struct lambda__findings *self, const struct lambda__findings *more)
{
    lower(&self->new_from, more->new_from);
    lower(&self->new_at, more->new_at);
    self->new_is_overdue |= more->new_is_overdue;
    lower(&self->passed_from, more->passed_from);
}

/* Has a live event waited for longer than this, apart from its own join? */
static bool is_older(const struct lambda__event *event, uint64_t age_ns)
{
    const uint64_t now = lambda__delivery(event)->wall_ns;
    const uint64_t ahead_ns = event->lambda->options.wait_ahead_ms * NS_PER_MS;
    return event->time + age_ns < now &&
           event->time + age_ns + atomic_load(&event->lambda->lateness_ns) + ahead_ns < now &&
           event->time > event->lambda->registered_ns && !event->timer && lambda__backfill_start(event) == 0;
}

/* 0: it gets its commit timestamp, and so cannot be late. */
static uint64_t event_time_of_result(const struct lambda__event *event, const struct lambda__effect *effect)
{
    if ((effect->flags & WIRE_OBJECT_TIME) != 0)
        return effect->object_time;
    return event->replays || event->lambda->options.cut == LAMBDA_CUT_ORIGIN ? event->origin.object_time : 0;
}

void lambda__outputs_compare(struct lambda__outputs *self)
{
    self->has_unlisted = false;
    for (size_t i = 0; i < json_array_size(self->written); i++) {
        const json_t *output = json_array_get(self->written, i);
        self->has_unlisted |= !outputs_cover(self->listed, json_string_value(output), json_string_length(output));
    }
}

static void note_key(struct lambda__outputs *self, const struct lambda__event *event,
                     const struct lambda__effect *effect)
{
    if (outputs_cover(self->written, effect->key, effect->key_size) ||
        !outputs_add(&self->written, effect->key, effect->key_size))
        return;
    lambda__outputs_compare(self);
    if (!self->has_unlisted)
        return;
    lower(&self->findings.new_from, event_time_of_result(event, effect));
    lower(&self->findings.new_at, lambda__delivery(event)->wall_ns);
    self->findings.new_is_overdue |=
        is_older(event, STAGE_TENTATIVE_WAIT_NS) || (run_origin_marks(&event->origin) & RUN_ORIGIN_RECOMPUTES) != 0;
    lambda__delivery(event)->actions->needs_watermarks = true;
}

/* Is the key under a prefix that may lead to a join, and that the map does not know the lambda to write? */
static bool has_new_reader(const struct lambda__slot *slot, const struct lambda__effect *effect)
{
    const json_t *prefixes = slot->delivery->read_prefixes;
    for (size_t i = 0; slot->outputs.has_unlisted && i < json_array_size(prefixes); i++) {
        const char *prefix = json_string_value(json_array_get(prefixes, i));
        const size_t size = json_string_length(json_array_get(prefixes, i));
        if (size <= effect->key_size && memcmp(effect->key, prefix, size) == 0 &&
            !outputs_overlap(slot->outputs.listed, prefix, size))
            return true;
    }
    return false;
}

void lambda__outputs_note(const struct lambda__event *event, struct lambda__outbox *outbox)
{
    struct lambda__slot *slot = event->item.feed->slot;
    struct lambda__outputs *self = &slot->outputs;
    /* Later stages wait neither for a parked event, nor for long for a lambda that does not run. */
    const bool passed = event->replays ? !lambda__event_resumed(event) : is_older(event, STAGES_STOPPED_WAIT_NS);
    bool waits = false;
    for (const struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next) {
        if (effect->purpose != LAMBDA__EFFECT)
            continue;
        note_key(self, event, effect);
        if (slot->delivery->read_prefixes == NULL)
            continue;
        const uint64_t event_time = event_time_of_result(event, effect);
        if (passed)
            lower(&self->findings.passed_from, event_time);
        waits = waits || (event_time != 0 && (passed || has_new_reader(slot, effect)));
    }
    if (!waits)
        return;
    slot->delivery->actions->needs_watermarks |= !self->is_awaited;
    self->is_awaited = true;
    outbox->round = self->is_refused ? 0 : self->rounds + 1;
}

struct lambda__findings lambda__outputs_begin_round(struct lambda__outputs *self)
{
    const struct lambda__findings findings = self->findings;
    self->findings = (struct lambda__findings){0};
    self->is_awaited = false;
    self->rounds++;
    return findings;
}

void lambda__outputs_end_round(struct lambda__slot *slot)
{
    for (const struct lambda_feed *feed = slot->feeds; feed != NULL; feed = feed->next)
        for (const struct lambda__event *event = feed->oldest; event != NULL; event = event->newer)
            if (lambda__event_sends(event) && event->outbox.round > slot->outputs.recorded)
                lambda__line_touch(event->line);
    slot->outputs.recorded = slot->outputs.rounds;
}
