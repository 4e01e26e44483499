/* The metadata of a version. */
#include <stdlib.h>
#include <string.h>

#include "cli/remote/request__.h"

static char *dup_or_null(const char *text)
{
    return text != NULL ? cli_must(strdup(text)) : NULL;
}

void remote_object_free(struct remote_object *self)
{
    free(self->type);
    free(self->encoding);
    free(self->labels);
    *self = (struct remote_object){0};
}

struct remote_object remote_object_dup(const struct remote_object *self)
{
    struct remote_object copy = *self;
    copy.type = dup_or_null(self->type);
    copy.encoding = dup_or_null(self->encoding);
    copy.labels = dup_or_null(self->labels);
    return copy;
}

void remote_object_take(struct remote_object *self, struct remote_object *from)
{
    remote_object_free(self);
    *self = *from;
    *from = (struct remote_object){0};
}

bool remote_object_same(const struct remote_object *a, const struct remote_object *b)
{
    return a->version == b->version && a->time_ns == b->time_ns && a->epoch == b->epoch;
}

void remote_object_tag(const struct remote_object *self, char out[REMOTE_TAG_BYTES])
{
    if (self->epoch != 0)
        (void)snprintf(out, REMOTE_TAG_BYTES, "%llu.%llu", (unsigned long long)self->epoch,
                       (unsigned long long)self->version);
    else
        (void)snprintf(out, REMOTE_TAG_BYTES, "%llu", (unsigned long long)self->version);
}

char *remote__labels_text(const json_t *labels)
{
    struct bytes text = {0};
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)labels, name, value)
    {
        if (json_is_string(value))
            cli_must_status(bytes_printf(&text, "%s=%s\n", name, json_string_value(value)));
    }
    char *copy = text.size > 0 ? dup_or_null(cli_text(&text)) : NULL;
    bytes_free(&text);
    return copy;
}

static uint64_t number(const json_t *json, const char *name)
{
    const json_t *member = json_object_get(json, name);
    return json_is_string(member) ? strtoull(json_string_value(member), NULL, 10)
                                  : (uint64_t)json_integer_value(member);
}

struct remote_object remote_object_from_json(const json_t *json)
{
    const char *type = json_string_value(json_object_get(json, "content_type"));
    return (struct remote_object){
        .version = number(json, "version"),
        .epoch = number(json, "epoch"),
        .size = number(json, "size"),
        .time_ns = number(json, "time_ns"),
        .event_ns = number(json, "object_time_ns"),
        /* gRPC can store types that an HTTP header cannot carry. */
        .type = dup_or_null(type != NULL && strchr(type, '/') != NULL ? type : "application/octet-stream"),
        .encoding = dup_or_null(json_string_value(json_object_get(json, "content_encoding"))),
        .labels = remote__labels_text(json_object_get(json, "labels")),
    };
}
