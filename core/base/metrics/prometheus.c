#include "core/base/metrics/prometheus.h"

#include <stdio.h>
#include <string.h>

#define PRINT(self, ...) (*(self)->failed |= bytes_printf((self)->out, __VA_ARGS__) != SLUICE_OK)

static void begin(struct prometheus *self, const char *name, const char *type, const char *help)
{
    self->name = name;
    PRINT(self, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void prometheus_begin(struct prometheus *self, const char *name, const char *help)
{
    const char *suffix = strrchr(name, '_');
    begin(self, name, suffix != NULL && strcmp(suffix, "_total") == 0 ? "counter" : "gauge", help);
}

void prometheus_begin_histogram(struct prometheus *self, const char *name, const char *help)
{
    begin(self, name, "histogram", help);
}

static void write_label(struct prometheus *self, char separator, const struct prometheus_label *label)
{
    const char *text = label->text;
    if (text == NULL) {
        PRINT(self, "%c%s=\"%lld\"", separator, label->name, label->number);
        return;
    }
    PRINT(self, "%c%s=\"", separator, label->name);
    for (const char *special; (special = strpbrk(text, "\\\"\n")) != NULL; text = special + 1)
        PRINT(self, "%.*s\\%c", (int)(special - text), text, *special == '\n' ? 'n' : *special);
    PRINT(self, "%s\"", text);
}

/* A sample up to its value. `bound` is that of a bucket, or NULL. */
static void write_series(struct prometheus *self, const char *suffix, const struct prometheus_label *labels,
                         const char *bound)
{
    const struct prometheus_label *lists[] = {self->common, labels,
                                              bound != NULL ? PROMETHEUS_LABELS({"le", .text = bound}) : NULL};
    size_t count = 0;
    PRINT(self, "%s%s", self->name, suffix);
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++)
        for (const struct prometheus_label *label = lists[i]; label != NULL && label->name != NULL; label++)
            write_label(self, count++ == 0 ? '{' : ',', label);
    PRINT(self, count > 0 ? "} " : " ");
}

static void write_real(struct prometheus *self, double value)
{
    PRINT(self, self->decimals > 0 ? "%.*f\n" : "%.*g\n", self->decimals > 0 ? self->decimals : 15, value);
}

void prometheus_integer(struct prometheus *self, const struct prometheus_label *labels, long long value)
{
    write_series(self, "", labels, NULL);
    PRINT(self, "%lld\n", value);
}

void prometheus_real(struct prometheus *self, const struct prometheus_label *labels, double value)
{
    write_series(self, "", labels, NULL);
    write_real(self, value);
}

void prometheus_histogram(struct prometheus *self, const struct prometheus_label *labels, const uint64_t *bounds_ns,
                          size_t bound_count, const uint64_t *buckets, uint64_t sum_ns)
{
    unsigned long long count = 0;
    for (size_t i = 0; i <= bound_count; i++) {
        char bound[16] = "+Inf";
        if (i < bound_count)
            (void)snprintf(bound, sizeof(bound), "%g", (double)bounds_ns[i] / 1e9);
        count += buckets[i];
        write_series(self, "_bucket", labels, bound);
        PRINT(self, "%llu\n", count);
    }
    write_series(self, "_sum", labels, NULL);
    write_real(self, (double)sum_ns / 1e9);
    write_series(self, "_count", labels, NULL);
    PRINT(self, "%llu\n", count);
}

void prometheus_single(struct prometheus *self, const char *name, uint64_t value, const char *help)
{
    prometheus_begin(self, name, help);
    write_series(self, "", NULL, NULL);
    PRINT(self, "%llu\n", (unsigned long long)value);
}
