/* The camera and a viewer of tests/bench/frames as one libsluice client. It puts frames/0 at 30 fps and watches
 * frames/2. Standard output gets each frame's age when the viewer has its bytes, as 64-bit nanoseconds.
 *
 * usage: frame_client NODES SIZE COUNT */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_blocking.h"
#include "core/base/clock.h"

#define FPS        30u
#define TIMEOUT_MS 30000u

struct header {
    uint64_t sent_ns, number, count;
};

static struct sluice_client *client;
static volatile bool written, seen;

static void require(bool good, const char *what)
{
    if (good)
        return;
    fprintf(stderr, "frame_client: %s\n", what);
    exit(1);
}

static void on_written(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    require(answer->status == SLUICE_OK, answer->detail);
    written = true;
}

static void on_frame(void *arg, const struct sluice_answer *answer)
{
    struct header header;
    (void)arg;
    require(answer->status == SLUICE_OK, answer->detail);
    memcpy(&header, answer->objects[0].data, sizeof(header));
    uint64_t age_ns = clock_monotonic_ns() - header.sent_ns;
    require(fwrite(&age_ns, sizeof(age_ns), 1, stdout) == 1, "cannot write");
    seen = true;
}

static void on_event(void *arg, const struct sluice_watch_event *event)
{
    (void)arg;
    seen = seen || event->type == SLUICE_WATCH_READY;
    if (event->type != SLUICE_WATCH_PUT)
        return;
    const struct sluice_get get = {
        .key = event->object->key, .key_size = event->object->key_size, .version = event->object->version};
    sluice_get(client, &get, on_frame, NULL);
}

int main(int argc, char **argv)
{
    static const volatile bool never = false;
    const struct sluice_watch_options options = {.kind = 1, .pattern = "frames/2", .pattern_size = 8};
    struct sluice_watch *watch;
    char error[256];
    require(argc == 4, "usage: frame_client NODES SIZE COUNT");
    uint32_t size = (uint32_t)strtoul(argv[2], NULL, 10);
    struct header header = {.count = strtoull(argv[3], NULL, 10)};
    struct sluice_answer *connected = sluice_connect(argv[1], &client);
    require(connected->status == SLUICE_OK, connected->detail);
    sluice_answer_free(connected);
    require(sluice_watch_start(client, &options, on_event, NULL, &watch, error) == SLUICE_OK, error);
    require(sluice_wait(client, &seen, TIMEOUT_MS), "the watch does not start");

    for (uint64_t began_ns = clock_monotonic_ns(); header.number < header.count; header.number++) {
        struct sluice_operation put = {.kind = SLUICE_PUT,
                                       .key = "frames/0",
                                       .key_size = 8,
                                       .value = sluice_value_create(size),
                                       .data_size = size};
        require(put.value != NULL && size >= sizeof(header), "no frame of this size");
        memset(sluice_value_data(put.value), (int)header.number, size);
        uint64_t due_ns = began_ns + header.number * NS_PER_S / FPS, now_ns = clock_monotonic_ns();
        if (due_ns > now_ns + NS_PER_MS)
            (void)sluice_wait(client, &never, (uint32_t)((due_ns - now_ns) / NS_PER_MS));
        header.sent_ns = clock_monotonic_ns();
        memcpy(sluice_value_data(put.value), &header, sizeof(header));
        written = seen = false;
        sluice_write(client, &(struct sluice_write){.operations = &put, .operation_count = 1}, on_written, NULL);
        sluice_value_unref(put.value);
        require(sluice_wait(client, &written, TIMEOUT_MS) && sluice_wait(client, &seen, TIMEOUT_MS), "a frame is lost");
    }
    sluice_close(client);
    return 0;
}
