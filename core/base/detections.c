#include "core/base/detections.h"

#include <float.h>
#include <math.h>
#include <string.h>
#include <sys/param.h>

#include "protocol/text/fnv.h"

#define PROBES_MAX   16U
#define SCORE_DIGITS 14U /* more take the slow conversion */

enum { BOX, LABEL, SCORE };

struct box {
    struct json_text label;
    float score;
};

static const struct reading_path whole_value;

enum sluice_status detections_add_event(struct detections *self, const struct detection_event *event, const char *label)
{
    const uint64_t hash = fnv1a(FNV_BASIS, label, event->label_size);
    uint32_t *slot = NULL;
    for (uint32_t probe = 0; probe < PROBES_MAX; probe++) {
        struct detection_event known;
        slot = &self->latest[(hash + probe) % DETECTIONS_SLOTS];
        if (*slot == 0)
            break;
        uint8_t *known_label = self->events->data + *slot;
        memcpy(&known, known_label - sizeof(known), sizeof(known));
        if (known.label_size != event->label_size || memcmp(known_label, label, known.label_size) != 0)
            continue;
        if (event->first_ns > known.last_ns && event->first_ns - known.last_ns > self->pause_ns)
            break;
        if (known.first_ns > event->last_ns && known.first_ns - event->last_ns > self->pause_ns)
            break;
        known.first_ns = MIN(known.first_ns, event->first_ns);
        known.last_ns = MAX(known.last_ns, event->last_ns);
        if (event->score > known.score) {
            known.score = event->score;
            known.version = event->version;
        }
        memcpy(known_label - sizeof(known), &known, sizeof(known));
        return SLUICE_OK;
    }
    const enum sluice_status status = bytes_reserve(self->events, sizeof(*event) + event->label_size);
    if (status != SLUICE_OK)
        return status;
    *slot = (uint32_t)(self->events->size + sizeof(*event));
    memcpy(self->events->data + self->events->size, event, sizeof(*event));
    memcpy(self->events->data + *slot, label, event->label_size);
    self->events->size = *slot + event->label_size;
    return SLUICE_OK;
}

static float score_of(struct json_text text)
{
    struct reading_value value;
    if (text.size > SCORE_DIGITS && text.data[1] == '.' && memchr(text.data, 'e', text.size) == NULL &&
        memchr(text.data, 'E', text.size) == NULL)
        text.size = SCORE_DIGITS;
    if (text.size == 0 || !reading_find(text, &whole_value, &value) || !reading_is_number(value.kind))
        return -INFINITY;
    return (float)MAX(MIN(value.number, FLT_MAX), -FLT_MAX);
}

static bool add_box(void *arg, const struct json_text members[READING_RECORD_MEMBERS])
{
    struct detections *self = arg;
    const bool named = members[LABEL].size > 0 && strchr("\"-0123456789", *members[LABEL].data) != NULL;
    const struct box box = {named ? members[LABEL] : (struct json_text){"", 0}, score_of(members[SCORE])};
    self->status = bytes_append(&self->boxes, &box, sizeof(box));
    return self->status == SLUICE_OK && members[BOX].size > 0;
}

static bool read_boxes(struct detections *self, struct json_text value)
{
    static const struct reading_path member = {.count = 1, .names = {{"detections", 10}}, .indexes = {SIZE_MAX}};
    const struct reading_records records = {
        .names = {[BOX] = {"box", 3}, [LABEL] = {"label", 5}, [SCORE] = {"score", 5}}, .visit = add_box, .arg = self};
    struct reading_value list;
    self->boxes.size = 0;
    const size_t mark = value.size >= 3 && memcmp(value.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    return reading_records((struct json_text){value.data + mark, value.size - mark}, &records) ||
           (reading_find(value, &member, &list) && list.kind == READING_ARRAY && reading_records(list.text, &records));
}

/* memmem builds a table in each call, which takes longer than the search. */
static bool contains(struct json_text text, const char *part)
{
    const size_t size = strlen(part);
    const char *end = text.data + text.size;
    for (const char *at = text.data; (at = memchr(at, part[0], (size_t)(end - at))) != NULL; at++)
        if ((size_t)(end - at) >= size && memcmp(at, part, size) == 0)
            return true;
    return size == 0;
}

enum sluice_status detections_add_result(struct detections *self, uint64_t version, uint64_t time_ns,
                                         struct json_text value)
{
    static const struct box unreadable = {{DETECTIONS_UNREADABLE, sizeof(DETECTIONS_UNREADABLE) - 1}, -INFINITY};
    if (self->wanted != NULL && value.size > 0 && memchr(value.data, '\\', value.size) == NULL &&
        !contains(value, self->wanted))
        return SLUICE_OK;
    const bool readable = read_boxes(self, value);
    const struct box *boxes = readable ? (const struct box *)self->boxes.data : &unreadable;
    const size_t count = readable ? self->boxes.size / sizeof(*boxes) : 1;
    for (size_t i = 0; i < count && self->status == SLUICE_OK; i++) {
        const struct detection_event event = {time_ns, time_ns, version, boxes[i].score, (uint32_t)boxes[i].label.size};
        self->status = detections_add_event(self, &event, boxes[i].label.data);
    }
    return self->status;
}

void detections_deinit(struct detections *self)
{
    bytes_free(&self->boxes);
}

void detections_widen(struct detection_event *summary, uint64_t first_ns, uint64_t last_ns, uint64_t version)
{
    summary->first_ns = summary->version == 0 ? first_ns : MIN(summary->first_ns, first_ns);
    summary->last_ns = MAX(summary->last_ns, last_ns);
    summary->version = MAX(summary->version, version);
    summary->label_size = 1;
}

const char *detections_next(struct json_text *rest, struct detection_event *out)
{
    if (rest->size < sizeof(*out))
        return NULL;
    memcpy(out, rest->data, sizeof(*out));
    if (rest->size - sizeof(*out) < out->label_size)
        return NULL;
    const char *label = rest->data + sizeof(*out);
    *rest = (struct json_text){label + out->label_size, rest->size - sizeof(*out) - out->label_size};
    return label;
}
