/* The functions of symbol version SLUICE_0 that differ from today's. Only libsluice.so contains this file.
 *
 * The releases of cluster levels 4 and 5 share that version, but level 5 added members to the end and to the padding of
 * several structs. A caller of level 4 leaves arbitrary bytes there, and cannot see gaps or lost values in a response.
 * These functions cannot tell the two callers apart, so they fail wherever a result could be incomplete. */
#include <stdio.h>
#include <string.h>

#include "api/sluice_backup.h"
#include "api/sluice_blocking.h"
#include "client/client__.h"

#define EXPORT_AS_SLUICE_0(name) __asm__(".symver abi0_" #name ", sluice_" #name "@SLUICE_0")
#define END_OF(type, member)     (offsetof(type, member) + sizeof(((type *)NULL)->member))

static struct sluice_list list_of(const void *request)
{
    struct sluice_list list = {0};
    memcpy(&list, request, END_OF(struct sluice_list, start_after_size));
    return list;
}

static struct sluice_range range_of(const void *request)
{
    struct sluice_range range = {0};
    memcpy(&range, request, END_OF(struct sluice_range, label_filter_size));
    range.gaps = false;
    return range;
}

static struct sluice_watch_options watch_of(const void *options)
{
    struct sluice_watch_options watch = {0};
    memcpy(&watch, options, END_OF(struct sluice_watch_options, filter));
    watch.gaps = false;
    return watch;
}

/* A caller of level 4 would take a lost value for an empty one. */
static void refuse_lost(void *task, const struct sluice_answer *answer)
{
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *object = &answer->objects[i];
        if (!object->lost)
            continue;
        char detail[WIRE_KEY_BYTES_MAX + 128];
        (void)snprintf(detail, sizeof(detail), "the value of version %llu of \"%.*s\" is corrupt on all replicas",
                       (unsigned long long)object->version, (int)object->key_size, object->key);
        task__answer(task, &(struct sluice_answer){.status = SLUICE_CORRUPT, .detail = detail});
        return;
    }
    task__answer(task, answer);
}

EXPORT_AS_SLUICE_0(list);
void abi0_list(struct sluice_client *client, const void *request, sluice_done done, void *arg)
{
    const struct sluice_list list = list_of(request);
    sluice_list(client, &list, done, arg);
}

EXPORT_AS_SLUICE_0(backup_list);
void abi0_backup_list(struct sluice_client *client, const void *request, sluice_done done, void *arg)
{
    const struct sluice_list list = list_of(request);
    struct task *task = task__create(client, sizeof(*task), &list.call, done, arg);
    if (task != NULL)
        sluice_backup_list(client, &list, refuse_lost, task);
}

EXPORT_AS_SLUICE_0(range);
void abi0_range(struct sluice_client *client, const void *request, sluice_done done, void *arg)
{
    const struct sluice_range range = range_of(request);
    struct task *task = task__create(client, sizeof(*task), &range.call, done, arg);
    if (task != NULL)
        sluice_range(client, &range, refuse_lost, task);
}

EXPORT_AS_SLUICE_0(backup_range);
void abi0_backup_range(struct sluice_client *client, const void *request, sluice_done done, void *arg)
{
    const struct sluice_range range = range_of(request);
    struct task *task = task__create(client, sizeof(*task), &range.call, done, arg);
    if (task != NULL)
        sluice_backup_range(client, &range, refuse_lost, task);
}

EXPORT_AS_SLUICE_0(watch_start);
enum sluice_status abi0_watch_start(struct sluice_client *client, const void *options, sluice_watch_handler handler,
                                    void *arg, struct sluice_watch **out, char *error)
{
    const struct sluice_watch_options watch = watch_of(options);
    return sluice_watch_start(client, &watch, handler, arg, out, error);
}

EXPORT_AS_SLUICE_0(stream_open);
struct sluice_answer *abi0_stream_open(struct sluice_client *client, const void *options, struct sluice_stream **out)
{
    const struct sluice_watch_options watch = watch_of(options);
    return sluice_stream_open(client, &watch, out);
}

struct restore_task {
    struct task task;
    struct sluice_version versions[];
};
_Static_assert(sizeof(struct sluice_version) == 112, "callers of SLUICE_0 pass arrays with this stride");

/* A byte other than 0 and 1 can only be padding. */
static bool may_be_true(const bool *flag)
{
    return *(const unsigned char *)flag == 1;
}

static void restored(void *task, const struct sluice_answer *answer)
{
    task__answer(task, answer);
}

/* Ignoring `ordered` or `delayed` would store the wrong history for a caller of level 5, so they are refused. */
EXPORT_AS_SLUICE_0(restore);
void abi0_restore(struct sluice_client *client, const struct sluice_call *call, const struct sluice_version *versions,
                  size_t count, sluice_done done, void *arg)
{
    struct restore_task *self = task__create(client, sizeof(*self) + count * sizeof(*versions), call, done, arg);
    if (self == NULL)
        return;
    for (size_t i = 0; i < count; i++) {
        struct sluice_version *version = memcpy(&self->versions[i], &versions[i], sizeof(*version));
        if ((version->cut_ns != 0 && may_be_true(&version->ordered)) ||
            (version->late && may_be_true(&version->delayed))) {
            task__refuse(&self->task, SLUICE_INVALID,
                         "a program that was built with libsluice 0.1.0 cannot restore `ordered` or `delayed` "
                         "versions; rebuild it");
            return;
        }
        version->ordered = version->delayed = false;
    }
    sluice_restore(client, call, self->versions, count, restored, self);
}
