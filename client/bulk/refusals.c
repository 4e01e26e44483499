/* Leaves out refused records, so that sluice__import_each stores the others.
 *
 * A shard refuses a whole command, while other commands with the same keys are in flight. The response is therefore
 * only noted in the key, and the records are left out between two rounds. */
#include <stdio.h>
#include <sys/param.h>

#include "client/bulk/bulk__.h"

static void note_first(struct bulk *self, const struct bulk_record *record, const char *why)
{
    const size_t index = (size_t)(record - self->records);
    if (self->refusals->why[0] != '\0' && self->refusals->first <= index)
        return;
    self->refusals->first = index;
    (void)snprintf(self->refusals->why, sizeof(self->refusals->why), "%s", why);
}

static void omit(struct bulk *self, struct bulk_record *record)
{
    if (record->state != BULK_PENDING)
        return;
    record->state = BULK_OMITTED;
    self->request.result->skipped++;
    self->refusals->count++;
}

bool bulk__refuse(struct bulk *self, struct bulk_record *record, enum sluice_status status, const char *why)
{
    if (self->refusals == NULL)
        return bulk__fail(self, record, status, why);
    if (record->state == BULK_PENDING)
        note_first(self, record, why);
    omit(self, record);
    return true;
}

bool bulk__refuse_key(struct bulk_key *key, enum sluice_status status, const char *why)
{
    struct bulk_record *record = key->records;
    while (record != NULL && bulk__refuse(key->bulk, record, status, why))
        record = record->later;
    return record == NULL;
}

void bulk__refuse_past(struct bulk_key *key, const struct bulk_record *cause, const char *why)
{
    struct bulk *self = key->bulk;
    if (self->refusals == NULL) {
        (void)bulk__fail(self, cause, SLUICE_UNPROCESSABLE, why);
        return;
    }
    for (struct bulk_record *record = key->records; record != NULL; record = record->later)
        if (record->backdated || (self->replaces && record->ties > 0))
            (void)bulk__refuse(self, record, SLUICE_UNPROCESSABLE, why);
}

/* --- Responses of shards --- */

bool bulk__can_skip(const struct bulk_key *key, enum sluice_status status)
{
    if (key->bulk->refusals == NULL)
        return false;
    return status == SLUICE_QUOTA_EXCEEDED || status == SLUICE_UNPROCESSABLE || status == SLUICE_TOO_LARGE ||
           status == SLUICE_TRIGGER_POOL || status == SLUICE_CORRUPT ||
           (status == SLUICE_STORAGE_FULL && key->lane->is_volatile);
}

void bulk__note_refused(struct bulk_record *first, bool for_age, const char *why)
{
    struct bulk_key *key = first->key;
    struct bulk_record *record = first;
    if (first->sent_count > 1) {
        for (uint32_t i = 0; i < first->sent_count; i++, record = record->next)
            record->key->is_suspect = true;
        return;
    }
    note_first(key->bulk, first, why);
    if (for_age)
        key->refused_until = MAX(key->refused_until, first->time);
    else if (key->refused_from == NULL || first < key->refused_from)
        key->refused_from = first;
    key->bulk->must_omit = true;
}

void bulk__omit_refused(struct bulk *self)
{
    for (struct bulk_key *key = self->keys; key < self->keys + self->key_count; key++) {
        if (key->refused_from == NULL && key->refused_until == 0)
            continue;
        for (struct bulk_record *record = key->records; record != NULL; record = record->later) {
            if ((key->refused_from != NULL && record >= key->refused_from) ||
                (record->time != 0 && record->time <= key->refused_until))
                omit(self, record);
            self->must_plan |= bulk__is_pending_past(record);
        }
        key->refused_from = NULL;
        key->refused_until = 0;
    }
}
