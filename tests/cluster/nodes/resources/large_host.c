/* For LD_PRELOAD: the host has 16 cores, no cgroups, and the memory that the file LARGE_HOST_MEMINFO states. */
#include <dlfcn.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CORES 16U

int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set)
{
    (void)pid;
    CPU_ZERO_S(size, set);
    for (size_t core = 0; core < CORES; core++)
        CPU_SET_S(core, size, set);
    return 0;
}

FILE *fopen(const char *filename, const char *modes)
{
    FILE *(*next)(const char *, const char *) = dlsym(RTLD_NEXT, "fopen");
    const char *meminfo = getenv("LARGE_HOST_MEMINFO");
    if (meminfo != NULL && strcmp(filename, "/proc/meminfo") == 0)
        return next(meminfo, modes);
    const char *name = strrchr(filename, '/');
    return next(name != NULL && strcmp(name, "/cgroup") == 0 ? "/dev/null" : filename, modes);
}
