#include <string.h>

#include "core/lambda/results/compare__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/stored_type.h"

bool compare__is_plain_put(const struct lambda__effect *effect)
{
    return !effect->remove && !effect->trigger && effect->codec == 0 && !effect->was_read &&
           effect->flags == WIRE_OBJECT_TIME;
}

/* --- Order --- */

bool compare__has_read_in_order(const uint8_t *evidence, const char *key)
{
    struct evidence_reader reader;
    struct evidence_head head;
    struct evidence_item item;
    if (evidence == nullptr || !evidence_open(&reader, evidence, &head))
        return false;
    while (evidence_next(&reader, &item) == 1)
        if (item.kind >= EVIDENCE_VERSION && item.kind <= EVIDENCE_RANGE &&
            (item.marks & EVIDENCE_BY_EVENT_TIME) == 0 && item.key_size == strlen(key) &&
            memcmp(item.key, key, item.key_size) == 0)
            return true;
    return false;
}

static bool has_used_state(const uint8_t *evidence)
{
    struct evidence_reader reader;
    struct evidence_head head;
    return evidence != nullptr && evidence_open(&reader, evidence, &head) && (head.flags & EVIDENCE_STATE) != 0;
}

bool compare__built_on_order(const struct earlier *self)
{
    for (const struct earlier_result *each = self->results; each != nullptr; each = each->next)
        if (has_used_state(each->evidence) || compare__has_read_in_order(each->evidence, each->key))
            return true;
    return false;
}

/* --- Results and reads --- */

static bool is_same_text(const char *left, size_t left_size, const char *right, size_t right_size)
{
    return left_size == right_size && (left_size == 0 || memcmp(left, right, left_size) == 0);
}

static bool has_same_type(const struct lambda__effect *effect, const struct earlier_result *result)
{
    struct sluice_labels new_scratch, old_scratch;
    struct stored_type new = stored_type_read(effect->content_type, effect->content_type_size);
    struct stored_type old = stored_type_read(result->type, result->type_size);
    new.labels = labels_unmarked(new.labels, &new.labels_size, &new_scratch);
    old.labels = labels_unmarked(old.labels, &old.labels_size, &old_scratch);
    return is_same_text(new.type, new.type_size, old.type, old.type_size) &&
           is_same_text(new.labels, new.labels_size, old.labels, old.labels_size);
}

/* A value that cannot be read counts as another. */
static bool is_unchanged(struct sluice_context *context, const struct lambda__effect *effect,
                         const struct earlier_result *result)
{
    const struct lambda_env *env = &context->host->options.env;
    const struct lambda_call call = earlier__call(context);
    struct lambda_object stored = {};
    if (effect->value_size != result->size || !has_same_type(effect, result) || !lambda__env_enter(context->host))
        return false;
    const bool is_same =
        env->get(env->arg, &call, effect->key, effect->key_size, result->version, &stored) == SLUICE_OK &&
        is_same_text(effect->value, effect->value_size, stored.value, stored.value_size);
    if (stored.owner != nullptr)
        env->release(env->arg, stored.owner);
    lambda__env_leave(context->host);
    return is_same;
}

bool compare__results(const struct earlier *self)
{
    for (const struct earlier_result *each = self->results; each != nullptr; each = each->next)
        if (!each->is_taken)
            return false;
    for (const struct lambda__effect *effect = self->context->outbox.first; effect != nullptr; effect = effect->next) {
        const struct earlier_result *target = self->results;
        while (target != nullptr && (target->time != effect->if_version || strcmp(target->key, effect->key) != 0))
            target = target->next;
        if (compare__is_plain_put(effect) && (target == nullptr || !is_unchanged(self->context, effect, target)))
            return false;
    }
    return true;
}

static bool is_among(const struct evidence_item *item, enum compare_items items)
{
    return items == COMPARE_JOINS ? (item->marks & EVIDENCE_BY_EVENT_TIME) != 0
                                  : (item->kind == EVIDENCE_MODEL) == (items == COMPARE_MODELS);
}

static int next_item(struct evidence_reader *reader, enum compare_items items, struct evidence_item *out)
{
    int more;
    while ((more = evidence_next(reader, out)) == 1 && !is_among(out, items))
        continue;
    return more;
}

/* A read of many keys does not name their versions, so it may always differ. */
bool compare__evidence(const uint8_t *left, const uint8_t *right, enum compare_items items)
{
    const bool of_models = items == COMPARE_MODELS;
    struct evidence_reader readers[2];
    struct evidence_head heads[2];
    struct evidence_item a, b;
    if (!evidence_open(&readers[0], left, &heads[0]) || !evidence_open(&readers[1], right, &heads[1]) ||
        (items == COMPARE_READS && heads[0].omitted + heads[1].omitted > 0))
        return false;
    for (;;) {
        const int more = next_item(&readers[0], items, &a);
        const int other = next_item(&readers[1], items, &b);
        if (more != 1 || other != 1)
            return of_models || (more == 0 && other == 0);
        const bool is_same_key = is_same_text(a.key, a.key_size, b.key, b.key_size);
        if (of_models ? is_same_key && a.version != b.version
                      : !is_same_key || a.kind != b.kind || a.kind >= EVIDENCE_PREFIX || a.version != b.version ||
                            a.last_version != b.last_version || a.count != b.count)
            return false;
    }
}
