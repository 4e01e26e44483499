/* Effects on their way from where the callbacks ran to the feed that sends them: out of a process of the lambda's own,
 * or from another node. */
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/process/channel__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/run/values__.h"
#include "protocol/stored_type.h"

static uint8_t *append(uint8_t *at, const void *bytes, size_t size)
{
    if (size > 0)
        memcpy(at, bytes, size);
    return at + size;
}

static uint64_t effect_lay(const struct lambda__effect *effect, uint8_t *out)
{
    const struct wire_effect_more more = {.if_version = effect->if_version,
                                          .object_time = effect->object_time,
                                          .read_version = effect->read_version,
                                          .codec = effect->codec,
                                          .flags = effect->flags,
                                          .was_read = effect->was_read,
                                          .state = effect->purpose == LAMBDA__STATE,
                                          .was_live = effect->was_live,
                                          .changed = effect->changed,
                                          .member = effect->member};
    size_t more_size =
        more.codec != 0 || more.flags != 0 || more.was_read || more.state || more.member != 0 ? sizeof(more) : 0;
    bool borrowed = effect->shared != NULL && effect->shared->borrowed;
    uint64_t value_size = borrowed ? 0 : effect->value_size;
    uint32_t marks = (more_size ? WIRE_EFFECT_MORE : 0) | (borrowed ? CHANNEL_EFFECT_LOAN : 0);
    const struct wire_lambda_effect head = {.key_size = (uint32_t)effect->key_size | marks,
                                            .content_type_size = (uint32_t)effect->content_type_size,
                                            .value_size = borrowed ? effect->shared->loan : value_size,
                                            .remove = effect->remove,
                                            .trigger = effect->trigger};
    if (out != NULL) {
        out = append(out, &head, sizeof(head));
        out = append(out, &more, more_size);
        out = append(out, effect->key, effect->key_size);
        out = append(out, effect->content_type, effect->content_type_size);
        (void)append(out, effect->value, value_size);
    }
    return sizeof(head) + more_size + CHANNEL_ALIGNED(effect->key_size + effect->content_type_size + value_size);
}

uint64_t lambda__effects_lay(const struct lambda__outbox *outbox, uint8_t *out)
{
    uint64_t size = 0;
    for (const struct lambda__effect *each = outbox->first; each != NULL; each = each->next)
        size += effect_lay(each, out == NULL ? NULL : out + size);
    for (const struct lambda__effect *each = outbox->states; each != NULL; each = each->next)
        size += effect_lay(each, out == NULL ? NULL : out + size);
    return size;
}

static int state_take(struct sluice_context *context, const struct lambda__effect *given)
{
    const struct sluice_lambda_object none = {.version = given->read_version, .deleted = 1};
    struct lambda__effect *entry = NULL;
    if (context->reads_only || given->key[0] < 'a' || given->key[0] > 'z' || given->key[1] == '\0' ||
        (given->remove && given->changed && !given->was_live))
        return SLUICE_LAMBDA_INVALID;
    /* These come only from another node, and not from a run's process. */
    if (context->run != NULL && lambda__names_total(given->key))
        return SLUICE_LAMBDA_INVALID;
    for (entry = context->outbox.states; entry != NULL; entry = entry->next)
        if (strcmp(entry->key, given->key) == 0)
            return SLUICE_LAMBDA_INVALID;
    int result = lambda__state_add(context, given->key, &none, &entry);
    if (result == 0 && !given->remove)
        result = lambda__state_set(context, entry, given->value, given->value_size, given->content_type);
    if (result != 0)
        return result;
    entry->changed = given->changed;
    entry->was_read = given->was_read;
    entry->was_live = given->was_live; /* it may be handed on once more, from this node to the leader */
    return 0;
}

int lambda__effect_take(struct sluice_context *context, const uint8_t *at, uint64_t size, uint64_t *used)
{
    struct wire_lambda_effect head;
    struct wire_effect_more more = {0};
    if (size < sizeof(head))
        return SLUICE_LAMBDA_INVALID;
    memcpy(&head, at, sizeof(head));
    __asm__ volatile("" ::: "memory"); /* from here on the copy alone */
    size_t head_size = sizeof(head) + ((head.key_size & WIRE_EFFECT_MORE) != 0 ? sizeof(more) : 0);
    if (size < head_size)
        return SLUICE_LAMBDA_INVALID;
    memcpy(&more, at + sizeof(head), head_size - sizeof(head));
    __asm__ volatile("" ::: "memory");
    const struct lambda__value *lent = NULL;
    if ((head.key_size & CHANNEL_EFFECT_LOAN) != 0) {
        lent = lambda__value_of_loan(context, head.value_size);
        if (lent == NULL || more.state)
            return SLUICE_LAMBDA_INVALID;
        head.value_size = 0;
    }
    head.key_size &= ~(WIRE_EFFECT_MORE | CHANNEL_EFFECT_LOAN);
    if (head.key_size > (more.state ? LAMBDA__STATE_NAME_BYTES_MAX : WIRE_KEY_BYTES_MAX) ||
        head.content_type_size > WIRE_STORED_TYPE_BYTES_MAX || head.value_size > WIRE_VALUE_BYTES_MAX)
        return SLUICE_LAMBDA_INVALID;
    uint64_t bytes = head.key_size + head.content_type_size + head.value_size;
    if (bytes > size - head_size)
        return SLUICE_LAMBDA_INVALID;
    *used = head_size + CHANNEL_ALIGNED(bytes);
    const char *key = (const char *)at + head_size, *type = key + head.key_size;
    const struct lambda__effect effect = {
        .key = lambda__arena_text(&context->arena, key, head.key_size),
        .content_type = lambda__arena_text(&context->arena, type, head.content_type_size),
        .value = lent != NULL ? (const char *)lent->buf->data : type + head.content_type_size,
        .value_size = head.remove != 0 ? 0
                      : lent != NULL   ? lent->size
                                       : head.value_size,
        .remove = head.remove != 0,
        .trigger = head.remove == 0 && head.trigger != 0,
        .member = more.member,
        .codec = more.codec,
        .flags = more.flags,
        .if_version = more.if_version,
        .object_time = more.object_time,
        .was_read = more.was_read != 0,
        .read_version = more.read_version,
        .was_live = more.was_live != 0,
        .changed = more.changed != 0,
    };
    if (effect.key == NULL || effect.content_type == NULL)
        return SLUICE_LAMBDA_MEMORY;
    /* Only another node may revise a result, and not a run's process. */
    if (context->run != NULL && (effect.flags & WIRE_IF_VERSION) == 0 && effect.if_version != 0)
        return SLUICE_LAMBDA_INVALID;
    if (more.state)
        return head.content_type_size <= WIRE_CONTENT_TYPE_BYTES_MAX ? state_take(context, &effect)
                                                                     : SLUICE_LAMBDA_INVALID;
    return lambda__effect_add(context, &effect, stored_type_labels(effect.content_type, head.content_type_size));
}
