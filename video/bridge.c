/* bridge camera: runs the cameras' threads until all have ended or a signal arrives, and serves their metrics.
 * SIGHUP reloads the file of --config. */
#include <signal.h>
#include <unistd.h>

#include "cli/common/service/hangup.h"
#include "cli/common/service/metrics_server.h"
#include "core/base/metrics/prometheus.h"
#include "core/base/system/files.h"
#include "video/camera.h"
#include "video/commands.h"
#include "video/heartbeats.h"
#include "video/input.h"
#include "video/roster.h"

#define STOP_GRACE_MS 3000u
#define IDLE_S        10u /* without a stored frame, until a warning */
#define IDLE_REPEAT_S 600u
#define AT(member)    offsetof(struct camera, member)

static struct cameras_options options;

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
    {"sluice_camera_late_frames_total", "Frames stored that came after their event time was final.", AT(late_frames)},
    {"sluice_camera_gaps_total", "Times that the recording resumed after a loss.", AT(gaps)},
    {"sluice_camera_disconnects_total", "Connections that broke off or froze.", AT(disconnects)},
};

struct metric_writer {
    struct prometheus page;
    size_t offset;
};

static void write_metric(struct camera *camera, void *arg)
{
    struct metric_writer *self = arg;
    const uint64_t value = *(const _Atomic uint64_t *)((const char *)camera + self->offset);
    prometheus_integer(&self->page, PROMETHEUS_LABELS({"camera", .text = camera->options->key}), (long long)value);
}

static void write_metrics(const void *unused, struct bytes *out)
{
    (void)unused;
    bool failed = false;
    struct metric_writer writer = {.page = {.out = out, .failed = &failed}};
    for (size_t i = 0; i < FF_ARRAY_ELEMS(metrics); i++) {
        prometheus_begin(&writer.page, metrics[i].name, metrics[i].help);
        writer.offset = metrics[i].offset;
        roster_visit(write_metric, &writer);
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

static bool has_passwords(const struct cameras_options *wanted, char error[OPTION_ERROR_BYTES])
{
    bool good = true;
    for (size_t i = 0; good && i < wanted->count; i++) {
        struct input input = {.options = &wanted->cameras[i]};
        struct bytes url = {0};
        good = input_url(&input, &url) == INPUT_OK;
        (void)snprintf(error, OPTION_ERROR_BYTES, "%.400s: %.600s", wanted->cameras[i].key, input.error);
        bytes_free(&url);
    }
    return good;
}

static void reload(void)
{
    static struct cameras_options wanted;
    char error[OPTION_ERROR_BYTES];
    if (!cameras_options_reload(&options, &wanted, error) || !has_passwords(&wanted, error)) {
        LOG_ERROR(CAMERA_LOG, "the cameras keep their settings: %s", error);
        return;
    }
    if (strcmp(wanted.metrics_address ?: "", options.metrics_address ?: "") != 0)
        LOG_WARN(CAMERA_LOG, "a change of metrics needs a restart");
    roster_set(&options, &wanted);
    LOG_INFO(CAMERA_LOG, "reloaded %s cameras=%zu", options.config, wanted.count);
}

static void await_cameras(const sigset_t *signals, uint32_t ms)
{
    if (roster_running() > 0)
        (void)sigtimedwait(signals, NULL, &(struct timespec){ms / 1000, (long)(ms % 1000 * NS_PER_MS)});
}

/* Called once a second. */
static void report_if_idle(struct camera *camera, void *unused)
{
    (void)unused;
    /* The last two have warnings of their own. */
    if (camera->stored != camera->idle.stored || camera->options->kind == SOURCE_FILE || camera->stopping ||
        camera->standing_by) {
        camera->idle.stored = camera->stored;
        camera->idle.seconds = 0;
        diagnosis_forget_messages(&camera->diagnosis);
    } else if (++camera->idle.seconds % IDLE_REPEAT_S == IDLE_S) {
        struct bytes cause = {0};
        camera_explain_silence(camera, &cause);
        LOG_WARN(CAMERA_LOG, "%s: nothing stored for %u s: %s", camera->options->key, camera->idle.seconds,
                 cli_text(&cause));
        bytes_free(&cause);
    }
}

static void stop(struct camera *camera, void *unused)
{
    (void)unused;
    camera->stopping = true;
}

static void abandon(struct camera *camera, void *unused)
{
    (void)unused;
    camera->abandoning = true;
}

static int run_cameras(const sigset_t *signals)
{
    sigset_t with_hangup = *signals;
    if (options.config != NULL)
        sigaddset(&with_hangup, SIGHUP);
    roster_set(&options, &options);
    while (!hangup_is_final()) {
        const int number = sigtimedwait(&with_hangup, NULL, &(struct timespec){.tv_sec = 1});
        if (number < 0) {
            roster_visit(report_if_idle, NULL);
        } else if (number == SIGHUP) {
            hangup_note();
            reload();
        } else {
            break;
        }
    }
    roster_visit(stop, NULL);
    await_cameras(signals, options.common.timeout_ms);
    roster_visit(abandon, NULL);
    await_cameras(signals, STOP_GRACE_MS);
    if (roster_running() > 0) /* a name lookup cannot be interrupted */
        _exit(CLI_ERROR);
    heartbeats_stop();
    return roster_clear() ? CLI_OK : CLI_ERROR;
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
    if (options.config != NULL)
        hangup_init();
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
    const int thread_error = heartbeats_start(&options.common);
    if (thread_error != 0)
        LOG_ERROR(CAMERA_LOG, "cannot start a thread: %s", strerror(thread_error));
    const int status = thread_error == 0 ? run_cameras(&signals) : CLI_ERROR;
    metrics_server_stop(&server);
    return status;
}
