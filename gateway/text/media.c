#include "gateway/text/media.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "gateway/text/parse.h"

#define PARAMETER       ";sluice-encoding="
#define PARAMETER_BYTES (sizeof(PARAMETER) - 1)

/* A list of content codings, such as "gzip, br" (RFC 9110, 8.4). */
static bool is_encoding(const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        bool separator = i > 0 && i + 1 < size && (text[i] == ',' || text[i] == ' ');
        if (!separator && !parse_is_token(text + i, 1))
            return false;
    }
    return size > 0;
}

static struct media split(const char *field, size_t size)
{
    struct media media = {.type = field, .type_size = size, .encoding = ""};
    const char *last = size > 0 ? memrchr(field, ';', size) : NULL;
    size_t tail = last != NULL ? (size_t)(field + size - last) : 0;
    if (tail > PARAMETER_BYTES && memcmp(last, PARAMETER, PARAMETER_BYTES) == 0 &&
        is_encoding(last + PARAMETER_BYTES, tail - PARAMETER_BYTES)) {
        media.type_size = size - tail;
        media.encoding = last + PARAMETER_BYTES;
        media.encoding_size = tail - PARAMETER_BYTES;
    }
    return media;
}

struct media media_of(const struct sluice_object *object)
{
    return split(object->content_type, object->content_type_size);
}

struct media media_for_headers(const struct sluice_object *object)
{
    struct media media = media_of(object);
    if (media.type_size == 0 || !media_is_printable(media.type, media.type_size)) {
        media.type = MEDIA_DEFAULT_TYPE;
        media.type_size = strlen(MEDIA_DEFAULT_TYPE);
    }
    return media;
}

bool media_is_printable(const char *text, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (text[i] < 0x20 || text[i] > 0x7e)
            return false;
    }
    return true;
}

bool media_is_identity(const char *encoding)
{
    return encoding == NULL || encoding[0] == '\0' || strcasecmp(encoding, "identity") == 0;
}

const char *media_add_encoding(struct sluice_operation *operation, const char *encoding,
                               char storage[MEDIA_BYTES_MAX + 1])
{
    if (media_is_identity(encoding))
        return NULL;
    if (!is_encoding(encoding, strlen(encoding)))
        return "a content encoding must be a list of codings, for example gzip";
    struct media given = split(operation->content_type, operation->content_type_size);
    if (given.encoding_size > 0)
        return "the content type already has the parameter sluice-encoding; give the encoding once";
    if (given.type_size == 0) {
        given.type = MEDIA_DEFAULT_TYPE;
        given.type_size = strlen(MEDIA_DEFAULT_TYPE);
    }
    int size =
        snprintf(storage, MEDIA_BYTES_MAX + 1, "%.*s" PARAMETER "%s", (int)given.type_size, given.type, encoding);
    if (size < 0 || size > (int)MEDIA_BYTES_MAX)
        return "the content type and the content encoding together are limited to 238 bytes";
    operation->content_type = storage;
    operation->content_type_size = (size_t)size;
    return NULL;
}
_Static_assert(MEDIA_BYTES_MAX - PARAMETER_BYTES == 238, "the limit in the message above");
