/* Which libraries of a conda environment replace the system's in a sandbox.
 *
 * Conda builds its packages for its own C++ runtime and OpenSSL. This program links both, and a process has only one
 * library of each name. A newer release serves both, so the dynamic loader gets it first. */
#include <dlfcn.h>
#include <glob.h>
#include <link.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/lambda/bundle/bundle__.h"

#define CXX_RUNTIME "libstdc++.so.6"

/* The name of the file behind the library ends with its version. */
static bool has_newer_cxx_runtime(const char *environment)
{
    char path[PATH_MAX + 32], own[PATH_MAX], theirs[PATH_MAX];
    struct link_map *map = NULL;
    void *handle = dlopen(CXX_RUNTIME, RTLD_LAZY | RTLD_NOLOAD);
    if (handle == NULL)
        return false;
    (void)snprintf(path, sizeof(path), "%s/lib/" CXX_RUNTIME, environment);
    bool newer = dlinfo(handle, RTLD_DI_LINKMAP, (void *)&map) == 0 && realpath(map->l_name, own) != NULL &&
                 realpath(path, theirs) != NULL && strverscmp(basename(theirs), basename(own)) > 0;
    (void)dlclose(handle);
    return newer;
}

/* Conda records each package as conda-meta/NAME-VERSION-BUILD.json. */
static bool has_newer_openssl(const char *environment)
{
    char pattern[PATH_MAX + 32], own[64];
    glob_t found = {0};
    (void)snprintf(pattern, sizeof(pattern), "%s/conda-meta/openssl-3.*.json", environment);
    (void)snprintf(own, sizeof(own), "openssl-%s", OpenSSL_version(OPENSSL_VERSION_STRING));
    bool newer = glob(pattern, 0, NULL, &found) == 0 && strverscmp(basename(found.gl_pathv[0]), own) > 0;
    globfree(&found);
    return newer;
}

/* It loads before the sandbox closes, so it must belong to a user who could already act as the node. */
static bool add(const char *environment, const char *name, char list[BUNDLE__PRELOAD_BYTES])
{
    struct stat facts;
    size_t size = strlen(list);
    char *path = list + size + (size > 0);
    (void)snprintf(list + size, BUNDLE__PRELOAD_BYTES - size, "%s%s/lib/%s", size > 0 ? ":" : "", environment, name);
    bool trusted = stat(path, &facts) == 0 && (facts.st_uid == 0 || facts.st_uid == geteuid());
    if (!trusted)
        list[size] = '\0';
    return trusted;
}

void bundle__conda_preload(const char *environment, char list[BUNDLE__PRELOAD_BYTES])
{
    list[0] = '\0';
    if (strpbrk(environment, ": $*?[\\") != NULL) /* LD_PRELOAD or glob would misread it */
        return;
    if (has_newer_cxx_runtime(environment) && add(environment, CXX_RUNTIME, list))
        (void)add(environment, "libgcc_s.so.1", list);
    if (has_newer_openssl(environment) && add(environment, "libcrypto.so.3", list))
        (void)add(environment, "libssl.so.3", list);
}
