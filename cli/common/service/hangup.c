#include "cli/common/service/hangup.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <unistd.h>

#include "core/base/clock.h"

#define RECENT_NS (3 * NS_PER_S)

static bool attached; /* to a terminal whose end is this program's end */
static uint64_t recent_until_ns;

static bool has_terminal(void)
{
    int fd = open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0)
        return errno == EMFILE || errno == ENFILE;
    close(fd);
    return true;
}

void hangup_init(void)
{
    struct sigaction before;
    attached = sigaction(SIGHUP, NULL, &before) == 0 && before.sa_handler != SIG_IGN && has_terminal();
    /* Linux queues a blocked signal even if nohup has it ignored. */
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
}

sigset_t hangup_supervisor_signals(void)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    sigaddset(&signals, SIGCHLD);
    return signals;
}

void hangup_note(void)
{
    recent_until_ns = attached ? clock_monotonic_ns() + RECENT_NS : 0;
}

bool hangup_is_recent(void)
{
    return clock_monotonic_ns() < recent_until_ns;
}

bool hangup_is_final(void)
{
    return hangup_is_recent() && !has_terminal();
}
