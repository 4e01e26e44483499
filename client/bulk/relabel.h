/* Corrections of one version. The rules of api/sluice.h hold. */
#ifndef CLIENT_BULK_RELABEL_H
#define CLIENT_BULK_RELABEL_H

#include "api/sluice.h"

struct relabel {
    struct sluice_call call;
    const char *key;
    uint64_t version;             /* 0: the current value */
    struct sluice_labels set;     /* they take the place of labels with the same names */
    struct sluice_labels removed; /* only their names count */
};

/* Changes the labels of a reading; see docs/design/imports.md. The answer's object is the version that has them.
 * CONFLICT: the reading no longer counts, or cannot be labelled. */
void sluice__relabel(struct sluice_client *client, const struct relabel *request, sluice_done done, void *arg);

/* Stores `value` in the place of the readings with its event time, if its `version` is the key's latest and its current
 * value. Otherwise the answer is BULK_NOT_CURRENT. */
void sluice__correct_current(struct sluice_client *client, const struct sluice_call *call,
                             const struct sluice_object *value, sluice_done done, void *arg);

#endif
