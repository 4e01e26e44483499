#include "core/base/log/log_faults.h"

#include <execinfo.h>
#include <signal.h>
#include <unistd.h>

#include "core/base/log/log_capture.h"

#define FRAMES_MAX 64

static void on_fault(int number)
{
    static const char heading[] = "the process has crashed at:\n";
    void *frames[FRAMES_MAX];
    if (write(STDERR_FILENO, heading, sizeof(heading) - 1) > 0)
        backtrace_symbols_fd(frames, backtrace(frames, FRAMES_MAX), STDERR_FILENO);
    log_capture_end();
    (void)raise(number);
}

void log_faults(void)
{
    static const int numbers[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE};
    const struct sigaction action = {.sa_handler = on_fault, .sa_flags = (int)(SA_RESETHAND | SA_ONSTACK)};
    void *frame;
    (void)backtrace(&frame, 1); /* its first call allocates, which a signal handler must not */
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        struct sigaction former;
        if (sigaction(numbers[i], NULL, &former) == 0 && former.sa_handler == SIG_DFL)
            (void)sigaction(numbers[i], &action, NULL);
    }
}
