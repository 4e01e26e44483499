/* The JSON scanner and the splitting of batches agree with jansson on whatever jansson accepts. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "gateway/text/batch_body.h"
#include "protocol/text/base64.h"

#define OPERATIONS 4

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* NOLINTNEXTLINE(misc-no-recursion): jansson limits the depth. */
static size_t count_values(json_t *json)
{
    size_t count = 1;
    for (size_t i = 0; i < json_array_size(json); i++)
        count += count_values(json_array_get(json, i));
    for (void *each = json_object_iter(json); each != NULL; each = json_object_iter_next(json, each))
        count += count_values(json_object_iter_value(each));
    return count;
}

static void check_data(struct json_text text, const json_t *parsed)
{
    uint8_t *ours = malloc(text.size / 4 * 3 + 3), *theirs = malloc(text.size / 4 * 3 + 3);
    size_t our_size = 0, their_size = 0;
    ASSERT(ours != NULL && theirs != NULL);
    const bool good = batch_body_decode(text, ours, &our_size);
    if (parsed != NULL) {
        ASSERT(good == base64_decode(BASE64_PADDED, json_string_value(parsed), json_string_length(parsed), theirs,
                                     &their_size));
        ASSERT(!good || (our_size == their_size && memcmp(ours, theirs, our_size) == 0));
    }
    free(ours);
    free(theirs);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct json_text text = {(const char *)data, size};
    /* jansson ignores a zero byte after a number. */
    json_auto_t *json =
        memchr(data, 0, size) == NULL ? json_loadb(text.data, size, JSON_REJECT_DUPLICATES, NULL) : NULL;
    struct json_text rest = text, values[OPERATIONS] = {0};
    const size_t count = count_values(json);
    const bool whole = json_scan_value(&rest).size > 0 && json_scan_token(&rest).size == 0;
    const bool exact = json_scan_fits(text, count) && !json_scan_fits(text, count - 1);
    ASSERT(json == NULL || (whole && exact));

    struct bytes outline = {0};
    const json_t *operations = json_object_size(json) == 1 ? json_object_get(json, "operations") : NULL;
    if (batch_body_split(text, &outline, values, OPERATIONS) == SLUICE_OK)
        for (size_t i = 0; i < OPERATIONS; i++)
            if (values[i].data != NULL)
                check_data(values[i], json_object_get(json_array_get(operations, i), "data"));
    bytes_free(&outline);
    return 0;
}
