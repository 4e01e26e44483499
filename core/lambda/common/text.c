#include "core/base/text.h"

#include "core/lambda/lambda__.h"

size_t lambda__tidy(char *text, size_t size, bool lines)
{
    while (size > 0 && !text_utf8_valid(text, size)) {
        size_t good = size;
        while (!text_utf8_valid(text, good))
            good--;
        if (size - good < 4) {
            size = good; /* cut within a character */
            break;
        }
        text[good] = '?';
    }
    for (size_t i = 0; i < size; i++)
        if (((unsigned char)text[i] < 0x20 && !(lines && text[i] == '\n')) || text[i] == 0x7f)
            text[i] = ' ';
    while (size > 0 && text[size - 1] == ' ')
        size--;
    return size;
}
