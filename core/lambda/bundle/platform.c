/* Which wheels run on this node. */
#include <gnu/libc-version.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>

#include "core/lambda/bundle/bundle__.h"

#define TAG_BYTES 256

struct bundle__platform bundle__platform(void)
{
    struct utsname system = {0};
    struct bundle__platform self = {.python = (unsigned)strtoul(bundle_python + 2, NULL, 10),
                                    .glibc = (unsigned)strtoul(gnu_get_libc_version() + 2, NULL, 10)};
    (void)uname(&system);
    (void)snprintf(self.machine, sizeof(self.machine), "%s", system.machine);
    return self;
}

/* What follows `prefix` and a number from `low` to `high`; NULL: the tag does not begin like that. */
static const char *after_number(const char *tag, const char *prefix, unsigned low, unsigned high)
{
    size_t size = strlen(prefix);
    char *end;
    if (strncmp(tag, prefix, size) != 0 || tag[size] < '0' || tag[size] > '9')
        return NULL;
    unsigned long number = strtoul(tag + size, &end, 10);
    return number >= low && number <= high ? end : NULL;
}

static bool is_numbered(const char *tag, const char *prefix, unsigned low, unsigned high)
{
    const char *rest = after_number(tag, prefix, low, high);
    return rest != NULL && *rest == '\0';
}

static bool python_fits(const struct bundle__platform *self, const char *python, const char *abi)
{
    bool same = is_numbered(python, "cp3", self->python, self->python);
    if (strcmp(abi, "none") == 0)
        return same || strcmp(python, "py3") == 0 || is_numbered(python, "py3", 0, self->python);
    if (strcmp(abi, "abi3") == 0)
        return is_numbered(python, "cp3", 2, self->python);
    return same && strcmp(abi, python) == 0;
}

static bool system_fits(const struct bundle__platform *self, const char *tag)
{
    static const char *const older[] = {"linux", "manylinux1", "manylinux2010", "manylinux2014"};
    const char *rest = after_number(tag, "manylinux_2_", 0, self->glibc);
    for (size_t i = 0; rest == NULL && i < sizeof(older) / sizeof(older[0]); i++)
        rest = strncmp(tag, older[i], strlen(older[i])) == 0 ? tag + strlen(older[i]) : NULL;
    return strcmp(tag, "any") == 0 || (rest != NULL && *rest == '_' && strcmp(rest + 1, self->machine) == 0);
}

/* Takes the next one from a set of tags that are separated by dots. */
static bool next_tag(const char **set, char out[TAG_BYTES])
{
    size_t size = strcspn(*set, ".");
    (void)snprintf(out, TAG_BYTES, "%.*s", (int)size, *set);
    *set += size + ((*set)[size] == '.');
    return size > 0;
}

bool bundle__wheel_fits(const struct bundle__platform *platform, const char *name)
{
    char copy[TAG_BYTES], tag[TAG_BYTES], abi[TAG_BYTES];
    const char *sets[3]; /* of systems, ABIs and Pythons */
    size_t size = strlen(name);
    if (size < 4 || size >= sizeof(copy) || strcmp(name + size - 4, ".whl") != 0)
        return false;
    (void)snprintf(copy, sizeof(copy), "%.*s", (int)size - 4, name);
    for (size_t i = 0; i < 3; i++) {
        char *dash = strrchr(copy, '-');
        if (dash == NULL)
            return false;
        *dash = '\0';
        sets[i] = dash + 1;
    }
    bool system = false, python = false;
    while (next_tag(&sets[0], tag))
        system = system || system_fits(platform, tag);
    while (next_tag(&sets[2], tag))
        for (const char *abis = sets[1]; next_tag(&abis, abi);)
            python = python || python_fits(platform, tag, abi);
    return system && python;
}
