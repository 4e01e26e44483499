#include <sys/param.h>
#include <utlist.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/run/evidence__.h"
#include "core/lambda/run/members__.h"
#include "protocol/text/hex.h"

#define RUN_BYTES (32U << 10) /* that the copies of a record share, unless that leaves each less than the minimum */

struct lambda__used_model {
    struct lambda__used_model *next;
    struct evidence_item item;
};

/* --- Reads --- */

void lambda__evidence_reset(struct sluice_context *context)
{
    struct lambda__evidence *self = context->evidence;
    if (self == NULL)
        return;
    self->count = self->keys_size = self->omitted = 0;
    self->open = self->lacks_model = false;
    self->models = NULL;
    self->repeated = NULL;
    self->replayed.number = 0;
}

static void merge(struct evidence_item *self, const struct evidence_item *more)
{
    self->marks |= more->marks;
    if (more->count == 0)
        return;
    self->version = self->count == 0 ? more->version : MIN(self->version, more->version);
    self->last_version = MAX(self->last_version, more->last_version);
    self->check = more->check;
    self->count += more->count;
}

void lambda__reading_add(struct evidence_item *reading, const struct sluice_lambda_object *object)
{
    merge(reading, &(struct evidence_item){.version = object->version,
                                           .last_version = object->version,
                                           .count = object->version != 0,
                                           .check = evidence_check(object->time_ns)});
}

static bool same_request(const struct evidence_item *a, const struct evidence_item *b)
{
    return a->kind == b->kind && a->key_size == b->key_size && a->from == b->from && a->to == b->to &&
           memcmp(a->key, b->key, a->key_size) == 0;
}

static bool same_result(const struct evidence_item *a, const struct evidence_item *b)
{
    return a->version == b->version && a->last_version == b->last_version && a->count == b->count;
}

static void append(struct sluice_context *context, const struct evidence_item *reading, bool unfinished)
{
    struct lambda__evidence *self = context->evidence;
    if (self->count == LAMBDA__EVIDENCE_READS || reading->key_size > sizeof(self->keys) - self->keys_size) {
        self->omitted++;
        return;
    }
    struct lambda__noted *noted = &self->reads[self->count++];
    *noted = (struct lambda__noted){.item = *reading, .unfinished = unfinished, .member = context->member};
    noted->item.key = memcpy(self->keys + self->keys_size, reading->key, reading->key_size);
    self->keys_size += reading->key_size;
    if (lambda__joins(context->lambda) &&
        wait_for_covers(context->lambda->options.wait_for, reading->key, reading->kind == EVIDENCE_PREFIX))
        noted->item.marks |= EVIDENCE_JOINED;
}

void lambda__evidence_note(struct sluice_context *context, const struct evidence_item *reading, bool continues,
                           bool unfinished)
{
    struct lambda__evidence *self = context->evidence;
    if (self == NULL)
        return;
    for (size_t i = self->count; i > 0; i--) {
        struct lambda__noted *noted = &self->reads[i - 1];
        if (noted->member != context->member)
            continue;
        if (continues && noted->unfinished && same_request(&noted->item, reading)) {
            merge(&noted->item, reading);
            noted->unfinished = unfinished;
            return;
        }
        if (!continues && !unfinished && same_result(&noted->item, reading) && same_request(&noted->item, reading)) {
            noted->item.marks |= reading->marks;
            return;
        }
    }
    /* A lambda holds the position of a query, and could claim that any page continues one. */
    if (!continues || self->omitted == 0)
        append(context, reading, unfinished);
}

void lambda__evidence_note_one(struct sluice_context *context, const char *key,
                               const struct sluice_lambda_object *object)
{
    struct evidence_item reading = lambda__reading(EVIDENCE_RANGE, key);
    lambda__reading_add(&reading, object);
    lambda__evidence_note(context, &reading, false, false);
}

/* --- The record --- */

static bool used_state(const struct lambda__outbox *outbox)
{
    for (const struct lambda__effect *entry = outbox->states; entry != NULL; entry = entry->next)
        if (entry->key[0] == LAMBDA__STATE_USER)
            return true;
    return false;
}

static struct evidence_head head_of(const struct sluice_context *context, bool replays)
{
    const bool of_batch = context->event_count > 1 && (context->member == 0 || context->member == BATCH_WHOLE);
    const bool shares_commit = context->batch != NULL && !of_batch && context->outbox.states != NULL;
    const struct lambda *lambda = context->lambda;
    const struct sluice_event *view = context->event;
    const uint64_t at = context->call.at;
    struct evidence_head head = {
        .flags = (uint8_t)((lambda->options.cut == LAMBDA_CUT_ORIGIN ? EVIDENCE_ORIGIN_CUT : 0) |
                           (used_state(&context->outbox) ? EVIDENCE_STATE : 0) |
                           (view->timer != NULL         ? EVIDENCE_TIMER
                            : view->object.version == 0 ? EVIDENCE_TRIGGER
                                                        : 0) |
                           (lambda__joins(lambda) || context->followed != NULL ? EVIDENCE_JOIN : 0) |
                           (of_batch ? EVIDENCE_BATCH : 0) | (shares_commit ? EVIDENCE_MEMBER : 0) |
                           (replays ? EVIDENCE_REPLAY : 0)),
        .omitted = (uint16_t)MIN(context->evidence->omitted, UINT16_MAX),
        .name = lambda->slot->name,
        .name_size = strlen(lambda->slot->name),
        .version = lambda->version,
        .shard = context->call.shard,
        .epoch = context->call.epoch,
        .at = at,
        .timer = view->timer,
        .timer_size = view->timer == NULL ? 0 : strlen(view->timer),
        .window_start = view->window_start_ns,
        .join_delay = MAX(context->join.cut, context->join.reach) - at,
        .batch_size = of_batch ? context->event_count : 0,
        .batch_span = of_batch ? at - context->events[0]->object.time_ns : 0};
    if (shares_commit)
        head.event = context->batch->members[context->member - 1].number;
    const struct lambda__replayed *replayed = &context->evidence->replayed;
    if (replayed->number != 0) {
        head.flags |= EVIDENCE_MEMBER;
        head.shard = replayed->shard;
        head.epoch = replayed->epoch;
        head.event = replayed->number;
    }
    (void)hex_read(lambda->sha256, head.sha256, sizeof(head.sha256));
    return head;
}

static void begin(struct sluice_context *context, bool replays, unsigned writes)
{
    struct lambda__evidence *self = context->evidence;
    const struct evidence_head head = head_of(context, replays);
    const size_t share = (size_t)RUN_BYTES / MAX(writes, 1) / 8 * 8;
    evidence_begin(&self->writer, &head, MAX(EVIDENCE_BYTES_MIN, MIN(share, EVIDENCE_BYTES_MAX)));
    self->open = true;
    if ((head.flags & (EVIDENCE_TIMER | EVIDENCE_TRIGGER)) != 0) {
        const struct evidence_item subject = lambda__reading(EVIDENCE_SUBJECT, context->event->object.key);
        evidence_add(&self->writer, &subject);
    }
}

void lambda__evidence_open(struct sluice_context *context, const struct lambda__event *event, bool may_retract)
{
    if (context->evidence != NULL && (context->outbox.count > 0 || may_retract))
        begin(context, event->replays, context->outbox.count);
}

static void model_keep(struct sluice_context *context, const struct evidence_item *item)
{
    struct lambda__used_model *model = lambda__arena_take(&context->arena, sizeof(*model));
    const char *key = lambda__arena_text(&context->arena, item->key, item->key_size);
    if (model == NULL || key == NULL) {
        context->evidence->lacks_model = true;
        return;
    }
    model->item = *item;
    model->item.key = key;
    LL_APPEND(context->evidence->models, model);
}

void lambda__evidence_model(struct sluice_context *context, const char *key, uint64_t version, uint64_t time)
{
    if (context->evidence == NULL || !context->evidence->open)
        return;
    struct evidence_item item = lambda__reading(EVIDENCE_MODEL, key);
    item.version = version;
    item.check = evidence_check(time);
    evidence_add(&context->evidence->writer, &item);
    if (context->batch != NULL)
        model_keep(context, &item);
}

/* With the reads for one member and for the whole batch, or with 0 for all. Valid until the next record begins. */
static const uint8_t *end(struct lambda__evidence *self, uint32_t member)
{
    for (size_t i = 0; i < self->count; i++) {
        struct evidence_item *item = &self->reads[i].item;
        if (item->kind == EVIDENCE_RANGE && item->count <= 1)
            item->kind = item->count == 0 ? EVIDENCE_ABSENT : EVIDENCE_VERSION;
        if (member == 0 || self->reads[i].member == member || self->reads[i].member == BATCH_WHOLE)
            evidence_add(&self->writer, item);
    }
    return evidence_end(&self->writer);
}

static bool seal_members(struct sluice_context *context)
{
    struct lambda__evidence *self = context->evidence;
    struct lambda__outbox *outbox = &context->outbox;
    outbox->member_evidence = lambda__arena_take(&outbox->arena, context->event_count * sizeof(const uint8_t *));
    if (outbox->member_evidence == NULL || self->lacks_model)
        return false;
    for (uint32_t member = 1; member <= context->event_count; member++) {
        unsigned writes = 0;
        for (const struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next)
            writes += effect->member == member;
        lambda__member_select(context, member);
        begin(context, false, outbox->states != NULL ? outbox->count : writes); /* one commit stores them all */
        for (const struct lambda__used_model *model = self->models; model != NULL; model = model->next)
            evidence_add(&self->writer, &model->item);
        if (!lambda__outbox_attest(outbox, end(self, member)))
            return false;
        outbox->member_evidence[outbox->member_count++] = outbox->evidence;
    }
    outbox->evidence = NULL;
    return true;
}

bool lambda__evidence_seal(struct sluice_context *context)
{
    struct lambda__evidence *self = context->evidence;
    if (self == NULL || !self->open)
        return true;
    if (context->batch != NULL && lambda__outbox_names_events(&context->outbox, context->event_count))
        return seal_members(context);
    return lambda__outbox_attest(&context->outbox, end(self, 0));
}
