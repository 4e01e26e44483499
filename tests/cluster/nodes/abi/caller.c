/* Makes one call of libsluice and prints its status, its number of objects and its detail. It compiles with the headers
 * of every release.
 *
 * usage: caller NODE CALL PREFIX TIME_NS FILL
 * Each request ends at an unreadable page. FILL is the value of `gaps`, `ordered` and `delayed`, and of the padding
 * beside them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "api/sluice_backup.h"
#include "api/sluice_blocking.h"

#define END_OF(type, member) (offsetof(type, member) + sizeof(((type *)NULL)->member))

static struct sluice_client *client;
static struct sluice_answer *answer;
static int fill;

static const void *guarded(const void *request, size_t size, size_t fill_from, size_t fill_to)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE);
    char *pages = mmap(NULL, 2 * page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (pages == MAP_FAILED || mprotect(pages + page, page, PROT_NONE) != 0)
        abort();
    char *copy = memcpy(pages + page - size, request, size);
    memset(copy + fill_from, fill, fill_to - fill_from);
    return copy;
}

static void list(bool backup, const char *prefix, uint64_t time_ns)
{
    const struct sluice_list plain = {
        .prefix = prefix, .prefix_size = strlen(prefix), .at_ns = time_ns, .values = true};
    const void *request = guarded(&plain, sizeof(plain), END_OF(struct sluice_list, start_after_size), sizeof(plain));
    (backup ? sluice_backup_list : sluice_list)(client, request, sluice_keep_answer, (void *)&answer);
}

static void range(bool backup, const char *prefix, uint64_t time_ns)
{
    const struct sluice_range plain = {
        .prefix = prefix, .prefix_size = strlen(prefix), .time_from_ns = time_ns, .values = true, .truncate = true};
    const void *request =
        guarded(&plain, sizeof(plain), END_OF(struct sluice_range, truncate), offsetof(struct sluice_range, pool));
    (backup ? sluice_backup_range : sluice_range)(client, request, sluice_keep_answer, (void *)&answer);
}

static void on_event(void *arg, const struct sluice_watch_event *event)
{
    static struct sluice_answer outcome = {.detail = ""};
    (void)arg;
    if (answer == NULL && (event->type == SLUICE_WATCH_READY || event->type == SLUICE_WATCH_END)) {
        outcome.status = event->status;
        answer = &outcome;
    }
}

static void watch(bool blocking, const char *prefix, const char *time)
{
    const struct sluice_watch_options plain = {
        .kind = 2, .pattern = prefix, .pattern_size = strlen(prefix), .cursor = time};
    const void *options = guarded(&plain, sizeof(plain), END_OF(struct sluice_watch_options, admin),
                                  offsetof(struct sluice_watch_options, progress_ms));
    struct sluice_stream *stream;
    struct sluice_watch *started;
    char error[256];
    if (blocking)
        answer = sluice_stream_open(client, options, &stream);
    else if (sluice_watch_start(client, options, on_event, NULL, &started, error) != SLUICE_OK)
        abort();
}

static void restore(const char *key, uint64_t time_ns)
{
    const struct sluice_version plain = {.key = key,
                                         .key_size = strlen(key),
                                         .content_type = "",
                                         .data = "old",
                                         .data_size = 3,
                                         .version = 7,
                                         .time_ns = time_ns,
                                         .object_time_ns = time_ns,
                                         .cut_ns = time_ns};
    const void *version =
        guarded(&plain, sizeof(plain), END_OF(struct sluice_version, late), offsetof(struct sluice_version, trace));
    sluice_restore(client, &(struct sluice_call){.admin = true}, version, 1, sluice_keep_answer, (void *)&answer);
}

int main(int argc, char **argv)
{
    if (argc != 6 || sluice_connect(argv[1], &client)->status != SLUICE_OK)
        return 2;
    const char *call = argv[2];
    const uint64_t time_ns = strtoull(argv[4], NULL, 10);
    fill = (int)strtol(argv[5], NULL, 10);
    if (strstr(call, "list") != NULL)
        list(strcmp(call, "backup_list") == 0, argv[3], time_ns);
    else if (strstr(call, "range") != NULL)
        range(strcmp(call, "backup_range") == 0, argv[3], time_ns);
    else if (strcmp(call, "restore") == 0)
        restore(argv[3], time_ns);
    else
        watch(strcmp(call, "stream_open") == 0, argv[3], argv[4]);
    sluice_await(client, &answer);
    printf("%s %zu %s\n", sluice_status_code(answer->status), answer->object_count, answer->detail);
    return 0;
}
