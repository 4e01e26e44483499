/* Any text as labels and as a selector. What is accepted is canonical: it reads back as itself. */
#include <jansson.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "protocol/map/labels.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_message(const char *error)
{
    json_t *text = json_string(error);
    ASSERT(error[0] != '\0' && text != NULL);
    json_decref(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char labels[LABELS_BYTES] = "", again[LABELS_BYTES] = "", selector[SELECTOR_BYTES], error[LABEL_ERROR_BYTES] = "";
    char *text = strndup((const char *)data, size);
    ASSERT(text != NULL);
    bool are_labels = labels_add(labels, text, error);
    if (!are_labels)
        check_message(error);
    ASSERT(labels_add(again, labels, error) && strcmp(again, labels) == 0);
    json_t *object = labels_json(labels);
    ASSERT(object != NULL && (json_object_size(object) == 0) == (labels[0] == '\0'));
    json_decref(object);
    if (selector_parse(text, selector, error)) {
        ASSERT(selector_parse(selector, again, error) && strcmp(again, selector) == 0);
        ASSERT(selector_matches(selector, labels) || !are_labels);
    } else {
        check_message(error);
    }
    free(text);
    return 0;
}
