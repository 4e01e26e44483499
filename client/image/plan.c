/* The texts by which an image is continued: a mark within its stream, and the `next` at its end. Each is "image-", an
 * ID, and numbers that follow hyphens. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/image/image__.h"

#define TOKEN_PREFIX "image-"

static const size_t mark_members[] = {
    offsetof(struct image__plan, number),       offsetof(struct image__plan, history),
    offsetof(struct image__plan, base_ns),      offsetof(struct image__plan, since_ns),
    offsetof(struct image__plan, until_ns),     offsetof(struct image__plan, shard),
    offsetof(struct image__plan, epoch),        offsetof(struct image__plan, position),
    offsetof(struct image__plan, seen_ns),      offsetof(struct image__plan, versions),
    offsetof(struct image__plan, lost_entries),
};
static const size_t next_members[] = {offsetof(struct image__plan, base_ns), offsetof(struct image__plan, history)};
#define COUNT(members) (sizeof(members) / sizeof((members)[0]))

bool image_is_supported(const struct sluice_client *client)
{
    return client->map == NULL || client->map->level >= MAP_IMAGE_LEVEL;
}

bool image_owns_token(const char *token)
{
    return token != NULL && strncmp(token, TOKEN_PREFIX, strlen(TOKEN_PREFIX)) == 0;
}

static void write_token(const struct image__plan *plan, const size_t *members, size_t count,
                        char out[IMAGE__TOKEN_BYTES])
{
    char id[BACKUP_ID_TEXT_BYTES];
    backup_id_text(plan->id, id);
    int size = snprintf(out, IMAGE__TOKEN_BYTES, TOKEN_PREFIX "%s", id);
    for (size_t i = 0; i < count; i++) {
        uint64_t number = 0;
        memcpy(&number, (const char *)plan + members[i], sizeof(number));
        size += snprintf(out + size, IMAGE__TOKEN_BYTES - (size_t)size, "-%llu", (unsigned long long)number);
    }
}

static bool read_token(const char *text, const size_t *members, size_t count, struct image__plan *out)
{
    char id[BACKUP_ID_TEXT_BYTES];
    if (!image_owns_token(text))
        return false;
    text += strlen(TOKEN_PREFIX);
    (void)snprintf(id, sizeof(id), "%.*s", (int)sizeof(id) - 1, text);
    if (!backup_id_parse(id, out->id))
        return false;
    text += strlen(id);
    for (size_t i = 0; i < count; i++) {
        char *end = NULL;
        if (text[0] != '-' || text[1] < '0' || text[1] > '9')
            return false;
        const uint64_t number = strtoull(text + 1, &end, 10);
        if (number > INT64_MAX)
            return false;
        memcpy((char *)out + members[i], &number, sizeof(number));
        text = end;
    }
    return *text == '\0';
}

const char *image__plan_read(const struct image_wanted *wanted, struct image__plan *out,
                             char previous[BACKUP_ID_TEXT_BYTES])
{
    *out = (struct image__plan){0};
    previous[0] = '\0';
    if (wanted->cursor != NULL)
        return read_token(wanted->cursor, mark_members, COUNT(mark_members), out) && out->number > 0
                   ? NULL
                   : "cursor must be the body of a MARK block of the backup";
    if (wanted->since == NULL)
        return NULL;
    if (!read_token(wanted->since, next_members, COUNT(next_members), out) || out->base_ns == 0)
        return "since must be the \"next\" of the previous backup";
    backup_id_text(out->id, previous);
    out->since_ns = out->base_ns;
    return NULL;
}

const char *image_wanted_error(const struct image_wanted *wanted)
{
    struct image__plan plan;
    char previous[BACKUP_ID_TEXT_BYTES];
    return image__plan_read(wanted, &plan, previous);
}

void image__plan_mark(const struct image__plan *self, char out[IMAGE__TOKEN_BYTES])
{
    write_token(self, mark_members, COUNT(mark_members), out);
}

void image__plan_next(const struct image__plan *self, uint64_t at_ns, char out[IMAGE__TOKEN_BYTES])
{
    struct image__plan next = *self;
    next.base_ns = at_ns;
    write_token(&next, next_members, COUNT(next_members), out);
}

json_t *image__decimal(uint64_t number)
{
    return json_sprintf("%llu", (unsigned long long)number);
}

uint64_t image__number(const json_t *document, const char *name)
{
    const char *text = json_string_value(json_object_get(document, name));
    return text != NULL ? strtoull(text, NULL, 10) : 0;
}
