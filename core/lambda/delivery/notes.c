#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/delivery/delivery__.h"

#define TEXT_BYTES (2 * (size_t)LAMBDA__ERROR_BYTES) /* an error, and a key before it */

struct delivery_note *lambda__note(struct lambda__slot *slot, int kind, size_t text_size)
{
    struct delivery_actions *actions = slot->delivery->actions;
    struct delivery_note *note = malloc(sizeof(*note) + text_size + 1);
    if (note == NULL)
        return NULL;
    *note = (struct delivery_note){.kind = kind, .slot = slot};
    note->text[0] = note->text[text_size] = '\0';
    *(actions->notes != NULL ? &actions->last_note->next : &actions->notes) = note;
    actions->last_note = note;
    return note;
}

__attribute__((format(printf, 3, 0))) static void tell(struct lambda__slot *slot, int kind, const char *format,
                                                       va_list arguments)
{
    char text[TEXT_BYTES] = "";
    (void)vsnprintf(text, sizeof(text), format, arguments);
    struct delivery_note *note = lambda__note(slot, kind, strlen(text));
    if (note != NULL)
        memcpy(note->text, text, strlen(text) + 1);
}

void lambda__say(struct lambda__slot *slot, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(slot, DELIVERY_NOTE_LOG, format, arguments);
    va_end(arguments);
}

void lambda__warn(struct lambda__slot *slot, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    tell(slot, DELIVERY_NOTE_WARNING, format, arguments);
    va_end(arguments);
}

void lambda__stall_say(struct lambda_feed *feed, const char *format, ...)
{
    char text[WIRE_KEY_BYTES_MAX + 256] = "";
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    free(feed->stall);
    feed->stall = strdup(text);
}
