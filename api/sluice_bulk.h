/* libsluice: many versions of many keys in one call. See sluice.h for how calls are answered. */
#ifndef SLUICE_BULK_H
#define SLUICE_BULK_H

#include "api/sluice.h"

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_BULK_RECORDS_MAX 65536U

struct sluice_bulk_result {
    uint64_t stored;
    uint64_t skipped; /* they were stored already, or left out */
    size_t failed;    /* after an error: the index of the record at which it occurred */
};

struct sluice_put_many {
    struct sluice_call call;                /* the timeout is for each step */
    const struct sluice_operation *records; /* puts without conditions, in any pools; borrowed until the answer */
    size_t record_count;
    bool backfill; /* the records are history, so the nodes do not report them as late */
    /* With `position` plus its index, this identifies a record that has no event time. NULL: none. */
    const char *idempotency_key;
    size_t idempotency_key_size;
    uint64_t position;
    const char *subject;               /* as in sluice_write */
    struct sluice_bulk_result *result; /* complete when the answer comes, whatever its status */
};

/* Stores the records in order for each key. It is not atomic: after an error, each key has some first part of its
 * records, and the call may be repeated.
 *
 * A record is skipped if its key has a reading with that event time and value, and with its labels if it has any.
 * Equal records are all stored if no record with another event time lies between them.
 *
 * A record that is older than its key's current value does not replace that value. One that would make retention
 * remove newer readings is left out if its key's history is full, and is UNPROCESSABLE otherwise. */
void sluice_put_many(struct sluice_client *client, const struct sluice_put_many *request, sluice_done done, void *arg);

/* What a bulk write has met: the pools' limits, and other readings. */
struct sluice_bulk_losses {
    size_t size;        /* set it to sizeof this struct */
    uint64_t left_out;  /* of the skipped records: older than the readings that fill their key's history */
    uint64_t displaced; /* of the stored records over an hour old: beyond a limit, so about as many older versions go */
    uint64_t replaced;  /* readings that its records have superseded */
    uint64_t conflicts; /* without SLUICE_IMPORT_REPLACE: records whose key also has another value at their time */
};

#define SLUICE_IMPORT_EVICT 1U /* stores records even if retention then removes newer readings */
/* Records supersede their key's other readings of the same event time. */
#define SLUICE_IMPORT_REPLACE 2U

/* sluice_put_many with SLUICE_IMPORT flags. `losses` may be NULL, and is complete when the result is. */
void sluice_import(struct sluice_client *client, const struct sluice_put_many *request, uint32_t flags,
                   struct sluice_bulk_losses *losses, sluice_done done, void *arg);

struct sluice_withdraw {
    size_t size;             /* set it to sizeof this struct */
    struct sluice_call call; /* the timeout is for each step */
    const char *key;
    size_t key_size;
    uint64_t time_from_ns, time_to_ns; /* event times, inclusive; one of them may be 0: open */
    bool backfill;                     /* ignored */
};

/* Supersedes the key's readings in the range. If the current value is one of them, the newest remaining reading takes
 * its place, or the key is deleted. The answer's JSON is {"withdrawn": COUNT}. */
void sluice_withdraw(struct sluice_client *client, const struct sluice_withdraw *request, sluice_done done, void *arg);

#ifdef __cplusplus
}
#endif
#endif
