/* Labels: a user's names and values on one version of an object. They are passed around as text, one `name=value` line
 * for each label. A label filter is such a text too, with one requirement on each line. Pure functions, any thread. */
#ifndef SLUICE_LABELS_H
#define SLUICE_LABELS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define SLUICE_LABELS_MAX           32u   /* labels of a version, and requirements of a filter */
#define SLUICE_LABELS_BYTES_MAX     1024u /* of the text: all names and values, and two bytes for each label */
#define SLUICE_LABEL_NAME_BYTES_MAX 63u
/* A mirror adds this label: the version's commit timestamp at the source. It does not count toward those limits. */
#define SLUICE_SOURCE_TIME_LABEL "sluice/source-time"
#define SLUICE_LABELS_TEXT_MAX   (SLUICE_LABELS_BYTES_MAX + 40u) /* with that label */

/* Borrows from a text. Neither part ends with a NUL. */
struct sluice_label {
    const char *name;
    size_t name_size;
    const char *value;
    size_t value_size;
};

/* A checked text in the form that the store returns: each line ends with a newline, and labels are sorted by name.
 * It is empty while `size` is 0; otherwise a NUL follows the text. */
struct sluice_labels {
    size_t size;
    char text[SLUICE_LABELS_TEXT_MAX + 1];
};

/* The functions that return a string return NULL, or a static sentence that says what is wrong. */

/* Adds one label. Use it for text from elsewhere, in which a newline could otherwise start another label.
 * A name is ASCII letters, digits and . _ - /, and starts with a letter or a digit. A value is UTF-8 without control
 * characters, and may be empty. Marks such as `sluice/backdated` do not count toward the limits. A write stores none
 * of them, so the text loses them if it runs out of room. */
const char *sluice_labels_add(struct sluice_labels *self, const struct sluice_label *label);
/* The same for `name=value`. */
const char *sluice_labels_add_pair(struct sluice_labels *self, const char *pair, size_t size);
/* Checks and sorts a whole text, whose last newline is optional. */
const char *sluice_labels_read(const char *text, size_t size, struct sluice_labels *out);

/* Walks a text; start with *offset = 0. False at the end. */
bool sluice_labels_next(const char *text, size_t size, size_t *offset, struct sluice_label *out);
bool sluice_labels_find(const char *text, size_t size, const char *name, struct sluice_label *out);
/* The value of SLUICE_SOURCE_TIME_LABEL; 0: there is none. */
uint64_t sluice_labels_source_time(const char *text, size_t size);

/* Adds one requirement to a filter: `name=value`, `name!=value`, `name` (the label exists) or `!name`. */
const char *sluice_label_filter_add(struct sluice_labels *self, const char *requirement, size_t size);
/* Checks a whole filter, whose last newline is optional. */
const char *sluice_label_filter_error(const char *filter, size_t size);
/* Do the labels meet all requirements of the filter? A version without the label meets `name!=value`. */
bool sluice_labels_match(const char *filter, size_t filter_size, const char *labels, size_t labels_size);

#ifdef __cplusplus
}
#endif
#endif
