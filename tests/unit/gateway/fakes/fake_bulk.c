/* Bulk writes for the gateway's unit tests and fuzzer. Nothing is stored: the first letter of a record's key decides
 * its outcome, so that a request can cause every response. tests/cluster/objects/bulk has real nodes. */
#include <stdlib.h>

#include "client/bulk/refusals.h"
#include "client/objects/reads.h"
#include "core/base/panic.h"
#include "tests/unit/gateway/fakes/fake_sluice.h"

struct import {
    struct sluice_put_many request;
    struct sluice_bulk_losses *losses;
    struct bulk_refusals *refusals;
    sluice_done done;
    void *arg;
};

static enum sluice_status take(const struct import *self, const struct sluice_operation *record)
{
    ASSERT(record->kind == SLUICE_PUT && record->key_size > 0);
    switch (record->key[0]) {
    case 'b':
        return SLUICE_BUSY;
    case 'u':
        if (self->refusals == NULL)
            return SLUICE_UNPROCESSABLE;
        if (self->refusals->count++ == 0)
            self->refusals->first = self->request.result->failed;
        self->request.result->skipped++;
        return SLUICE_OK;
    case 'l':
    case 's':
        self->request.result->skipped++;
        self->losses->left_out += record->key[0] == 'l';
        return SLUICE_OK;
    default:
        self->request.result->stored++;
        self->losses->displaced += record->key[0] == 'd';
        return SLUICE_OK;
    }
}

/* The records are read only now, so that a sanitizer notices if the gateway frees them early. */
static void respond(void *arg, const struct sluice_answer *queued)
{
    struct import *self = arg;
    struct sluice_answer answer = *queued;
    for (size_t i = 0; answer.status == SLUICE_OK && i < self->request.record_count; i++) {
        self->request.result->failed = i;
        answer.status = take(self, &self->request.records[i]);
    }
    answer.detail = sluice_status_text(answer.status);
    self->done(self->arg, &answer);
    free(self);
}

void sluice__withdraw_as(struct sluice_client *client, const struct sluice_withdraw *request, bool is_admin,
                         sluice_done done, void *arg)
{
    (void)is_admin;
    (void)request;
    fake_refuse(client, SLUICE_INVALID, done, arg);
}

void sluice__history_known(struct sluice_client *client, const struct sluice_history *request, uint64_t known,
                           sluice_done done, void *arg)
{
    (void)request;
    (void)known;
    fake_refuse(client, SLUICE_INVALID, done, arg);
}

void sluice__import_each(struct sluice_client *client, const struct sluice_put_many *request, uint32_t flags,
                         struct sluice_bulk_losses *losses, struct bulk_refusals *refusals, sluice_done done, void *arg)
{
    struct import *self = malloc(sizeof(*self));
    ASSERT(self != NULL && request->record_count <= SLUICE_BULK_RECORDS_MAX);
    (void)flags;
    *self = (struct import){.request = *request, .losses = losses, .refusals = refusals, .done = done, .arg = arg};
    *losses = (struct sluice_bulk_losses){.size = losses->size};
    if (refusals != NULL)
        *refusals = (struct bulk_refusals){.why = "the fake refuses this key"};
    *request->result = (struct sluice_bulk_result){0};
    fake_refuse(client, SLUICE_OK, respond, self);
}
