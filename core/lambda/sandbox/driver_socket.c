/* NVIDIA's driver does not start without a Unix socket, on which it listens for other CUDA processes. A sandbox with
 * `network` may call connect, whose address seccomp cannot read, so that socket could reach the host's own. The filter
 * therefore traps the call that creates it, and this handler returns one end of a pair, which can never be connected
 * to anything else. Code that removes the handler gets no socket. */
#include <errno.h>
#include <signal.h>
#include <sys/socket.h>
#include <ucontext.h>

#include "core/lambda/sandbox/sandbox__.h"

#if defined(__x86_64__)
#define SECOND_ARGUMENT gregs[REG_RSI]
#define RESULT          gregs[REG_RAX]
#elif defined(__aarch64__)
#define SECOND_ARGUMENT regs[1]
#define RESULT          regs[0]
#endif

#ifdef RESULT
/* The other end stays open, or the driver's poll would report a hangup without pause. */
static void return_socket(int number, siginfo_t *info, void *context)
{
    mcontext_t *registers = &((ucontext_t *)context)->uc_mcontext;
    const int saved = errno;
    int ends[2];
    (void)number;
    (void)info;
    const long result = socketpair(AF_UNIX, (int)registers->SECOND_ARGUMENT, 0, ends) == 0 ? ends[0] : -errno;
    registers->RESULT = (__typeof__(registers->RESULT))result;
    errno = saved;
}

bool sandbox__driver_socket_emulate(void)
{
    const struct sigaction action = {.sa_sigaction = return_socket, .sa_flags = SA_SIGINFO};
    return sigaction(SIGSYS, &action, NULL) == 0;
}
#else
bool sandbox__driver_socket_emulate(void)
{
    return false;
}
#endif
