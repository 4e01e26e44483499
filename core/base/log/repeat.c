#include "core/base/log/repeat.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "core/base/crc.h"

struct text {
    uint32_t crc;
    uint64_t quiet_until_ns; /* 0: free */
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct text texts[REPEAT_TEXTS_MAX];

static struct text *slot_for(uint32_t crc)
{
    struct text *oldest = &texts[0];
    for (size_t i = 0; i < REPEAT_TEXTS_MAX; i++) {
        if (texts[i].crc == crc)
            return &texts[i];
        if (texts[i].quiet_until_ns < oldest->quiet_until_ns)
            oldest = &texts[i];
    }
    return oldest;
}

bool repeat_is_new(uint64_t now_ns, const char *format, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    const uint32_t crc = crc32c(text, strlen(text));
    pthread_mutex_lock(&mutex);
    struct text *slot = slot_for(crc);
    const bool is_new = slot->crc != crc || now_ns >= slot->quiet_until_ns;
    *slot = (struct text){.crc = crc, .quiet_until_ns = now_ns + REPEAT_QUIET_NS};
    pthread_mutex_unlock(&mutex);
    return is_new;
}
