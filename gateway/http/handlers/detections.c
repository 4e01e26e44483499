#include "gateway/http/handlers/detections.h"

#include <jansson.h>
#include <math.h>
#include <string.h>

#include "core/base/detections.h"

/* A number, and a string that is not valid Unicode, keep their spelling. */
static json_t *decode_label(const char *label, size_t size)
{
    const size_t quote = size >= 2 && label[0] == '"';
    json_t *text = quote != 0 ? json_loadb(label, size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL) : NULL;
    return text != NULL ? text : json_stringn_nocheck(label + quote, size - 2 * quote);
}

static bool is_wanted(const json_t *label, const char *wanted)
{
    return wanted == NULL ||
           (json_string_length(label) == strlen(wanted) && strcmp(json_string_value(label), wanted) == 0);
}

static void emit_event(struct emit *out, const struct detection_event *event, const json_t *label)
{
    char score[32] = "null";
    if (isfinite(event->score))
        (void)snprintf(score, sizeof(score), "%g", (double)event->score);
    char *comma = strchr(score, ','); /* a lambda in this process may have changed the locale */
    if (comma != NULL)
        *comma = '.';
    emit_text(out, "{\"label\":");
    emit_string(out, json_string_value(label), json_string_length(label));
    emit_char(out, ',');
    emit_times(out, "first", event->first_ns);
    emit_char(out, ',');
    emit_times(out, "last", event->last_ns);
    emit_text(out, ",\"version\":");
    emit_u64(out, event->version);
    emit_text(out, ",\"score\":");
    emit_text(out, score);
    emit_char(out, '}');
}

static void emit_version(struct emit *out, const char *member, uint64_t version)
{
    if (version == 0)
        return;
    emit_text(out, member);
    emit_u64(out, version);
    emit_char(out, ',');
}

void detections__emit(struct emit *out, const struct sluice_answer *page, uint64_t pause_ns, const char *wanted)
{
    const struct sluice_object found = page->object_count > 0 ? page->objects[0] : (struct sluice_object){0};
    struct bytes merged = {0};
    struct detections detections = {.pause_ns = pause_ns, .events = &merged};
    struct detection_event event, skipped = {0}, picture = {0};
    const char *label, *separator = "";
    for (struct json_text rest = {found.data, found.data_size}; (label = detections_next(&rest, &event)) != NULL;) {
        struct detection_event *summary = event.label_size == 0                  ? NULL
                                          : label[0] == DETECTIONS_UNREADABLE[0] ? &skipped
                                          : label[0] == DETECTIONS_PICTURE[0]    ? &picture
                                                                                 : NULL;
        if (summary != NULL)
            detections_widen(summary, event.first_ns, event.last_ns, event.version);
        else if (detections_add_event(&detections, &event, label) != SLUICE_OK)
            out->failed = true;
    }
    emit_text(out, "\"events\":[");
    for (struct json_text rest = {(const char *)merged.data, merged.size};
         (label = detections_next(&rest, &event)) != NULL;) {
        json_auto_t *text = decode_label(label, event.label_size);
        out->failed |= text == NULL;
        if (text == NULL || !is_wanted(text, wanted))
            continue;
        emit_text(out, separator);
        emit_event(out, &event, text);
        separator = ",";
    }
    emit_text(out, found.lost ? "],\"incomplete\":true," : "],");
    emit_version(out, "\"skipped_version\":", skipped.version);
    emit_version(out, "\"picture_version\":", picture.version);
    detections_deinit(&detections);
    bytes_free(&merged);
}
