/* What df shows: the tightest quota over the mounted prefix, or else the nodes' disks. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/mount/fs.h"
#include "core/base/clock.h"
#include "core/base/text.h"

#define BLOCK_BYTES   4096u
#define UNKNOWN_BYTES (UINT64_C(1) << 50)
#define UNKNOWN_FILES (UINT64_C(1) << 40)
#define REPLICAS      3u /* of the default policy */
#define FRESH_NS      NS_PER_S

struct room {
    uint64_t total, free;
};

static uint64_t number(const json_t *object, const char *name)
{
    char scratch[CLI_NUMBER_BYTES];
    return strtoull(cli_member(object, name, scratch), NULL, 10);
}

static void limit(struct room *room, const json_t *quota, const char *name)
{
    const uint64_t total = number(quota, name), used = number(json_object_get(quota, "used"), name);
    const uint64_t left = total > used ? total - used : 0;
    if (json_object_get(quota, name) != NULL && left < room->free)
        *room = (struct room){total, left};
}

static int ask_quotas(struct room *bytes, struct room *files)
{
    const char *root = fs.root->entry.key;
    json_t *json;
    int error = remote_get_json(&fs.remote, "/v1/quotas", &json);
    const json_t *quotas = json_object_get(json, "quotas");
    for (size_t i = 0; i < json_array_size(quotas); i++) {
        const json_t *quota = json_array_get(quotas, i);
        const char *prefix = json_string_value(json_object_get(quota, "prefix"));
        if (prefix != NULL &&
            (strcmp(prefix, root) == 0 || text_prefix_holds(prefix, strlen(prefix), root, strlen(root)))) {
            limit(bytes, quota, "bytes");
            limit(files, quota, "objects");
        }
    }
    json_decref(json);
    return error;
}

static int ask_disks(struct room *bytes)
{
    struct room sum = {0};
    uint64_t count = 0;
    json_t *json;
    int error = remote_get_json(&fs.remote, "/v1/cluster", &json);
    const json_t *nodes = json_object_get(json, "nodes");
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        const json_t *storage = json_object_get(json_array_get(nodes, i), "storage");
        sum.total += number(storage, "total_bytes");
        sum.free += number(storage, "free_bytes");
        count += number(storage, "total_bytes") > 0;
    }
    count = count < REPLICAS ? count : REPLICAS;
    if (count > 0)
        *bytes = (struct room){sum.total / count, sum.free / count};
    json_decref(json);
    return error;
}

static int ask(struct statvfs *out)
{
    struct room bytes = {UNKNOWN_BYTES, UNKNOWN_BYTES}, files = {UNKNOWN_FILES, UNKNOWN_FILES};
    int error = ask_quotas(&bytes, &files);
    if (error != EIO && bytes.total == UNKNOWN_BYTES)
        error = ask_disks(&bytes);
    *out = (struct statvfs){.f_bsize = BLOCK_BYTES,
                            .f_frsize = BLOCK_BYTES,
                            .f_blocks = bytes.total / BLOCK_BYTES,
                            .f_bfree = bytes.free / BLOCK_BYTES,
                            .f_bavail = bytes.free / BLOCK_BYTES,
                            .f_files = files.total,
                            .f_ffree = files.free,
                            .f_namemax = NAME_MAX};
    return error == EIO ? EIO : 0; /* the token may not be allowed to see either */
}

static void on_statfs(fuse_req_t request, fuse_ino_t ino)
{
    static struct statvfs known;
    static uint64_t known_until_ns;
    int error = 0;
    (void)ino;
    pthread_mutex_lock(&fs.lock);
    struct statvfs result = known;
    if (clock_monotonic_ns() >= known_until_ns && (error = UNLOCKED(ask(&result))) == 0) {
        known = result;
        known_until_ns = clock_monotonic_ns() + FRESH_NS;
    }
    pthread_mutex_unlock(&fs.lock);
    if (error != 0)
        fuse_reply_err(request, error);
    else
        fuse_reply_statfs(request, &result);
}

void statfs_operations(struct fuse_lowlevel_ops *operations)
{
    operations->statfs = on_statfs;
}
