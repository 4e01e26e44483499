/* Writes metrics in the text format of Prometheus. */
#ifndef BASE_PROMETHEUS_H
#define BASE_PROMETHEUS_H

#include "core/base/memory/buf.h"

struct prometheus_label {
    const char *name; /* NULL ends a list */
    const char *text; /* any text; NULL: the value is `number` */
    long long number;
};
#define PROMETHEUS_LABELS(...) ((const struct prometheus_label[]){__VA_ARGS__, {0}})

struct prometheus {
    struct bytes *out;
    bool *failed;                          /* set when memory runs out */
    const struct prometheus_label *common; /* or NULL: the first labels of every sample */
    int decimals;                          /* of real values; 0: up to 15 significant digits */
    const char *name;                      /* of the current metric, borrowed */
};

/* Begins a counter if the name ends with _total, and otherwise a gauge. */
void prometheus_begin(struct prometheus *self, const char *name, const char *help);
void prometheus_begin_histogram(struct prometheus *self, const char *name, const char *help);
/* Samples of the current metric. `labels` may be NULL. */
void prometheus_integer(struct prometheus *self, const struct prometheus_label *labels, long long value);
void prometheus_real(struct prometheus *self, const struct prometheus_label *labels, double value);
/* `buckets` are not cumulative, and there is one more of them than of the bounds. */
void prometheus_histogram(struct prometheus *self, const struct prometheus_label *labels, const uint64_t *bounds_ns,
                          size_t bound_count, const uint64_t *buckets, uint64_t sum_ns);
/* A whole metric with one sample. */
void prometheus_single(struct prometheus *self, const char *name, uint64_t value, const char *help);

#endif
