#include "core/base/text_file.h"

#include <errno.h>
#include <iconv.h>
#include <string.h>

#include "protocol/text/bom.h"

static const char not_text[] = "the file is binary, or in an unknown encoding; save it as UTF-8 text";

static const char *convert(struct bytes *text, const char *encoding)
{
    struct bytes result = {0};
    if (bytes_reserve(&result, 2 * text->size) != SLUICE_OK)
        return strerror(ENOMEM);
    char *from = (char *)text->data, *to = (char *)result.data;
    size_t left = text->size, space = result.capacity;
    iconv_t converter = iconv_open("UTF-8", encoding);
    if ((intptr_t)converter != -1) {
        (void)iconv(converter, &from, &left, &to, &space);
        (void)iconv_close(converter);
    }
    result.size = result.capacity - space;
    explicit_bzero(text->data, text->size); /* it may be a secret */
    bytes_free(text);
    *text = result;
    return left == 0 ? nullptr : not_text;
}

const char *text_file_decode(struct bytes *text)
{
    const char *encoding = bom_encoding((const char *)text->data, text->size);
    const char *why = encoding != nullptr ? convert(text, encoding) : nullptr;
    if (bytes_reserve(text, 1) != SLUICE_OK)
        return strerror(ENOMEM);
    const size_t mark = bom_size((const char *)text->data, text->size), size = text->size - mark;
    memmove(text->data, text->data + mark, size);
    text->data[size] = '\0';
    text->size = strlen((const char *)text->data);
    return text->size < size ? not_text : why;
}

const char *text_file_read(FILE *file, size_t bytes_max, const char *too_large, struct bytes *out)
{
    if (file == nullptr)
        return strerror(errno);
    if (bytes_reserve(out, bytes_max + 1) != SLUICE_OK)
        return strerror(ENOMEM);
    out->size = fread(out->data, 1, bytes_max + 1, file);
    return ferror(file) ? strerror(errno) : out->size > bytes_max ? too_large : text_file_decode(out);
}
