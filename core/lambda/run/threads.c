/* Does a library do all its work on the thread that calls it? Threads and processes that it starts would inherit where
 * that thread may run, and whoever asks how many processors there are is told of those alone.
 *
 * Judged by the names that it and what it needs import: one that looks like another counts for it. */
#include <dlfcn.h>
#include <link.h>
#include <string.h>

#include "core/lambda/lambda__.h"

#define DEPTH_MAX 8u /* of libraries that need each other */

/* These need no look: what they start they start for those who call them. */
static const char *const basic[] = {"ld-linux", "libc.so.", "libgcc_s.so.", "libm.so.", "libstdc++.so.", NULL};
static const char *const tellers[] = {
    "GOMP_",        "_ZNSt6thread", "__sched_cpu", "clone",  "dlopen",      "dlsym",     "exec",
    "fork",         "get_nprocs",   "omp_",        "popen",  "posix_spawn", "pthread_c", "pthread_getaff",
    "sched_getaff", "sysconf",      "syscall",     "system", "thrd_create", "vfork",     NULL};

static bool begins(const char *text, const char *const *with)
{
    while (*with != NULL && strncmp(text, *with, strlen(*with)) != 0)
        with++;
    return *with != NULL;
}

static bool single_threaded(void *handle, unsigned depth)
{
    struct link_map *map;
    const char *strings = NULL;
    size_t size = 0;
    if (depth == DEPTH_MAX || dlinfo(handle, RTLD_DI_LINKMAP, &map) != 0)
        return false;
    for (const ElfW(Dyn) *entry = map->l_ld; entry->d_tag != DT_NULL; entry++) {
        ElfW(Addr) at = entry->d_un.d_ptr;
        if (entry->d_tag == DT_STRSZ)
            size = entry->d_un.d_val;
        if (entry->d_tag == DT_STRTAB) /* some machines' loaders leave it as the file has it */
            strings = (const char *)(at < map->l_addr ? at + map->l_addr : at);
    }
    if (strings == NULL)
        return false;
    for (const char *name = strings; name < strings + size; name += strlen(name) + 1)
        if (begins(name, tellers))
            return false;
    bool single = true;
    for (const ElfW(Dyn) *entry = map->l_ld; entry->d_tag != DT_NULL && single; entry++) {
        if (entry->d_tag != DT_NEEDED || begins(strings + entry->d_un.d_val, basic))
            continue;
        void *needed = dlopen(strings + entry->d_un.d_val, RTLD_LAZY | RTLD_NOLOAD);
        single = needed != NULL && single_threaded(needed, depth + 1);
        if (needed != NULL)
            dlclose(needed);
    }
    return single;
}

bool lambda__single_threaded(void *handle)
{
    return single_threaded(handle, 0);
}
