/* Which changes of the objects that match a pattern a watch tells. The store leaves out the others before they are
 * sent. */
#ifndef SLUICE_FILTER_H
#define SLUICE_FILTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* All zero: every change. */
struct sluice_filter {
    bool no_puts, no_deletes;
    /* Of puts alone: a delete has no size, type or labels. */
    uint64_t size_min;
    uint64_t size_end;        /* sizes from this one on are left out; 0: none */
    const char *content_type; /* "image/jpeg", or "image/" and a star for all of them; NULL: any */
    size_t content_type_size;
    const char *labels; /* a label filter, see sluice_labels.h; NULL: any */
    size_t labels_size;
};

/* NULL, or a sentence that says what is wrong with it. */
const char *sluice_filter_error(const struct sluice_filter *self);
/* An object's parameters of the type (`; charset=…`) and the case of letters don't count. The label
 * filter is not applied: see sluice_labels_match. */
bool sluice_filter_wants(const struct sluice_filter *self, bool deleted, uint64_t size, const char *content_type,
                         size_t content_type_size);

#ifdef __cplusplus
}
#endif
#endif
