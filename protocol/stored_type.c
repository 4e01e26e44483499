#include "protocol/stored_type.h"

#include "protocol/lambda/result_origin.h"

_Static_assert(WIRE_STORED_TYPE_BYTES_MAX ==
                   WIRE_CONTENT_TYPE_BYTES_MAX + 1 + RESULT_ORIGIN_LINE_BYTES_MAX + STORED_LABELS_TEXT_MAX,
               "all parts");

struct stored_type stored_type_read(const char *field, size_t size)
{
    struct stored_type self = {
        .type = field, .type_size = wire_type_size(field, size), .trace = wire_trace(field, size)};
    if (self.type_size >= sizeof(*self.large) && (self.large = large_find(field, size)) != NULL)
        self.type_size -= sizeof(*self.large);
    size_t end = self.type_size;
    const char *mark = end > 0 && field[end - 1] == '\n' ? memchr(field, '\0', end) : NULL;
    if (mark != NULL) {
        self.type_size = (size_t)(mark - field);
        self.labels = mark + 1 + (mark[1] == '\n');
        self.labels_size = (size_t)(field + end - self.labels);
    }
    if (mark != NULL && mark[1] == RESULT_ORIGIN_LINE_MARK) {
        const char *next = (const char *)memchr(self.labels, '\n', self.labels_size) + 1;
        self.origin = self.labels + 1;
        self.origin_size = (size_t)(next - self.origin);
        self.labels_size -= 1 + self.origin_size;
        self.labels = self.labels_size > 0 ? next : NULL;
    }
    return self;
}

/* Of the labels in a field, with what precedes them. */
static size_t labels_bytes(const struct stored_type *self)
{
    if (self->labels_size == 0)
        return 0;
    size_t size = 1 + self->labels_size + (self->labels[self->labels_size - 1] != '\n');
    return size + (size == sizeof(struct sluice_trace));
}

static size_t large_bytes(const struct stored_type *self)
{
    return self->large != NULL ? sizeof(*self->large) : 0;
}

static size_t other_bytes(const struct stored_type *self)
{
    return self->type_size + large_bytes(self) + (self->trace != NULL ? sizeof(*self->trace) : 0);
}

bool stored_type_fits(const char *field, size_t size)
{
    const struct stored_type self = stored_type_read(field, size);
    return other_bytes(&self) <= WIRE_CONTENT_TYPE_BYTES_MAX && self.labels_size <= STORED_LABELS_TEXT_MAX;
}

const char *stored_type_error(const char *field, size_t size)
{
    const struct stored_type self = stored_type_read(field, size);
    size_t others = other_bytes(&self);
    if (others > WIRE_CONTENT_TYPE_BYTES_MAX)
        return "a content type has at most 255 bytes";
    if (self.origin != NULL)
        return "the labels are not in their stored form";
    if (self.labels == NULL)
        return NULL;
    struct stored_labels canonical;
    const char *why = stored_labels_read(self.labels, self.labels_size, &canonical);
    if (why == NULL &&
        (others + labels_bytes(&self) != size || memcmp(canonical.text, self.labels, self.labels_size) != 0))
        return "the labels are not in their stored form";
    return why;
}

size_t stored_type_size(const struct stored_type *self)
{
    return wire_traced_size(self->type_size + large_bytes(self), self->trace) + labels_bytes(self);
}

void stored_type_put(const struct stored_type *self, void *field)
{
    if (self->labels_size == 0 && self->large == NULL) {
        wire_traced_put(field, self->type, self->type_size, self->trace);
        return;
    }
    const struct sluice_large *within = self->large == NULL ? large_find(self->type, self->type_size) : NULL;
    const struct sluice_large *large = within != NULL ? within : self->large;
    size_t type_size = within != NULL ? (size_t)((const char *)within - self->type) : self->type_size;
    size_t bytes = labels_bytes(self), untraced = self->type_size + large_bytes(self);
    uint8_t *at = field;
    if (type_size > 0)
        memcpy(at, self->type, type_size);
    at += type_size;
    if (bytes > 0) {
        struct stored_labels canonical;
        (void)stored_labels_read(self->labels, self->labels_size, &canonical);
        memset(at, '\n', bytes);
        at[0] = '\0';
        memcpy(at + bytes - canonical.size, canonical.text, canonical.size);
    }
    /* With the descriptor goes whatever else the caller's type had behind it. */
    size_t rest = untraced - type_size;
    wire_traced_put(at + bytes, (const char *)large, rest,
                    wire_traced_size(untraced, self->trace) > untraced ? self->trace : NULL);
}

static const char *without_origin(const char *field, size_t *size, char scratch[WIRE_STORED_TYPE_BYTES_MAX])
{
    if (!stored_type_may_have_labels(field, *size))
        return field;
    const struct stored_type self = stored_type_read(field, *size);
    if (1 + self.origin_size != RESULT_ORIGIN_LINE_BYTES || *size > WIRE_STORED_TYPE_BYTES_MAX)
        return field;
    /* Without labels, their NUL goes too. Labels that are as long as a trace context get their newline back. */
    const size_t rest = self.type_size + 1 + RESULT_ORIGIN_LINE_BYTES;
    const size_t kept = self.type_size + (self.labels != NULL) + (1 + self.labels_size == sizeof(struct sluice_trace));
    memcpy(scratch, field, self.type_size + 1);
    scratch[self.type_size + 1] = '\n';
    memcpy(scratch + kept, field + rest, *size - rest);
    *size = kept + *size - rest;
    return scratch;
}

static const char *with_trimmed_labels(const char *field, size_t *size, char scratch[WIRE_STORED_TYPE_BYTES_MAX])
{
    if (!stored_type_may_have_labels(field, *size))
        return field;
    struct stored_type self = stored_type_read(field, *size);
    if (labels_fit_with_marks(self.labels, self.labels_size))
        return field;
    struct sluice_labels labels;
    char trimmed[WIRE_STORED_TYPE_BYTES_MAX]; /* `field` may be `scratch` */
    stored_labels_trim(self.labels, self.labels_size, &labels);
    self.labels = labels.text;
    self.labels_size = labels.size;
    stored_type_put(&self, trimmed);
    *size = stored_type_size(&self);
    return memcpy(scratch, trimmed, *size);
}

const char *stored_type_shown(const char *field, size_t *size, uint32_t flags, char scratch[WIRE_STORED_TYPE_BYTES_MAX])
{
    field = without_origin(field, size, scratch);
    if ((flags & (WIRE_FLAG_LABELS | WIRE_FLAG_ALL_MARKS)) == WIRE_FLAG_LABELS)
        field = with_trimmed_labels(field, size, scratch);
    size_t whole = *size;
    if ((flags & WIRE_FLAG_TRACES) == 0)
        *size = wire_type_size(field, whole);
    if ((flags & WIRE_FLAG_LABELS) != 0 || !stored_type_may_have_labels(field, whole))
        return field;
    const struct stored_type self = stored_type_read(field, whole);
    size_t end = self.labels != NULL ? (size_t)(self.labels - field) + self.labels_size : 0;
    if (self.labels == NULL || self.type_size + *size - end > WIRE_CONTENT_TYPE_BYTES_MAX)
        return field;
    memmove(scratch, field, self.type_size);
    memmove(scratch + self.type_size, field + end, *size - end);
    *size = self.type_size + *size - end;
    return scratch;
}
