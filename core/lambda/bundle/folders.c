/* Unpacks the resources that are folders, once for the node, and gives each loader hard links to their files.
 *
 *     KEYHASH.VERSION.TIME/files/  the unpacked folder
 *     KEYHASH.VERSION.TIME/used    an empty file, with one more hard link for each loader that has it
 *
 * A sandbox's Landlock rules are fixed when it starts, so it cannot be given a new path, and it must not read all of
 * them. It gets its links in a folder that only it can read. They lie beside the scratch folders, where it can reach
 * them. Only the weights of ONNX models are copied instead; see onnx_weights.c. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zip.h>

#include "core/lambda/bundle/bundle__.h"
#include "core/lambda/load/load__.h"
#include "core/lambda/sandbox/sandbox.h"
#include "protocol/lambda/files/folder.h"

#define KEY_HASH_BYTES 64U
#define RECORDS_MAX    (10 * FOLDER_FILES_MAX) /* a file of the folder may be a zip archive too */

static bool root_make(struct bundle__job *job)
{
    struct bundle_cache *self = job->cache;
    if (self->folders == NULL || access(self->folders, F_OK) != 0) {
        free(self->folders);
        self->folders = sandbox_folder_create(&self->options, job->error, BUNDLE_ERROR_BYTES);
    }
    job->disk = self->folders;
    job->status = self->folders != NULL ? SLUICE_OK : SLUICE_IO;
    return self->folders != NULL;
}

void bundle__folders_sweep(const struct bundle_cache *self, const char *prefix, uint64_t keep_ns)
{
    char path[PATH_MAX], used[PATH_MAX + 8];
    struct stat now, facts;
    if (self->folders == NULL || utimensat(AT_FDCWD, self->folders, NULL, 0) != 0 || stat(self->folders, &now) != 0)
        return;
    DIR *entries = opendir(self->folders);
    if (entries == NULL)
        return;
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
        (void)snprintf(path, sizeof(path), "%s/%s", self->folders, entry->d_name);
        (void)snprintf(used, sizeof(used), "%s/used", path);
        if (entry->d_name[0] != '.' && strncmp(entry->d_name, prefix, strlen(prefix)) == 0 && stat(used, &facts) == 0 &&
            facts.st_nlink == 1 && bundle__changed_ns(&facts) + keep_ns <= bundle__changed_ns(&now))
            bundle__remove(path);
    }
    (void)closedir(entries);
}

/* libzip takes memory for each record of the archive's directory before they can be counted. */
static bool has_few_records(const char *data, size_t size)
{
    const char *end = data + size;
    unsigned count = 0;
    while (count <= RECORDS_MAX && (data = memmem(data, (size_t)(end - data), "PK\001\002", 4)) != NULL) {
        data += 4;
        count++;
    }
    return count <= RECORDS_MAX;
}

static zip_t *archive_open(struct bundle__job *job, const struct bundle_folder *folder)
{
    zip_error_t why;
    if (!has_few_records(folder->data, folder->size)) {
        (void)bundle__refuse(job, "the folder has more than the limit of %u files and folders", FOLDER_FILES_MAX);
        return NULL;
    }
    zip_error_init(&why);
    zip_source_t *source = zip_source_buffer_create(folder->data, folder->size, 0, &why);
    zip_t *zip = source == NULL || folder->size == 0 ? NULL : zip_open_from_source(source, ZIP_RDONLY, &why);
    if (zip == NULL) {
        (void)bundle__refuse(job, "the folder's zip archive is corrupt or incomplete: %s",
                             folder->size == 0 ? "it is empty" : zip_error_strerror(&why));
        zip_source_free(source);
    }
    zip_error_fini(&why);
    return zip;
}

static bool unpack(struct bundle__job *job, const struct bundle_folder *folder, const char *root)
{
    struct bundle__budget budget = {
        .subject = "the folder", .files_max = FOLDER_FILES_MAX, .bytes_max = FOLDER_UNPACKED_BYTES_MAX};
    char partial[PATH_MAX], files[PATH_MAX], used[PATH_MAX];
    if (!bundle__path(job, partial, job->cache->folders, "partial") || !bundle__path(job, files, partial, "files") ||
        !bundle__path(job, used, partial, "used"))
        return false;
    zip_t *zip = archive_open(job, folder);
    if (zip == NULL)
        return false;
    const bool good =
        bundle__mkdir(job, partial) && bundle__unpack(job, zip, 0, false, &budget, files) &&
        ((mknod(used, S_IFREG | 0444, 0) == 0 && rename(partial, root) == 0) || bundle__io_failed(job, "the folder"));
    zip_discard(zip);
    bundle__remove(partial);
    return good;
}

/* Both paths have PATH_MAX bytes, and are as before when it returns. Unpacking has limited the depth. */
static bool link_tree(struct bundle__job *job, json_t *weights, char *from, char *to)
{
    const size_t from_size = strlen(from), to_size = strlen(to);
    DIR *entries = opendir(from);
    if (entries == NULL && errno == ENOTDIR && json_object_get(weights, from) != NULL)
        return bundle__weights_copy(job, from, to);
    if (entries == NULL)
        return (errno == ENOTDIR && link(from, to) == 0) || bundle__io_failed(job, from);
    bool good = bundle__mkdir(job, to) && bundle__weights_find(job, from, weights);
    for (const struct dirent *entry; good && (entry = readdir(entries)) != NULL;) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        good = ((size_t)snprintf(from + from_size, PATH_MAX - from_size, "/%s", entry->d_name) < PATH_MAX - from_size &&
                (size_t)snprintf(to + to_size, PATH_MAX - to_size, "/%s", entry->d_name) < PATH_MAX - to_size) ||
               bundle__refuse(job, "the path of %.300s would be too long", entry->d_name);
        good = good && link_tree(job, weights, from, to);
        from[from_size] = to[to_size] = '\0';
    }
    (void)closedir(entries);
    return good;
}

/* Under the lock. */
static bool provide(struct bundle__job *job, const struct bundle_folder *folder, const char *parent, char out[PATH_MAX])
{
    char hash[KEY_HASH_BYTES + 1], name[KEY_HASH_BYTES + 48], root[PATH_MAX], links[PATH_MAX];
    lambda__sha256(folder->key, strlen(folder->key), hash);
    (void)snprintf(name, sizeof(name), "%s.%llu.%llu", hash, (unsigned long long)folder->version,
                   (unsigned long long)folder->time);
    if (!root_make(job) || !bundle__path(job, root, job->cache->folders, name))
        return false;
    if (access(root, F_OK) != 0) {
        if (folder->data == NULL) {
            job->status = SLUICE_NOT_FOUND;
            return false;
        }
        bundle__folders_sweep(job->cache, hash, 0);
        if (!unpack(job, folder, root))
            return false;
    }
    (void)snprintf(name, sizeof(name), "links.%llu", (unsigned long long)++job->cache->folder_links);
    if (!bundle__path(job, links, parent != NULL ? parent : job->cache->folders, name))
        return false;
    json_auto_t *weights = json_object();
    if (link_tree(job, weights, root, links) && bundle__path(job, out, links, "files"))
        return true;
    bundle__remove(links);
    return false;
}

enum sluice_status bundle_folder_link(struct bundle_cache *self, const struct bundle_folder *folder, const char *parent,
                                      char out[PATH_MAX], char error[BUNDLE_ERROR_BYTES])
{
    struct bundle__job job = {.cache = self, .error = error};
    if (folder->data != NULL) {
        atomic_store(&self->has_folders, true);
        pthread_mutex_lock(&self->folders_lock);
    } else if (!atomic_load(&self->has_folders) || pthread_mutex_trylock(&self->folders_lock) != 0) {
        return SLUICE_NOT_FOUND; /* it may be no folder at all, and must not wait for one */
    }
    (void)provide(&job, folder, parent, out);
    pthread_mutex_unlock(&self->folders_lock);
    bundle__collector_start(self);
    return job.status;
}

void bundle_folder_unlink(const char *path)
{
    char links[PATH_MAX];
    (void)snprintf(links, sizeof(links), "%.*s", (int)(strrchr(path, '/') - path), path);
    bundle__remove(links);
}
