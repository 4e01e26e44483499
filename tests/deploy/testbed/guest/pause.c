/* The process that holds a pod's namespaces open. */
#include <signal.h>
#include <unistd.h>

static void leave(int number)
{
    (void)number;
    _exit(0);
}

int main(void)
{
    (void)signal(SIGTERM, leave);
    for (;;)
        pause();
}
