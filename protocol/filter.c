#include "api/filter.h"

#include <string.h>
#include <strings.h>

#include "protocol/stored_type.h"

static const char default_type[] = "application/octet-stream";

/* Up to its parameters. */
static size_t media_type_size(const char *type, size_t size)
{
    const char *end = memchr(type, ';', size);
    size = end == NULL ? size : (size_t)(end - type);
    while (size > 0 && (type[size - 1] == ' ' || type[size - 1] == '\t'))
        size--;
    return size;
}

const char *sluice_filter_error(const struct sluice_filter *self)
{
    if (self->no_puts && self->no_deletes)
        return "a watch must include puts, deletes or both";
    if (self->size_end != 0 && self->size_end <= self->size_min)
        return "the minimum size is larger than the maximum size";
    const char *wrong = sluice_label_filter_error(self->labels, self->labels_size);
    if (wrong != NULL || self->content_type == NULL)
        return wrong;
    const char *type = self->content_type, *slash = memchr(type, '/', self->content_type_size);
    bool whole = slash != NULL && slash > type && slash + 1 < type + self->content_type_size;
    if (!whole || self->content_type_size > WIRE_CONTENT_TYPE_BYTES_MAX ||
        media_type_size(type, self->content_type_size) != self->content_type_size)
        return "a content type to watch for must be a media type without parameters, like image/jpeg or image/*";
    return NULL;
}

static bool type_wanted(const struct sluice_filter *self, const char *type, size_t size)
{
    size_t wanted = self->content_type_size;
    size = media_type_size(type, stored_type_read(type, size).type_size);
    if (size == 0) {
        type = default_type;
        size = sizeof(default_type) - 1;
    }
    bool any_subtype = self->content_type[wanted - 1] == '*' && self->content_type[wanted - 2] == '/';
    if (any_subtype)
        return size >= wanted && strncasecmp(type, self->content_type, wanted - 1) == 0;
    return size == wanted && strncasecmp(type, self->content_type, wanted) == 0;
}

bool sluice_filter_wants(const struct sluice_filter *self, bool deleted, uint64_t size, const char *content_type,
                         size_t content_type_size)
{
    if (deleted)
        return !self->no_deletes;
    return !self->no_puts && size >= self->size_min && (self->size_end == 0 || size < self->size_end) &&
           (self->content_type_size < 2 || type_wanted(self, content_type, content_type_size));
}
