/* The response to a node that has asked for a run. */
#include <stdlib.h>
#include <string.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/remote/nodes__.h"

static void respond(const struct lambda__guest *self, enum sluice_status status, const void *body, size_t size)
{
    if (!lambda__env_enter(self->feed.host))
        return;
    self->done(self->arg, status, body, size);
    lambda__env_leave(self->feed.host);
}

/* Returns the size. With `out` NULL it does only that. */
static size_t evidence_lay(const uint8_t *evidence, uint8_t *out)
{
    const struct wire_lambda_effect head = {.key_size = WIRE_EFFECT_EVIDENCE};
    if (evidence != NULL && out != NULL)
        memcpy(mempcpy(out, &head, sizeof(head)), evidence, evidence_size(evidence));
    return evidence == NULL ? 0 : sizeof(head) + evidence_size(evidence);
}

static size_t unlisted_lay(const char *text, uint8_t *out)
{
    if (text == NULL)
        return 0;
    const struct wire_lambda_effect head = {.key_size = WIRE_EFFECT_UNLISTED, .value_size = wire_pad(strlen(text) + 1)};
    if (out != NULL)
        memcpy(mempcpy(out, &head, sizeof(head)), text, strlen(text) + 1);
    return sizeof(head) + head.value_size;
}

static size_t all_evidence_lay(const struct lambda__outbox *outbox, uint8_t *out)
{
    size_t size = unlisted_lay(outbox->unlisted, out);
    size += evidence_lay(outbox->evidence, out == NULL ? NULL : out + size);
    for (unsigned i = 0; i < outbox->member_count; i++)
        size += evidence_lay(outbox->member_evidence[i], out == NULL ? NULL : out + size);
    return size;
}

void lambda__guest_respond(const struct lambda__guest *self)
{
    const size_t report_size = self->report.magic != 0 ? sizeof(self->report) : 0;
    if (self->status == SLUICE_BUSY && report_size > 0) {
        respond(self, SLUICE_BUSY, &self->report, report_size);
        return;
    }
    if (self->status != SLUICE_OK) {
        respond(self, self->status, self->error, strlen(self->error));
        return;
    }
    const struct lambda__outbox *outbox = &self->event->outbox;
    const uint64_t size = all_evidence_lay(outbox, NULL) + lambda__effects_lay(outbox, NULL) + report_size;
    uint8_t *effects = size > WIRE_BODY_BYTES_MAX ? NULL : calloc(1, size + 1);
    if (effects == NULL) {
        respond(self, size > WIRE_BODY_BYTES_MAX ? SLUICE_TOO_LARGE : SLUICE_MEMORY, NULL, 0);
        return;
    }
    (void)lambda__effects_lay(outbox, effects + all_evidence_lay(outbox, effects));
    memcpy(effects + size - report_size, &self->report, report_size);
    respond(self, SLUICE_OK, effects, size);
    free(effects);
}

void lambda__guest_free(struct lambda__guest *self)
{
    if (self != NULL) {
        lambda__batch_unref(self->batch);
        free(self->feed.stall);
    }
    free(self);
}
