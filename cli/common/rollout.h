/* Models and code that go into service together are one *rollout*, which `sluice lambda rollback` takes back whole.
 * Each of its models has this label, with a cluster time in nanoseconds from just before the first change. */
#ifndef CLI_COMMON_ROLLOUT_H
#define CLI_COMMON_ROLLOUT_H

#include <stdio.h>

#include "protocol/applied_label.h"

#define ROLLOUT_LABEL "sluice/rollout"

/* If the labels fill their limits, the model counts as put alone. */
static inline void rollout_label_add(struct sluice_labels *labels, uint64_t time_ns)
{
    char time[24];
    const int size = snprintf(time, sizeof(time), "%llu", (unsigned long long)time_ns);
    (void)sluice_labels_add(labels, &(struct sluice_label){ROLLOUT_LABEL, strlen(ROLLOUT_LABEL), time, (size_t)size});
}

/* Removes it and the label of `apply`, in place, which leaves the user's. Returns the new size. */
static inline size_t rollout_labels_remove(char *labels)
{
    return label_remove(labels, applied_label_remove(labels, strlen(labels)), ROLLOUT_LABEL);
}

#endif
