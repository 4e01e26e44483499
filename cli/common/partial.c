#include "cli/common/partial.h"

#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

static _Atomic(const char *) guarded;

/* The default action follows, so that a shell still sees which signal ended the command. */
static void on_signal(int number)
{
    const char *path = atomic_load(&guarded);
    if (path != NULL)
        (void)unlink(path);
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

void partial_guard(const char *path)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    const struct sigaction action = {.sa_handler = on_signal};
    atomic_store(&guarded, path);
    for (size_t i = 0; path != NULL && i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        struct sigaction before;
        /* One that is ignored, as under nohup, stays so. */
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            (void)sigaction(numbers[i], &action, NULL);
    }
}
