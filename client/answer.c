/* Copies of answers, which outlast their callback. */
#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

#include "client/blocking__.h"
#include "protocol/large.h"

static struct sluice_answer no_memory = {
    .status = SLUICE_MEMORY,
    .detail = "no memory to keep the response; if the call was a write, it may have been applied"};

/* The same code first measures a copy (`base` is NULL), then writes it. */
struct space {
    char *base;
    size_t used;
};

/* A copy with a NUL behind it. NULL for NULL, and while measuring. */
static void *place(struct space *space, const void *data, size_t size)
{
    if (data == NULL)
        return NULL;
    size_t at = (space->used + alignof(max_align_t) - 1) & ~(alignof(max_align_t) - 1);
    space->used = at + size + 1;
    if (space->base == NULL)
        return NULL;
    memcpy(space->base + at, data, size);
    space->base[at + size] = '\0';
    return space->base + at;
}

static const char *place_text(struct space *space, const char *text)
{
    return text == NULL ? NULL : place(space, text, strlen(text));
}

static struct sluice_object place_object(struct space *space, struct sluice_object object)
{
    object.key = place(space, object.key != NULL ? object.key : "", object.key_size);
    object.content_type =
        place(space, object.content_type != NULL ? object.content_type : "", object.content_type_size);
    object.trace = place(space, object.trace, sizeof(*object.trace));
    object.large = place(space, object.large, sizeof(*object.large));
    object.labels = place(space, object.labels, object.labels_size);
    object.data = place(space, object.data, object.data_size);
    object.value = NULL;
    return object;
}

static void place_answer(struct space *space, const struct sluice_answer *from)
{
    struct sluice_answer copy = *from, *out = place(space, from, sizeof(*from));
    struct sluice_object *objects = place(space, from->objects, from->object_count * sizeof(*objects));
    const char **prefixes = place(space, (const void *)from->prefixes, from->prefix_count * sizeof(*prefixes));
    for (size_t i = 0; i < from->object_count; i++) {
        struct sluice_object object = place_object(space, from->objects[i]);
        if (objects != NULL)
            objects[i] = object;
    }
    for (size_t i = 0; i < from->prefix_count; i++) {
        const char *prefix = place(space, from->prefixes[i], from->prefix_sizes[i]);
        if (prefixes != NULL)
            prefixes[i] = prefix;
    }
    struct sluice_gap *gaps = place(space, from->gaps, from->gap_count * sizeof(*gaps));
    for (size_t i = 0; i < from->gap_count; i++) {
        const char *pool = place_text(space, from->gaps[i].pool);
        if (gaps != NULL)
            gaps[i].pool = pool;
    }
    copy.gaps = gaps;
    copy.objects = objects;
    copy.prefixes = prefixes;
    copy.prefix_sizes = place(space, from->prefix_sizes, from->prefix_count * sizeof(*from->prefix_sizes));
    copy.detail = place_text(space, from->detail);
    copy.cursor = place_text(space, from->cursor);
    copy.watch_cursor = place_text(space, from->watch_cursor);
    copy.json = place_text(space, from->json);
    if (out != NULL)
        *out = copy;
}

struct sluice_answer *blocking__copy(const struct sluice_answer *answer)
{
    struct space space = {0};
    place_answer(&space, answer);
    space = (struct space){.base = malloc(space.used)};
    if (space.base == NULL)
        return &no_memory;
    place_answer(&space, answer);
    return (struct sluice_answer *)(void *)space.base;
}

struct sluice_answer *blocking__status(enum sluice_status status, const char *detail)
{
    return blocking__copy(
        &(struct sluice_answer){.status = status, .detail = detail != NULL ? detail : sluice_status_text(status)});
}

bool blocking__failed(const struct sluice_answer *answer)
{
    return answer == &no_memory;
}

void sluice_answer_free(struct sluice_answer *answer)
{
    if (answer != &no_memory)
        free(answer);
}

void sluice_keep_answer(void *answer_pointer, const struct sluice_answer *answer)
{
    *(struct sluice_answer **)answer_pointer = blocking__copy(answer);
}
