/* Labels as lines, as a header and within a stored content type: what is accepted comes back unchanged from each. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/base/text.h"
#include "gateway/text/labels.h"
#include "protocol/stored_type.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_stored(const struct sluice_labels *labels, unsigned parts)
{
    static const struct sluice_trace trace = {.id = {1}, .parent = {2}, .flags = 1};
    const struct sluice_large large = large_make("3000000000000000000000000000000a", UINT64_C(1) << 30, 7);
    const struct stored_type given = {.type = "a/b",
                                      .type_size = parts & 1 ? 3 : 0,
                                      .labels = labels->text,
                                      .labels_size = labels->size,
                                      .large = parts & 2 ? &large : NULL,
                                      .trace = parts & 4 ? &trace : NULL};
    char field[WIRE_STORED_TYPE_BYTES_MAX];
    size_t size = stored_type_size(&given);
    stored_type_put(&given, field);
    const struct stored_type read = stored_type_read(field, size);
    ASSERT(stored_type_error(field, size) == NULL && read.type_size == given.type_size);
    ASSERT((read.large == NULL) == (given.large == NULL) && (read.trace == NULL) == (given.trace == NULL));
    ASSERT(read.labels_size == labels->size && memcmp(read.labels, labels->text, labels->size) == 0);
}

static void check_labels(const struct sluice_labels *labels)
{
    char header[LABELS_HEADER_BYTES];
    struct sluice_labels again = {0};
    if (labels->size == 0)
        return;
    ASSERT(labels->size <= SLUICE_LABELS_TEXT_MAX && text_utf8_valid(labels->text, labels->size));
    labels_to_header(labels->text, labels->size, header);
    for (const char *at = header; *at != '\0'; at++)
        ASSERT(*at >= ' ' && *at < 0x7f);
    ASSERT(labels_from_header(header, &again) == NULL && strcmp(again.text, labels->text) == 0);
    if (labels_fit_with_marks(labels->text, labels->size) && sluice_labels_source_time(labels->text, labels->size) == 0)
        ASSERT(sluice_label_filter_error(labels->text, labels->size) == NULL);
    ASSERT(sluice_labels_match(labels->text, labels->size, labels->text, labels->size));
    ASSERT(!sluice_labels_match(labels->text, labels->size, NULL, 0));
    for (unsigned parts = 0; parts < 8; parts++)
        check_stored(labels, parts);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *text = (const char *)data;
    char header[LABELS_HEADER_BYTES], scratch[WIRE_STORED_TYPE_BYTES_MAX], *string = strndup(text, size);
    struct sluice_labels labels = {0};
    if (string != NULL && labels_from_header(string, &labels) == NULL)
        check_labels(&labels);
    free(string);
    if (sluice_labels_read(text, size, &labels) == NULL)
        check_labels(&labels);
    (void)sluice_label_filter_error(text, size);
    (void)sluice_labels_match(text, size / 2, text + size / 2, size - size / 2);
    labels_to_header(text, size, header);

    const struct stored_type parts = stored_type_read(text, size);
    ASSERT(parts.labels == NULL || stored_type_may_have_labels(text, size));
    if (stored_type_error(text, size) == NULL) {
        size_t shown_size = size;
        const char *shown = stored_type_shown(text, &shown_size, WIRE_FLAG_TRACES, scratch);
        ASSERT(stored_type_fits(text, size) && size <= WIRE_STORED_TYPE_BYTES_MAX);
        ASSERT(shown_size <= WIRE_CONTENT_TYPE_BYTES_MAX && (parts.labels == NULL) == (shown == text));
        shown_size = size;
        shown = stored_type_shown(text, &shown_size, WIRE_FLAG_TRACES | WIRE_FLAG_LABELS, scratch);
        const struct stored_type trimmed = stored_type_read(shown, shown_size);
        ASSERT(stored_type_error(shown, shown_size) == NULL && trimmed.labels_size <= SLUICE_LABELS_TEXT_MAX &&
               labels_fit_with_marks(trimmed.labels, trimmed.labels_size));
    }
    return 0;
}
