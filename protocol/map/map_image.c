/* The restore of an image in the cluster map's document. */
#include <string.h>

#include "protocol/map/generation.h"
#include "protocol/map/map__.h"

static json_t *decimal(uint64_t number)
{
    return json_sprintf("%llu", (unsigned long long)number);
}

bool map__write_image(const struct map *self, json_t *document)
{
    const struct map_image *image = &self->image;
    if (image->since == 0)
        return true;
    json_t *spans = json_array();
    bool good = true;
    for (uint32_t i = 0; good && i < image->span_count; i++)
        good = json_array_append_new(
                   spans, json_pack("[o, o]", decimal(image->spans[i].from), decimal(image->spans[i].to))) == 0;
    json_t *item =
        json_pack("{s:i, s:i, s:b, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "phase", (int)image->phase, "omitted",
                  (int)image->omitted, "interrupted", image->interrupted, "since", decimal(image->since), "restores",
                  decimal(image->restores), "at_ns", decimal(image->at_ns), "resumed_ns", decimal(image->resumed_ns),
                  "recoveries", decimal(image->recoveries), "copied_ns", decimal(image->copied_ns), "spans", spans);
    return json_object_set_new(document, "image", item) == 0 && good;
}

bool map_image_read_spans(struct map_image *self, const json_t *spans)
{
    if (!json_is_array(spans) || json_array_size(spans) > MAP_IMAGE_SPANS_MAX)
        return false;
    self->span_count = (uint32_t)json_array_size(spans);
    for (uint32_t i = 0; i < self->span_count; i++) {
        const json_t *span = json_array_get(spans, i);
        if (!map__read_number(json_array_get(span, 0), &self->spans[i].from) ||
            !map__read_number(json_array_get(span, 1), &self->spans[i].to) || self->spans[i].from > self->spans[i].to ||
            self->spans[i].to > self->at_ns || (i > 0 && self->spans[i].from <= self->spans[i - 1].to))
            return false;
    }
    return true;
}

enum sluice_status map__read_image(const struct map__reading *reading, const json_t *document)
{
    struct map_image *image = &reading->map->image;
    const json_t *item = json_object_get(document, "image");
    if (item == NULL)
        return SLUICE_OK;
    uint64_t phase = 0;
    uint64_t omitted = 0;
    const struct {
        const char *name;
        uint64_t high;
        uint64_t *out;
    } numbers[] = {
        {"phase", MAP_IMAGE_PAUSED, &phase},           {"omitted", UINT32_MAX, &omitted},
        {"since", UINT64_MAX, &image->since},          {"at_ns", INT64_MAX, &image->at_ns},
        {"resumed_ns", INT64_MAX, &image->resumed_ns}, {"recoveries", GENERATION_MAX, &image->recoveries},
        {"copied_ns", UINT64_MAX, &image->copied_ns},  {"restores", MAP_IMAGE_RESTORES_MAX, &image->restores},
    };
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        const enum sluice_status status =
            map__number_of(reading, item, "the image", numbers[i].name, 0, numbers[i].high, numbers[i].out);
        if (status != SLUICE_OK)
            return status;
    }
    image->phase = (enum map_image_phase)phase;
    image->omitted = (uint32_t)omitted;
    image->interrupted = json_is_true(json_object_get(item, "interrupted"));
    return map_image_read_spans(image, json_object_get(item, "spans"))
               ? SLUICE_OK
               : map__refuse(reading, "cluster map: the image's \"spans\" are not a timeline");
}

const char *map_image_explain(const struct map_image *self)
{
    if (self->phase == MAP_IMAGE_NONE)
        return NULL;
    if (self->phase == MAP_IMAGE_PAUSED)
        return "a restore has paused the store, so no lambda runs; if that command has ended, run it again";
    if (self->interrupted)
        return "a node's restart has interrupted the restore, and the store serves no data; run sluice restore again";
    return "the store serves no data until its restore has finished; if that command has ended, run it again";
}

uint64_t map_image_copied_ns(const struct map *self)
{
    const uint64_t until = self->history.restore.until_ns;
    return until == self->image.at_ns ? self->image.copied_ns : until;
}

bool map_image_is_loaded(const struct map *self)
{
    const struct map_restore *restore = &self->history.restore;
    return restore->last[0] != '\0' && strcmp(restore->last, restore->current) == 0;
}

size_t map_image_shards_left(const struct map *self)
{
    size_t count = 0;
    for (size_t i = 0; i < self->shard_count; i++)
        count += self->shards[i].moving != 0;
    return count;
}
