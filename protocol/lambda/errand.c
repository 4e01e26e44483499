#include "protocol/lambda/errand.h"

#include <string.h>

#include "protocol/lambda/run_load.h"

#define HEADS_BYTES (sizeof(struct wire_lambda_run) + sizeof(struct wire_errand))

static size_t event_size(const struct wire_errand_event *head)
{
    return sizeof(*head) + (((size_t)head->key_size + head->content_type_size + head->value_size) / 8 + 1) * 8;
}

static uint8_t *append(uint8_t *at, const void *bytes, size_t size)
{
    if (size > 0)
        memcpy(at, bytes, size);
    return at + size;
}

bool errand_is(const void *body, size_t size)
{
    struct wire_lambda_run run;
    if (size < sizeof(run))
        return false;
    memcpy(&run, body, sizeof(run));
    return (run.reserved & ~WIRE_LAMBDA_RUN_TERMS) == WIRE_LAMBDA_RUN_ERRAND;
}

size_t errand_write(const struct errand *self, uint8_t *out)
{
    const struct wire_lambda_run run = {
        .lambda = self->lambda, .epoch = self->epoch, .reserved = WIRE_LAMBDA_RUN_ERRAND};
    size_t size = HEADS_BYTES;
    if (out != NULL)
        (void)append(append(out, &run, sizeof(run)), &self->head, sizeof(self->head));
    for (const struct errand_event *event = self->events; event < self->events + self->head.count; event++) {
        size_t begin = size;
        size += event_size(&event->head);
        if (out == NULL)
            continue;
        uint8_t *at = append(out + begin, &event->head, sizeof(event->head));
        at = append(at, event->key, event->head.key_size);
        at = append(at, event->content_type, event->head.content_type_size);
        at = append(at, event->value, event->head.value_size);
        memset(at, 0, (size_t)(out + size - at));
    }
    return size;
}

/* Returns how many bytes it has; 0: it is malformed. */
static size_t event_read(struct errand_event *self, const char *at, size_t left)
{
    if (left < sizeof(self->head))
        return 0;
    memcpy(&self->head, at, sizeof(self->head));
    if (event_size(&self->head) > left || self->head.key_size > WIRE_KEY_BYTES_MAX ||
        self->head.value_size > WIRE_VALUE_BYTES_MAX || self->head.operation >= WIRE_OPERATIONS_MAX)
        return 0;
    self->key = at + sizeof(self->head);
    self->content_type = self->key + self->head.key_size;
    self->value = self->content_type + self->head.content_type_size;
    return event_size(&self->head);
}

bool errand_read(struct errand *self, const void *body, size_t size)
{
    struct wire_lambda_run run;
    size_t at = HEADS_BYTES;
    if (size < HEADS_BYTES || !errand_is(body, size))
        return false;
    memcpy(&run, body, sizeof(run));
    memcpy(&self->head, (const char *)body + sizeof(run), sizeof(self->head));
    self->lambda = run.lambda;
    self->epoch = run.epoch;
    if (self->head.name[MAP_LAMBDA_NAME_BYTES_MAX] != '\0' || self->head.count == 0 ||
        self->head.count > LAMBDA_BATCH_MAX || self->head.flags >= 2 * ERRAND_REPLAY)
        return false;
    for (uint32_t i = 0; i < self->head.count; i++) {
        size_t used = event_read(&self->events[i], (const char *)body + at, size - at);
        if (used == 0)
            return false;
        at += used;
    }
    return at == size;
}
