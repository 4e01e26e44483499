/* The parser of readings agrees with jansson on whatever jansson accepts, and any input fits a table or is refused. The
 * input is a member, a line feed, and the value. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/detections.h"
#include "core/base/panic.h"
#include "core/base/state_name.h"
#include "core/base/text.h"
#include "protocol/series/table.h"

#define ROWS 3

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void compare(struct json_text text, const struct reading_path *path)
{
    struct reading_value value;
    size_t openings = 0;
    for (size_t i = 0; i < text.size; i++)
        openings += text.data[i] == '[' || text.data[i] == '{';
    const bool valid = reading_find(text, path, &value);
    json_auto_t *json = json_loadb(text.data, text.size, JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL, NULL);
    /* jansson ignores a zero byte after a number, and has higher limits. */
    if (json == NULL || memchr(text.data, 0, text.size) != NULL || openings > READING_DEPTH_MAX || text.size > 400)
        return;
    const json_t *at = json;
    for (size_t i = 0; i < path->count; i++)
        at = json_is_array(at) ? json_array_get(at, path->indexes[i])
                               : json_object_getn(at, path->names[i].data, path->names[i].size);
    ASSERT(valid && (at == NULL) == (value.kind == READING_MISSING));
    ASSERT(json_is_number(at) == reading_is_number(value.kind));
    ASSERT(!json_is_number(at) || json_number_value(at) == value.number);
}

static void tabulate(struct json_text text, const struct reading_path *path)
{
    struct table *table = table_create();
    bool fits = true;
    ASSERT(table != NULL);
    for (uint64_t row = 0; fits && row < ROWS && !table_full(table); row++)
        fits = table_add(table, row, text, row == 1 ? NULL : path);
    uint8_t *block = fits ? malloc(table_size(table)) : NULL;
    if (block != NULL)
        table_write(table, block);
    free(block);
    table_destroy(table);
}

/* Only well-formed text is a detector's result, and its events can be read back. */
static void detect(struct json_text text, const struct reading_path *path)
{
    struct bytes events = {0};
    struct detections detections = {.pause_ns = 1, .events = &events};
    struct reading_value value;
    struct detection_event event;
    for (uint64_t row = 0; row < ROWS; row++)
        ASSERT(detections_add_result(&detections, row + 1, row * row, text) == SLUICE_OK);
    const bool valid = reading_find(text, path, &value);
    ASSERT(valid || events.size == 2 * (sizeof(event) + strlen(DETECTIONS_UNREADABLE)));
    for (struct json_text rest = {(const char *)events.data, events.size}; rest.size > 0;)
        ASSERT(detections_next(&rest, &event) != NULL && event.last_ns - event.first_ns <= 1);
    detections_deinit(&detections);
    bytes_free(&events);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = memchr(data, '\n', size);
    const size_t skip = end == NULL ? 0 : (size_t)(end - data);
    const struct json_text text = {(const char *)data + skip, size - skip};
    char *member = strndup((const char *)data, skip);
    struct reading_path path;
    ASSERT(member != NULL);
    (void)reading_type_fits(text.data, text.size, true);
    if (reading_path_init(&path, member) == NULL && text.size <= READING_BYTES_MAX) {
        compare(text, &path);
        tabulate(text, &path);
        detect(text, &path);
        char state[SLUICE_STATE_BYTES_MAX + 1];
        ASSERT(!state_name_find(text, &path, state) || text_utf8_valid(state, strlen(state)));
    }
    free(member);
    return 0;
}
