/* A version's labels together with its marks: the labels of backdated.h and corrections.h. Marks do
 * not count toward a version's limits, so this text can be longer than a struct sluice_labels.
 * See docs/design/imports.md. */
#ifndef PROTOCOL_STORED_LABELS_H
#define PROTOCOL_STORED_LABELS_H

#include "api/sluice_labels.h"

#define STORED_LABELS_MAX      (SLUICE_LABELS_MAX + 8U)       /* with the source time and each mark */
#define STORED_LABELS_TEXT_MAX (SLUICE_LABELS_TEXT_MAX + 64U) /* enough for any marks that a version has at once */

/* Request: the client takes all marks. Other clients get what stored_labels_trim leaves. */
#define WIRE_FLAG_ALL_MARKS (1U << 27)

struct stored_labels {
    size_t size;
    char text[STORED_LABELS_TEXT_MAX + 1];
};

bool label_is_mark(const struct sluice_label *label);

/* Like their counterparts in api/sluice_labels.h, but they never leave a mark out. */
const char *stored_labels_add(struct stored_labels *self, const struct sluice_label *label);
const char *stored_labels_read(const char *text, size_t size, struct stored_labels *out);

/* Is a valid text within a version's limits even if its marks count? */
bool labels_fit_with_marks(const char *text, size_t size);
/* What is left of a valid text if its marks count. Marks give way to other labels, except for SUPERSEDED_LABEL. */
void stored_labels_trim(const char *text, size_t size, struct sluice_labels *out);

#endif
