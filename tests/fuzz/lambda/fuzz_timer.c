/* Any bytes as a timer's registration and as its stored record. A record that is accepted is written back unchanged. */
#include <string.h>

#include "core/lambda/timers/timed__.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* As backups and restores read it. */
static bool check_view(const char *key, size_t key_size, const uint8_t *data, size_t size)
{
    struct timer_view view;
    if (!timer_view_read(key, key_size, data, size, &view))
        return false;
    ASSERT(view.key + view.head.key_size <= (const char *)data + size);
    ASSERT(!timer_view_is(&view, "window") || !timer_view_is(&view, "fan-in"));
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[LAMBDA__TIMED_BYTES] = "";
    struct lambda__timer timer;
    uint8_t written[LAMBDA__TIMER_BYTES];
    memcpy(text, data, size < sizeof(text) ? size : sizeof(text) - 1);
    if (lambda__timer_init(&timer, text, "key"))
        ASSERT(lambda__timer_read(&timer, written, lambda__timer_write(&timer, written)));
    static const char key[] = RUN_STATE_POOL "/name.1/t";
    const bool viewed = check_view(key, strlen(key), data, size);
    (void)check_view((const char *)data, size, data, size);
    if (!lambda__timer_read(&timer, data, size))
        return 0;
    ASSERT(viewed);
    ASSERT(lambda__timer_write(&timer, written) == size && memcmp(written, data, size) == 0);
    struct lambda__timer_name name;
    lambda__timer_name(&timer, &name);
    ASSERT(strlen(name.text) < sizeof(name.text));
    return 0;
}
