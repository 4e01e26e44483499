#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/run/resumed__.h"
#include "core/lambda/run/run__.h"
#include "protocol/lambda/outbox.h"
#include "protocol/text/hex.h"

enum sluice_status lambda__resumed_pattern(const char *lambda, struct pattern **out)
{
    char prefix[sizeof(RESUME_PREFIX) + LAMBDA_NAME_BYTES_MAX + 1], error[128];
    const int size = snprintf(prefix, sizeof(prefix), RESUME_PREFIX "%s/", lambda);
    return pattern_compile(SLUICE_PREFIX, prefix, (size_t)size, out, error, sizeof(error));
}

static void keep_unsent(struct lambda__outbox *outbox, json_int_t sent)
{
    outbox->last = NULL;
    for (struct lambda__effect **link = &outbox->first; *link != NULL;) {
        if ((*link)->purpose != LAMBDA__EFFECT || run_sequence_index((*link)->sequence) < sent) {
            *link = (*link)->next;
        } else {
            outbox->last = *link;
            link = &(*link)->next;
        }
    }
}

/* It names a shard of the former store. If it says that the writes have their own events' origins, they keep those
 * instead of getting that of the batch's last event. False: no memory. */
static bool forget_evidence(struct lambda__outbox *outbox)
{
    struct lambda__provenance *first = NULL;
    if (outbox->evidence != NULL && (outbox->evidence[1] & EVIDENCE_MEMBER) != 0) {
        if ((first = lambda__arena_take(&outbox->arena, sizeof(*first))) == NULL)
            return false;
        *first = (struct lambda__provenance){.origin = outbox->origin, .trace = outbox->trace};
    }
    outbox->evidence = NULL;
    for (struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next)
        if (effect->own != NULL)
            effect->own->evidence = NULL;
        else
            effect->own = first;
    return true;
}

/* It comes from a file, so nothing has checked the limits of a run. */
static bool is_valid_outbox(const uint8_t *bytes, size_t size)
{
    struct lambda_write write;
    size_t offset = 0, effects = 0;
    int more;
    while ((more = outbox_next(bytes, size, &offset, &write)) == 1)
        if (write.key_size == 0 || write.key_size > WIRE_KEY_BYTES_MAX || write.source_size > WIRE_KEY_BYTES_MAX ||
            write.content_type_size > WIRE_STORED_TYPE_BYTES_MAX ||
            (!write.internal && (++effects > LAMBDA_EFFECTS_MAX || wire_key_internal(write.key, write.key_size))))
            return false;
    return more == 0;
}

enum sluice_status lambda__resumed_outbox(struct sluice_context *context, const struct lambda__event *event)
{
    json_auto_t *record = json_loadb(event->value, event->value_size, 0, NULL);
    const json_t *text = json_object_get(record, "outbox");
    if (text == NULL)
        return SLUICE_NOT_FOUND;
    const size_t size = json_string_length(text) / 2;
    uint8_t *bytes = malloc(size + 1);
    enum sluice_status status = bytes == NULL ? SLUICE_MEMORY : SLUICE_CORRUPT;
    if (bytes != NULL && hex_read(json_string_value(text), bytes, size) && is_valid_outbox(bytes, size))
        status = lambda__outbox_read((struct slice){bytes, size}, &context->outbox);
    free(bytes);
    if (status == SLUICE_OK && !forget_evidence(&context->outbox))
        status = SLUICE_MEMORY;
    keep_unsent(&context->outbox, json_integer_value(json_object_get(record, "sent")));
    if (status != SLUICE_OK)
        (void)snprintf(context->error, sizeof(context->error), "its stored writes cannot be read: %s",
                       sluice_status_text(status));
    return status;
}

bool lambda__resumed_trim(const struct lambda__event *event, struct lambda__outbox *outbox)
{
    json_auto_t *record = json_loadb(event->value, event->value_size, 0, NULL);
    uint64_t index = 0;
    if (json_object_get(record, "sent") == NULL || json_object_get(record, "outbox") != NULL)
        return record != NULL;
    for (struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next)
        effect->sequence = index++;
    keep_unsent(outbox, json_integer_value(json_object_get(record, "sent")));
    return true;
}
