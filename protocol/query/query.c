#include "protocol/query/query.h"

#include <stdlib.h>
#include <string.h>

#include "protocol/stored_type.h"

struct query query_of_latest(struct slice key)
{
    return (struct query){.kind = QUERY_GET, .key = key, .values = true, .known = UINT64_MAX, .get.length = UINT64_MAX};
}

/* The text that only its kind has, or NULL. */
static struct slice *own_text(struct query *self)
{
    switch (self->kind) {
    case QUERY_LIST:
        return &self->list.after;
    case QUERY_SERIES:
        return &self->series.request;
    case QUERY_WATCH:
        return &self->watch.content_type;
    default:
        return NULL;
    }
}

size_t query_texts_size(const struct query *self)
{
    struct query copy = *self;
    const struct slice *own = own_text(&copy);
    return self->key.size + self->labels.size + (own == NULL ? 0 : own->size);
}

static char *move_text(struct slice *text, char *to)
{
    if (text->size > 0)
        memcpy(to, text->data, text->size);
    text->data = to;
    return to + text->size;
}

struct query query_copy(const struct query *self, char *texts)
{
    struct query copy = *self;
    struct slice *own = own_text(&copy);
    char *rest = move_text(&copy.labels, move_text(&copy.key, texts));
    if (own != NULL)
        move_text(own, rest);
    return copy;
}

struct query *query_dup(const struct query *self)
{
    struct query *copy = malloc(sizeof(*copy) + query_texts_size(self));
    if (copy != NULL)
        *copy = query_copy(self, (char *)(copy + 1));
    return copy;
}

bool query_labels_match(const struct query *self, const char *stored_type, size_t size)
{
    if (self->labels.size == 0)
        return true;
    const struct stored_type parts = stored_type_read(stored_type, size);
    return sluice_labels_match(self->labels.data, self->labels.size, parts.labels, parts.labels_size);
}
