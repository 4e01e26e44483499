/* `sluice apply` labels each version that it writes with a digest of its value, type and other labels. The label is in
 * every backup and needs no more rights than the object, so it tells an edit where the record of earlier runs cannot. A
 * patch keeps the label but no longer fits it. A copy would fit, so it loses the label. */
#ifndef PROTOCOL_APPLIED_LABEL_H
#define PROTOCOL_APPLIED_LABEL_H

#include <string.h>

#include "api/sluice_labels.h"

#define APPLIED_LABEL "sluice/applied"

/* Removes a label from a text as the store returns it, in place. Returns the new size. */
static inline size_t label_remove(char *labels, size_t size, const char *name)
{
    struct sluice_label label;
    if (!sluice_labels_find(labels, size, name, &label))
        return size;
    const size_t start = (size_t)(label.name - labels), end = (size_t)(label.value - labels) + label.value_size + 1;
    memmove(labels + start, labels + end, size - end);
    return size - (end - start);
}

static inline size_t applied_label_remove(char *labels, size_t size)
{
    return label_remove(labels, size, APPLIED_LABEL);
}

#endif
