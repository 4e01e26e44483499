/* bridge camera: runs the cameras' threads until all have ended or a signal arrives, and serves their metrics. */
#include <signal.h>
#include <unistd.h>

#include "cli/common/metrics_server.h"
#include "core/base/files.h"
#include "core/base/prometheus.h"
#include "video/camera.h"
#include "video/commands.h"
#include "video/heartbeats.h"
#include "video/input.h"

#define STOP_GRACE_MS 3000u
#define IDLE_S        10u /* without a stored frame, until a warning */
#define IDLE_REPEAT_S 600u
#define AT(member)    offsetof(struct camera, member)

static struct cameras_options options;
static struct camera cameras[CAMERAS_MAX];
static atomic_size_t running;

static const struct {
    const char *name, *help;
    size_t offset;
} metrics[] = {
    {"sluice_camera_connected", "1 while the camera sends frames.", AT(connected)},
    {"sluice_camera_uses_rtcp", "1 while event times follow the camera's RTCP reports.", AT(uses_rtcp)},
    {"sluice_camera_standing_by", "1 while another writer has the key.", AT(standing_by)},
    {"sluice_camera_store_waiting", "Requests that wait for the store to become available.", AT(store_waiting)},
    {"sluice_camera_buffer_bytes", "Memory of the frames that wait to be stored.", AT(frames.bytes)},
    {"sluice_camera_frames_total", "Frames stored.", AT(stored)},
    {"sluice_camera_bytes_total", "Bytes of the frames stored.", AT(stored_bytes)},
    {"sluice_camera_pictures_total", "Scaled pictures stored.", AT(stored_pictures)},
    {"sluice_camera_dropped_frames_total", "Complete frames that were received but not stored.", AT(frames.dropped)},
    {"sluice_camera_gaps_total", "Times that the recording resumed after a loss.", AT(gaps)},
    {"sluice_camera_disconnects_total", "Connections that broke off or froze.", AT(disconnects)},
};

static void write_metrics(const void *unused, struct bytes *out)
{
    (void)unused;
    bool failed = false;
    struct prometheus page = {.out = out, .failed = &failed};
    for (size_t i = 0; i < FF_ARRAY_ELEMS(metrics); i++) {
        prometheus_begin(&page, metrics[i].name, metrics[i].help);
        for (const struct camera *camera = cameras; camera < cameras + options.count; camera++) {
            const uint64_t value = *(const _Atomic uint64_t *)((const char *)camera + metrics[i].offset);
            prometheus_integer(&page, PROMETHEUS_LABELS({"camera", .text = camera->options->key}), (long long)value);
        }
    }
    cli_must_status(failed ? SLUICE_MEMORY : SLUICE_OK);
}

static int check_cameras(void)
{
    int status = CLI_OK;
    for (const struct camera_options *camera = options.cameras; camera < options.cameras + options.count; camera++) {
        struct input input = {.options = camera};
        struct bytes url = {0};
        if (input_url(&input, &url) != INPUT_OK) {
            cli_complain(&options.common, "%s: %s", camera->key, input.error);
            status = CLI_USAGE;
        } else if (options.common.json) {
            json_auto_t *line = json_pack("{s:s, s:s*}", "key", camera->key, "pictures", camera->pictures);
            cli_print_json(line);
        } else if (camera->pictures != NULL) {
            printf("%s, with pictures in %s\n", camera->key, camera->pictures);
        } else {
            puts(camera->key);
        }
        bytes_free(&url);
    }
    return status;
}

static pthread_t start_thread(void *(*run)(void *), struct camera *camera)
{
    pthread_t thread;
    const int error = pthread_create(&thread, NULL, run, camera);
    if (error != 0) {
        LOG_ERROR(CAMERA_LOG, "cannot start a thread: %s", strerror(error));
        _exit(CLI_ERROR);
    }
    return thread;
}

static void *run_camera(void *arg)
{
    struct camera *camera = arg;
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
    if (--running == 0)
        (void)kill(getpid(), SIGTERM); /* the main thread waits for it */
    return NULL;
}

static void await_cameras(const sigset_t *signals, uint32_t ms)
{
    if (running > 0)
        (void)sigtimedwait(signals, NULL, &(struct timespec){ms / 1000, (long)(ms % 1000 * NS_PER_MS)});
}

/* Called once a second. */
static void report_idle_cameras(void)
{
    static struct {
        uint64_t stored;
        unsigned idle_s;
    } seen[CAMERAS_MAX];
    for (size_t i = 0; i < options.count; i++) {
        struct camera *camera = &cameras[i];
        /* The last two have warnings of their own. */
        if (camera->stored != seen[i].stored || camera->options->kind == SOURCE_FILE || camera->stopping ||
            camera->standing_by) {
            seen[i].stored = camera->stored;
            seen[i].idle_s = 0;
            diagnosis_forget_messages(&camera->diagnosis);
        } else if (++seen[i].idle_s % IDLE_REPEAT_S == IDLE_S) {
            struct bytes cause = {0};
            if (camera->store_waiting > 0 || camera->frames.count > 1 || camera->store_refuses)
                cli_must_status(bytes_printf(&cause, "the store does not accept frames"));
            else
                diagnosis_append(&camera->diagnosis, &cause);
            LOG_WARN(CAMERA_LOG, "%s: nothing stored for %u s: %s", camera->options->key, seen[i].idle_s,
                     cli_text(&cause));
            bytes_free(&cause);
        }
    }
}

static int run_cameras(const sigset_t *signals)
{
    pthread_t threads[CAMERAS_MAX];
    const size_t count = options.count;
    running = count;
    for (size_t i = 0; i < count; i++)
        threads[i] = start_thread(run_camera, &cameras[i]);
    while (sigtimedwait(signals, NULL, &(struct timespec){.tv_sec = 1}) < 0)
        report_idle_cameras();
    int status = CLI_OK;
    for (size_t i = 0; i < count; i++)
        cameras[i].stopping = true;
    await_cameras(signals, options.common.timeout_ms);
    for (size_t i = 0; i < count; i++)
        cameras[i].abandoning = true;
    await_cameras(signals, STOP_GRACE_MS);
    if (running > 0) /* a name lookup cannot be interrupted */
        _exit(CLI_ERROR);
    for (size_t i = 0; i < count; i++) {
        pthread_join(threads[i], NULL);
        status = cameras[i].failed ? CLI_ERROR : status;
    }
    return status;
}

int video_bridge(int argc, char **argv)
{
    cameras_options_parse(argc, argv, &options);
    if (options.check_only)
        return check_cameras();
    log_set_json(options.common.json);
    log_begin("sluice", 0);
    (void)signal(SIGPIPE, SIG_IGN);
    if (options.probe)
        return video_probe(&options);
    files_raise_limit();
    for (size_t i = 0; i < options.count; i++) {
        cameras[i].bridge = &options;
        cameras[i].options = &options.cameras[i];
        pthread_mutex_init(&cameras[i].diagnosis.lock, NULL);
        backlog_init(&cameras[i].frames, options.cameras[i].buffer_bytes);
        backlog_init(&cameras[i].pictures, options.cameras[i].buffer_bytes);
    }
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGINT);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    struct metrics_server server = {.write_page = write_metrics};
    const char *error = options.metrics_address != NULL ? metrics_server_start(&server, options.metrics_address) : NULL;
    if (error != NULL) {
        LOG_ERROR(CAMERA_LOG, "cannot serve --metrics: %s", error);
        return CLI_ERROR;
    }
    const int thread_error = heartbeats_start(cameras);
    if (thread_error != 0)
        LOG_ERROR(CAMERA_LOG, "cannot start a thread: %s", strerror(thread_error));
    const int status = thread_error == 0 ? run_cameras(&signals) : CLI_ERROR;
    heartbeats_stop();
    metrics_server_stop(&server);
    return status;
}
