/* The metric name and the labels of a key's member, by the rules of docs/guides/prometheus.md. */
#ifndef GATEWAY_TEXT_PROMETHEUS_NAMES_H
#define GATEWAY_TEXT_PROMETHEUS_NAMES_H

#include "api/sluice_series.h"
#include "core/base/text.h"

#define PROMETHEUS_NAME   "__name__"
#define PROMETHEUS_KEY    "key"
#define PROMETHEUS_MEMBER "member"
constexpr size_t PROMETHEUS_LABELS_MAX = 3 + KEY_BYTES_MAX / 4; /* the shortest tag is /a=b */

struct prometheus_label {
    const char *name, *value; /* an empty value stands for a missing label */
};

/* Points into itself, so it must not be copied. */
struct prometheus_names {
    struct prometheus_label labels[PROMETHEUS_LABELS_MAX]; /* in no order */
    size_t count;
    char name[1 + KEY_BYTES_MAX + SLUICE_MEMBER_BYTES_MAX + 1];
    size_t key_name_size; /* the part of `name` that comes from the key */
    char key[KEY_BYTES_MAX + 1];
    char member[SLUICE_MEMBER_BYTES_MAX + 1];
    char tags[KEY_BYTES_MAX + PROMETHEUS_LABELS_MAX * sizeof("tag_")];
};

/* Of the key's value itself. The key has at most KEY_BYTES_MAX bytes. */
void prometheus_names_init(struct prometheus_names *self, const char *key, size_t size);
/* Takes a JSON pointer of at most SLUICE_MEMBER_BYTES_MAX bytes. */
void prometheus_names_set_member(struct prometheus_names *self, const char *pointer);
/* Empty if there is no such label. */
const char *prometheus_names_value(const struct prometheus_names *self, const char *label);
/* How many bytes at the start of a metric name are also the start of its key. */
size_t prometheus_names_key_start(const char *name, size_t size);

#endif
