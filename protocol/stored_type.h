/* A version's content type as commands, records and storage hold it. Up to three optional parts follow the type:
 *
 *     content type | NUL, labels | descriptor of a large value (large.h) | trace context (wire.h)
 *
 * Each part starts with a NUL, and is recognized from the end of the field. The labels are a canonical text of
 * stored_labels.h, so they end with a newline and contain no NUL. Where they would be as long as a trace context,
 * a newline precedes them. Labels do not count toward the 255 bytes of the other parts. Frozen.
 * In a result that is restored or being backed up, a hidden line can precede the labels or take
 * their place (lambda/result_origin.h). */
#ifndef PROTOCOL_STORED_TYPE_H
#define PROTOCOL_STORED_TYPE_H

#include "protocol/large.h"
#include "protocol/stored_labels.h"
#include "protocol/wire.h"

/* The request flags with which a client takes all parts. */
#define STORED_TYPE_ALL_PARTS (WIRE_FLAG_TRACES | WIRE_FLAG_LABELS | WIRE_FLAG_ALL_MARKS)

struct stored_type {
    const char *type;
    size_t type_size;
    const char *labels; /* NULL: none */
    size_t labels_size;
    const struct sluice_large *large; /* NULL: none */
    const struct sluice_trace *trace; /* NULL: none */
    const char *origin;               /* the hidden line after its mark, or NULL; stored_type_put leaves it out */
    size_t origin_size;               /* with the newline */
};

/* The parts borrow from the field. */
struct stored_type stored_type_read(const char *field, size_t size);

/* A quick test that spares most fields without labels the reading. */
static inline bool stored_type_may_have_labels(const char *field, size_t size)
{
    size = wire_type_size(field, size);
    return size > 0 && (field[size - 1] == '\n' ||
                        (size > sizeof(struct sluice_large) && field[size - sizeof(struct sluice_large) - 1] == '\n'));
}

/* The labels of a field that a NUL follows, as a string; "" if it has none. */
static inline const char *stored_type_labels(const char *field, size_t size)
{
    const char *labels = stored_type_may_have_labels(field, size) ? stored_type_read(field, size).labels : NULL;
    return labels != NULL ? labels : "";
}

/* Are the labels, and the other parts together, within their limits? */
bool stored_type_fits(const char *field, size_t size);
/* Checks all of a field that came from outside. NULL, or a static sentence. */
const char *stored_type_error(const char *field, size_t size);

/* For these two, `type` may end with the descriptor instead of `large`, and the labels are any text that
 * stored_labels_read accepts. The trace context is left out where there is no room, as by wire_traced_size. */
size_t stored_type_size(const struct stored_type *self);
void stored_type_put(const struct stored_type *self, void *field);

/* The field for a client whose request has these flags: without the parts that it would take for the content type,
 * a restored origin, and marks that it has no room for. Updates `*size`, and returns `field` or `scratch`. */
const char *stored_type_shown(const char *field, size_t *size, uint32_t flags,
                              char scratch[WIRE_STORED_TYPE_BYTES_MAX]);

#endif
