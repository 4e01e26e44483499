/* Loads a lambda together with the shared libraries of its bundle.
 *
 * LD_LIBRARY_PATH would load them into this program before it has entered its sandbox. Instead, the libraries that an
 * object needs are loaded before it, by path, and the dynamic loader then knows them by their sonames. */
#include <dlfcn.h>
#include <elf.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/lambda/bundle/bundle__.h"

#define LIBRARIES_MAX 128

struct loading {
    const char *directory;
    char *error;
    size_t count;
    struct library {
        char name[NAME_MAX + 1];
        void *handle;
    } libraries[LIBRARIES_MAX];
};

static bool read_at(int fd, uint64_t offset, void *out, size_t size)
{
    return pread(fd, out, size, (off_t)offset) == (ssize_t)size;
}

/* The segment of this type; for PT_LOAD, the one that holds the address. */
static bool segment_find(int fd, uint32_t type, uint64_t address, Elf64_Phdr *out)
{
    Elf64_Ehdr header;
    if (!read_at(fd, 0, &header, sizeof(header)) || memcmp(header.e_ident, ELFMAG, SELFMAG) != 0)
        return false;
    for (size_t i = 0; i < header.e_phnum && read_at(fd, header.e_phoff + i * sizeof(*out), out, sizeof(*out)); i++)
        if (out->p_type == type && (type != PT_LOAD || address - out->p_vaddr < out->p_filesz))
            return true;
    return false;
}

/* The value of the next entry with this tag in the dynamic section, from `*at` on. */
static bool dynamic_next(int fd, uint64_t *at, int64_t tag, uint64_t *value)
{
    for (Elf64_Dyn entry; read_at(fd, *at, &entry, sizeof(entry)) && entry.d_tag != DT_NULL;) {
        *at += sizeof(entry);
        *value = entry.d_un.d_val;
        if (entry.d_tag == tag)
            return true;
    }
    return false;
}

static void *load(struct loading *self, const char *path, int mode);

static bool preload(struct loading *self, const char *name)
{
    char path[PATH_MAX];
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->libraries[i].name, name) == 0)
            return true;
    (void)snprintf(path, sizeof(path), "%s/lib/%s", self->directory, name);
    if (access(path, F_OK) != 0)
        (void)snprintf(path, sizeof(path), "%s/%s", self->directory, name);
    if (strchr(name, '/') != NULL || access(path, F_OK) != 0)
        return true;
    if (self->count == LIBRARIES_MAX)
        return bundle_fail(self->error, "the lambda links more than %d of the bundle's libraries", LIBRARIES_MAX);
    struct library *library = &self->libraries[self->count++];
    (void)snprintf(library->name, sizeof(library->name), "%s", name);
    library->handle = load(self, path, RTLD_LAZY);
    return library->handle != NULL;
}

/* A malformed file is left to the dynamic loader, which says what is wrong with it. */
static bool preload_needed(struct loading *self, int fd)
{
    Elf64_Phdr dynamic, strings;
    uint64_t table, name_at;
    if (!segment_find(fd, PT_DYNAMIC, 0, &dynamic))
        return true;
    uint64_t at = dynamic.p_offset;
    if (!dynamic_next(fd, &at, DT_STRTAB, &table) || !segment_find(fd, PT_LOAD, table, &strings))
        return true;
    for (at = dynamic.p_offset; dynamic_next(fd, &at, DT_NEEDED, &name_at);) {
        char name[NAME_MAX + 1] = "";
        if (pread(fd, name, NAME_MAX, (off_t)(table - strings.p_vaddr + strings.p_offset + name_at)) > 0 &&
            name[0] != '\0' && !preload(self, name))
            return false;
    }
    return true;
}

static void *load(struct loading *self, const char *path, int mode)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool good = fd < 0 || preload_needed(self, fd);
    if (fd >= 0)
        (void)close(fd);
    void *handle = good ? dlopen(path, mode | RTLD_LOCAL) : NULL;
    if (handle != NULL || !good)
        return handle;
    const char *words = dlerror();
    size_t size = strlen(self->directory);
    words = words == NULL ? "it cannot be loaded" : words + (strncmp(words, self->directory, size) == 0 ? size + 1 : 0);
    (void)bundle_fail(self->error, "%s%s", words,
                      strstr(words, "cannot open shared object file: No such") == NULL
                          ? ""
                          : "; put it in lib/, and if it has no soname, link with -Wl,-rpath,'$ORIGIN/lib'");
    return NULL;
}

void *bundle_dlopen(const struct bundle_layout *layout, char error[BUNDLE_ERROR_BYTES])
{
    struct loading self = {.directory = layout->directory, .error = error};
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/%s", layout->directory, layout->entry);
    void *handle = load(&self, path, RTLD_NOW);
    for (size_t i = 0; handle != NULL && i < self.count; i++)
        if (dlopen(self.libraries[i].name, RTLD_LAZY | RTLD_NOLOAD) != self.libraries[i].handle) {
            (void)bundle_fail(error,
                              "the lambda would get the system's %s instead of the bundle's; leave it out of the "
                              "bundle, link it statically, or give it another soname",
                              self.libraries[i].name);
            return NULL;
        }
    return handle;
}
