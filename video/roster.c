#include "video/roster.h"

#include <signal.h>
#include <unistd.h>

#include "cli/common/service/heartbeat.h"

struct member {
    struct camera camera;
    struct camera_options options;
    pthread_t thread;
    atomic_bool ended;
};

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static struct member *members[CAMERAS_MAX];
static size_t count;
static atomic_size_t running;

static pthread_t start_thread(void *(*run)(void *), void *arg)
{
    pthread_t thread;
    const int error = pthread_create(&thread, NULL, run, arg);
    if (error != 0) {
        LOG_ERROR(CAMERA_LOG, "cannot start a thread: %s", strerror(error));
        _exit(CLI_ERROR);
    }
    return thread;
}

static void count_one_less(void)
{
    if (--running == 0)
        (void)kill(getpid(), SIGTERM); /* the main thread waits for it */
}

static void *run_camera(void *arg)
{
    struct member *member = arg;
    struct camera *camera = &member->camera;
    const pthread_t reader = start_thread(camera->options->kind == SOURCE_FILE ? import_run : reader_run, camera);
    const pthread_t recorder = start_thread(recorder_run, camera);
    (void)pictures_run(camera);
    pthread_join(reader, NULL);
    pthread_join(recorder, NULL);
    if (camera->stored > 0)
        LOG_INFO(CAMERA_LOG, "%s: finished frames=%llu dropped=%llu", camera->options->key,
                 (unsigned long long)camera->stored, (unsigned long long)camera->frames.dropped);
    if (camera->options->kind == SOURCE_FILE && camera->frames.dropped > 0 && !camera->failed)
        LOG_WARN(CAMERA_LOG, "%s: dropped frames that depend on a missing or corrupt frame of the file",
                 camera->options->key);
    member->ended = true;
    count_one_less();
    return NULL;
}

static const struct camera_options *find_options(const struct cameras_options *all, const char *key)
{
    for (size_t i = 0; i < all->count; i++)
        if (strcmp(all->cameras[i].key, key) == 0)
            return &all->cameras[i];
    return NULL;
}

static bool is_recorded(const char *key)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(members[i]->options.key, key) == 0)
            return true;
    return false;
}

/* Moves the members that `wanted` lacks or changes, or that have failed, to `out`. Returns their number. */
static size_t take_outdated(const struct cameras_options *wanted, struct member **out)
{
    size_t kept = 0, taken = 0;
    pthread_rwlock_wrlock(&lock);
    for (size_t i = 0; i < count; i++) {
        const struct camera_options *options = find_options(wanted, members[i]->options.key);
        if (options != NULL && camera_options_equal(options, &members[i]->options) && !members[i]->camera.failed)
            members[kept++] = members[i];
        else
            out[taken++] = members[i];
    }
    count = kept;
    pthread_rwlock_unlock(&lock);
    return taken;
}

static void stop_outdated(const struct cameras_options *bridge, const struct cameras_options *wanted)
{
    struct member *outdated[CAMERAS_MAX];
    const size_t taken = take_outdated(wanted, outdated);
    const uint64_t deadline_ns = clock_monotonic_ns() + bridge->common.timeout_ms * NS_PER_MS;
    for (size_t i = 0; i < taken; i++)
        outdated[i]->camera.stopping = true;
    for (size_t i = 0; i < taken; i++) {
        const uint64_t now_ns = clock_monotonic_ns();
        (void)camera_sleep(&outdated[i]->ended, now_ns < deadline_ns ? deadline_ns - now_ns : 0);
        outdated[i]->camera.abandoning = true;
    }
    for (size_t i = 0; i < taken; i++) {
        pthread_join(outdated[i]->thread, NULL);
        if (find_options(wanted, outdated[i]->options.key) == NULL)
            (void)heartbeat_dismiss(&bridge->common, outdated[i]->options.key);
        free(outdated[i]);
    }
}

static void add(const struct cameras_options *bridge, const struct camera_options *options, size_t one_of)
{
    struct member *member = cli_must(calloc(1, sizeof(*member)));
    struct camera *camera = &member->camera;
    member->options = *options;
    camera->bridge = bridge;
    camera->options = &member->options;
    camera->one_of = one_of;
    pthread_mutex_init(&camera->diagnosis.lock, NULL);
    backlog_init(&camera->frames, options->buffer_bytes);
    backlog_init(&camera->pictures, options->buffer_bytes);
    running++;
    member->thread = start_thread(run_camera, member);
    pthread_rwlock_wrlock(&lock);
    members[count++] = member;
    pthread_rwlock_unlock(&lock);
}

void roster_set(const struct cameras_options *bridge, const struct cameras_options *wanted)
{
    const size_t one_of = FFMAX(wanted->count, bridge->one_of);
    running++; /* the last camera may stop before the next one starts */
    stop_outdated(bridge, wanted);
    for (size_t i = 0; i < count; i++)
        members[i]->camera.one_of = one_of;
    for (size_t i = 0; i < wanted->count; i++)
        if (!is_recorded(wanted->cameras[i].key))
            add(bridge, &wanted->cameras[i], one_of);
    count_one_less();
}

void roster_visit(void (*visit)(struct camera *camera, void *arg), void *arg)
{
    pthread_rwlock_rdlock(&lock);
    for (size_t i = 0; i < count; i++)
        visit(&members[i]->camera, arg);
    pthread_rwlock_unlock(&lock);
}

size_t roster_running(void)
{
    return running;
}

bool roster_clear(void)
{
    bool good = true;
    pthread_rwlock_wrlock(&lock);
    for (; count > 0; count--) {
        pthread_join(members[count - 1]->thread, NULL);
        good = good && !members[count - 1]->camera.failed;
        free(members[count - 1]);
    }
    pthread_rwlock_unlock(&lock);
    return good;
}
