/* The Python packages of a bundle: wheels from the store or from the bundle itself, or an installed environment. */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zip.h>

#include "core/lambda/bundle/bundle__.h"
#include "core/lambda/lambda__.h"
#include "protocol/text/hex.h"

/* --- One wheel --- */

static bool refuse_platform(struct bundle__job *job, const char *what, const char *detail)
{
    const struct bundle__platform node = bundle__platform();
    return bundle__refuse(job,
                          "%s %s, which does not run on this node; put \"platform\": {\"python\": \"%s\", \"machine\": "
                          "\"%s\", \"glibc\": \"2.%u\"} in " BUNDLE_MANIFEST ", and upload the folder",
                          what, detail, bundle_python, node.machine, node.glibc);
}

static bool fits(struct bundle__job *job, const char *name)
{
    const struct bundle__platform node = bundle__platform();
    return bundle__wheel_fits(&node, name) || refuse_platform(job, "the bundle has the wheel", name);
}

static bool store_failed(struct bundle__job *job, const struct wheel *wheel, enum sluice_status status)
{
    if (status == SLUICE_NOT_FOUND)
        return bundle__refuse(job, "the store lacks the wheel %s; upload the bundle's folder with sluice lambda put",
                              wheel->name);
    (void)bundle__refuse(job, "the wheel %s cannot be read yet: %s", wheel->name, sluice_status_text(status));
    job->status = SLUICE_UNAVAILABLE;
    return false;
}

static bool lock_fits(struct bundle__job *job, const struct bundle *bundle)
{
    const char *python = json_string_value(json_object_get(bundle->lock, "python"));
    if (bundle->wheel_count == 0)
        return true;
    if (strcmp(python, bundle_python) != 0)
        return refuse_platform(job, "the requirements were resolved for Python", python);
    for (size_t i = 0; i < bundle->wheel_count; i++)
        if (!fits(job, bundle->wheels[i].name))
            return false;
    return job->cache->options.env.wheel_chunk != NULL || store_failed(job, &bundle->wheels[0], SLUICE_NOT_FOUND);
}

bool bundle__wheels_claim(struct bundle__job *job, const struct bundle *bundle)
{
    const struct lambda_env *env = &job->cache->options.env;
    bool good = lock_fits(job, bundle);
    for (size_t i = 0; good && i < bundle->wheel_count; i++) {
        enum sluice_status status = env->wheel_claim(env->arg, &bundle->wheels[i]);
        good = status == SLUICE_OK ? bundle__continues(job) : store_failed(job, &bundle->wheels[i], status);
    }
    return good;
}

static bool hash_file(struct bundle__job *job, const char *path, char out[65])
{
    uint8_t buffer[1 << 16];
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    FILE *file = fopen(path, "rbe");
    bool good = hash != NULL && file != NULL && EVP_DigestInit(hash, EVP_sha256()) == 1;
    while (good && !feof(file))
        good = EVP_DigestUpdate(hash, buffer, fread(buffer, 1, sizeof(buffer), file)) == 1 && !ferror(file);
    good = good && EVP_DigestFinal(hash, buffer, NULL) == 1;
    if (good)
        hex_write(buffer, 32, out);
    else
        (void)bundle__io_failed(job, path);
    if (file != NULL)
        (void)fclose(file);
    EVP_MD_CTX_free(hash);
    return good;
}

static bool download_chunk(struct bundle__job *job, const struct wheel *wheel, uint32_t chunk, int fd)
{
    const struct lambda_env *env = &job->cache->options.env;
    struct lambda_object object = {0};
    enum sluice_status status = env->wheel_chunk(env->arg, wheel, chunk, &object);
    if (status != SLUICE_OK) {
        (void)store_failed(job, wheel, status);
        job->status = SLUICE_UNAVAILABLE; /* also if it is missing: the next upload of it repairs this lambda */
        return false;
    }
    bool good = bundle__write(job, fd, object.value, object.value_size, wheel->name);
    env->release(env->arg, object.owner);
    return good;
}

static bool download(struct bundle__job *job, const struct wheel *wheel, const char *path)
{
    char sha256[65];
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return bundle__io_failed(job, wheel->name);
    bool good = bundle__has_space(job, wheel->size);
    for (uint32_t i = 0; good && i < wheel_chunks(wheel); i++)
        good = bundle__continues(job) && download_chunk(job, wheel, i, fd);
    (void)close(fd);
    return good && hash_file(job, path, sha256) &&
           (strcmp(sha256, wheel->sha256) == 0 ||
            bundle__refuse(job,
                           "the stored wheel %s has the wrong SHA-256; delete the objects below " WHEELS_PREFIX
                           "%s/ and upload the bundle again",
                           wheel->name, wheel->sha256));
}

static bool unpack_wheel(struct bundle__job *job, const struct wheel *wheel, const char *archive, const char *folder)
{
    struct bundle__budget budget = {
        .subject = wheel->name, .files_max = BUNDLE__PACKAGES_FILES_MAX, .bytes_max = BUNDLE__PACKAGES_BYTES_MAX};
    char files[PATH_MAX], used[PATH_MAX];
    zip_t *zip = zip_open(archive, ZIP_RDONLY, NULL);
    if (zip == NULL)
        return bundle__refuse(job, "the wheel %s is not a readable zip archive", wheel->name);
    bool good = bundle__path(job, files, folder, "files") && bundle__path(job, used, folder, "used") &&
                bundle__mkdir(job, folder) && bundle__unpack(job, zip, 0, true, &budget, files) &&
                (mknod(used, S_IFREG | 0400, 0) == 0 || bundle__io_failed(job, wheel->name));
    zip_discard(zip);
    return good;
}

/* Gives the wheel's folder in the cache. `archive` NULL: it is in the store. */
static bool wheel_provide(struct bundle__job *job, const struct wheel *wheel, const char *archive, char out[PATH_MAX])
{
    char name[80], partial[PATH_MAX], downloaded[PATH_MAX];
    (void)snprintf(name, sizeof(name), "wheel.%s", wheel->sha256);
    if (!bundle__path(job, out, job->cache->folder, name) ||
        !bundle__path(job, partial, job->cache->folder, "partial-wheel") ||
        !bundle__path(job, downloaded, job->cache->folder, "download"))
        return false;
    if (access(out, F_OK) == 0)
        return true;
    bool good = (archive != NULL || download(job, wheel, downloaded)) &&
                unpack_wheel(job, wheel, archive != NULL ? archive : downloaded, partial) &&
                (rename(partial, out) == 0 || bundle__io_failed(job, wheel->name));
    (void)unlink(downloaded);
    bundle__remove(partial);
    return good;
}

/* --- The wheels of a bundle --- */

struct linking {
    struct bundle__job *job;
    const char *root;
    const char *wheel; /* that is being linked */
    char packages[PATH_MAX];
    struct bundle__budget budget;
};

static bool link_folder(struct linking *self, int from, int to);

/* As with pip, a later wheel replaces a file of an earlier one. Two builds of a compiled module do not mix, though. */
static bool link_entry(struct linking *self, int from, int to, const char *name)
{
    struct stat facts;
    if (fstatat(from, name, &facts, AT_SYMLINK_NOFOLLOW) != 0)
        return bundle__io_failed(self->job, name);
    if (!bundle__spend(self->job, &self->budget, 1, S_ISDIR(facts.st_mode) ? 0 : (uint64_t)facts.st_size))
        return false;
    bool good;
    if (S_ISDIR(facts.st_mode)) {
        good = mkdirat(to, name, 0755) == 0 ? fchmodat(to, name, 0755, 0) == 0 : errno == EEXIST;
        int inner = good ? openat(to, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
        if (inner >= 0)
            return link_folder(self, openat(from, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC), inner);
        good = false;
    } else {
        size_t size = strlen(name);
        bool compiled = size > 3 && strcmp(name + size - 3, ".so") == 0;
        good = linkat(from, name, to, name, 0) == 0 ||
               (errno == EEXIST && !compiled && unlinkat(to, name, 0) == 0 && linkat(from, name, to, name, 0) == 0);
    }
    if (!good && (errno == EEXIST || errno == EISDIR || errno == ENOTDIR))
        return bundle__refuse(self->job, "%s and another wheel both have %s; keep one of them", self->wheel, name);
    return good || bundle__io_failed(self->job, name);
}

/* Closes both. */
static bool link_folder(struct linking *self, int from, int to)
{
    DIR *entries = from < 0 || to < 0 ? NULL : fdopendir(from);
    bool good = entries != NULL ? bundle__continues(self->job) : bundle__io_failed(self->job, self->wheel);
    for (const struct dirent *entry; good && entries != NULL && (entry = readdir(entries)) != NULL;)
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            good = link_entry(self, from, to, entry->d_name);
    if (entries != NULL)
        (void)closedir(entries);
    else if (from >= 0)
        (void)close(from);
    if (to >= 0)
        (void)close(to);
    return good;
}

static bool add_wheel(struct linking *self, const struct wheel *wheel, const char *archive)
{
    char folder[PATH_MAX], path[PATH_MAX], user[PATH_MAX], name[NAME_MAX + 1];
    int size = (int)strcspn(wheel->name, "-");
    (void)snprintf(name, sizeof(name), "uses-%.*s", size, wheel->name);
    for (char *at = name; *at != '\0'; at++)
        *at = *at == '.' ? '_' : (char)tolower((unsigned char)*at);
    if (!wheel_provide(self->job, wheel, archive, folder) || !bundle__path(self->job, path, folder, "used") ||
        !bundle__path(self->job, user, self->root, name))
        return false;
    if (link(path, user) != 0)
        return errno == EEXIST ? bundle__refuse(self->job, "the bundle has two wheels of %.*s", size, wheel->name)
                               : bundle__io_failed(self->job, wheel->name);
    self->wheel = wheel->name;
    return bundle__path(self->job, path, folder, "files") &&
           link_folder(self, open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
                       open(self->packages, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
}

static int is_visible(const struct dirent *entry)
{
    return entry->d_name[0] != '.';
}

static bool add_included_wheel(struct linking *self, const char *folder, const char *name)
{
    char path[PATH_MAX], sha256[65];
    size_t size = strlen(name);
    if (size < 4 || strcmp(name + size - 4, ".whl") != 0)
        return bundle__refuse(self->job, BUNDLE_WHEELS "/%s is not a wheel; build one with pip wheel", name);
    return fits(self->job, name) && bundle__path(self->job, path, folder, name) && hash_file(self->job, path, sha256) &&
           add_wheel(self, &(struct wheel){.name = name, .sha256 = sha256}, path) &&
           (unlink(path) == 0 || bundle__io_failed(self->job, name));
}

/* A bundle must not run with the system's packages in place of those that it asks for. */
static bool asks_for_nothing(struct bundle__job *job, const char *root)
{
    char requirements[PATH_MAX], project[PATH_MAX];
    size_t size;
    if (!bundle__path(job, requirements, root, "code/requirements.txt") ||
        !bundle__path(job, project, root, "code/pyproject.toml"))
        return false;
    char *text = lambda__file_read(project, &size);
    const char *asking = access(requirements, F_OK) == 0                        ? "requirements.txt"
                         : text != NULL && strstr(text, "dependencies") != NULL ? "pyproject.toml"
                                                                                : NULL;
    free(text);
    return asking == NULL ||
           bundle__refuse(job,
                          "the archive has %s but no wheels, and nodes download nothing; upload the folder with sluice "
                          "lambda put, or add the wheels with pip wheel -w " BUNDLE_WHEELS,
                          asking);
}

static bool add_included_wheels(struct linking *self)
{
    char folder[PATH_MAX];
    struct dirent **entries = NULL;
    if (!bundle__path(self->job, folder, self->root, "code/" BUNDLE_WHEELS))
        return false;
    int count = scandir(folder, &entries, is_visible, alphasort);
    bool good = count >= 0 || errno == ENOENT || errno == ENOTDIR || bundle__io_failed(self->job, BUNDLE_WHEELS);
    bool any = false;
    for (int i = 0; i < count; i++)
        any = any || strstr(entries[i]->d_name, ".whl") != NULL;
    if (good && any && count > (int)WHEELS_COUNT_MAX)
        good = bundle__refuse(self->job, "the bundle has %d wheels; the limit is %u", count, WHEELS_COUNT_MAX);
    good = good && (any ? bundle__mkdir(self->job, self->packages) : asks_for_nothing(self->job, self->root));
    for (int i = 0; i < count; i++) {
        good = good && (!any || add_included_wheel(self, folder, entries[i]->d_name));
        free(entries[i]);
    }
    free((void *)entries);
    return good;
}

bool bundle__packages_install(struct bundle__job *job, const struct bundle *bundle, const char *root)
{
    struct linking self = {.job = job,
                           .root = root,
                           .budget = {.subject = "the bundle's set of wheels",
                                      .files_max = BUNDLE__PACKAGES_FILES_MAX,
                                      .bytes_max = BUNDLE__PACKAGES_BYTES_MAX}};
    if (!bundle__path(job, self.packages, root, "packages"))
        return false;
    if (bundle->lock == NULL)
        return add_included_wheels(&self);
    if (json_object_get(bundle->lock, "wheels") == NULL)
        return true;
    bool good = lock_fits(job, bundle) && bundle__mkdir(job, self.packages);
    for (size_t i = 0; good && i < bundle->wheel_count; i++)
        good = add_wheel(&self, &bundle->wheels[i], NULL);
    return good;
}

/* --- Installed environments --- */

bool bundle__environment_find(struct bundle__job *job, const char *name, char environment[PATH_MAX],
                              char packages[PATH_MAX])
{
    const char *folder = job->cache->options.python_environments;
    char path[PATH_MAX], below[64];
    if (folder == NULL)
        return bundle__refuse(job, "this node has no environment %s: it runs without --python-environments", name);
    if (!bundle__path(job, path, folder, name))
        return false;
    if (realpath(path, environment) == NULL)
        return bundle__refuse(job, "this node has no environment %s: %.500s: %s", name, path, strerror(errno));
    (void)snprintf(below, sizeof(below), "lib/python%s/site-packages", bundle_python);
    return bundle__path(job, packages, environment, below) &&
           (access(packages, R_OK | X_OK) == 0 ||
            bundle__refuse(job, "the environment %s has no readable %s; create it with Python %s, which this node runs",
                           name, below, bundle_python));
}
