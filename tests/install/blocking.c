/* Uses the blocking API of an installed libsluice against a running store. usage: blocking NODES [IDLE_SECONDS] */
#include <sluice_blocking.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CHECK(condition)     check((condition), __LINE__, #condition)
#define EXPECT(wanted, call) expect(SLUICE_##wanted, (call), __LINE__)
#define MANY                 1100 /* more than a page of a listing, and than a stream's queue */

static struct sluice_client *client;
static struct sluice_answer *last; /* the latest answer that EXPECT was given */

static void check(bool good, int line, const char *what)
{
    if (good)
        return;
    (void)fprintf(stderr, "line %d: %s\n", line, what);
    exit(1);
}

static void expect(enum sluice_status wanted, struct sluice_answer *answer, int line)
{
    sluice_answer_free(last);
    last = answer;
    check(answer->status == wanted, line, answer->detail);
}

static void objects(void)
{
    EXPECT(NOT_FOUND, sluice_blocking_get(client, "one"));
    EXPECT(OK, sluice_blocking_put(client, "one", "a\0b", 3, "text/x"));
    CHECK(last->objects[0].version == 1);
    struct sluice_answer *first = sluice_blocking_get(client, "one");
    EXPECT(OK, sluice_blocking_put(client, "one", NULL, 0, NULL));
    EXPECT(OK, sluice_blocking_get(client, "one"));
    CHECK(last->objects[0].data_size == 0 && strcmp(last->objects[0].data, "") == 0);
    EXPECT(OK, first);
    CHECK(first->objects[0].data_size == 3 && memcmp(first->objects[0].data, "a\0b", 4) == 0);
    CHECK(strcmp(first->objects[0].key, "one") == 0 && strcmp(first->objects[0].content_type, "text/x") == 0);
    EXPECT(OK, sluice_blocking_delete(client, "one"));
    EXPECT(DELETED, sluice_blocking_get(client, "one"));
    EXPECT(INVALID, sluice_blocking_get(client, ""));
    EXPECT(INVALID, sluice_blocking_get(client, NULL));
    EXPECT(INVALID, sluice_blocking_put(client, "one", NULL, 1, NULL));

    static char large[3 << 20];
    memset(large, 'x', sizeof(large));
    EXPECT(OK, sluice_blocking_put(client, "large", large, sizeof(large), NULL));
    EXPECT(OK, sluice_blocking_get(client, "large"));
    CHECK(last->objects[0].data_size == sizeof(large) && memcmp(last->objects[0].data, large, sizeof(large)) == 0);
}

static void nested(void *arg, const struct sluice_answer *answer)
{
    EXPECT(INVALID, sluice_blocking_get(client, "one"));
    sluice_keep_answer(arg, answer);
}

static void any_call(void)
{
    struct sluice_answer *history = NULL, *cluster = NULL;
    sluice_history(client, &(struct sluice_history){.key = "one", .key_size = 3, .values = true}, sluice_keep_answer,
                   (void *)&history);
    sluice_cluster(client, &(struct sluice_call){.admin = true}, nested, (void *)&cluster);
    sluice_await(client, &cluster);
    sluice_await(client, &history);
    EXPECT(OK, history);
    CHECK(history->object_count == 3 && history->objects[0].data_size == 3 && history->objects[2].deleted);
    EXPECT(OK, cluster);
    CHECK(strstr(cluster->json, "\"shards\"") != NULL);
}

static void put_many(void)
{
    static struct sluice_answer *answers[MANY];
    char key[32];
    for (int i = 0; i < MANY; i++) {
        struct sluice_operation put = {.kind = SLUICE_PUT, .key = key, .data = key};
        put.key_size = put.data_size = (size_t)snprintf(key, sizeof(key), "many/%d", i);
        sluice_write(client, &(struct sluice_write){.call.timeout_ms = 60000, .operations = &put, .operation_count = 1},
                     sluice_keep_answer, (void *)&answers[i]);
    }
    for (int i = 0; i < MANY; i++) {
        sluice_await(client, &answers[i]);
        EXPECT(OK, answers[i]);
    }
}

static void listing(void)
{
    EXPECT(OK, sluice_blocking_list(client, "many/", NULL));
    size_t count = last->object_count;
    CHECK(last->cursor != NULL && strcmp(last->objects[0].key, "many/0") == 0);
    while (last->cursor != NULL) {
        EXPECT(OK, sluice_blocking_list(client, "many/", last->cursor));
        count += last->object_count;
    }
    CHECK(count == MANY);
    struct sluice_answer *folders = NULL;
    sluice_list(client, &(struct sluice_list){.prefix = "m", .prefix_size = 1, .delimiter = '/'}, sluice_keep_answer,
                (void *)&folders);
    sluice_await(client, &folders);
    EXPECT(OK, folders);
    CHECK(folders->prefix_count == 1 && folders->prefix_sizes[0] == 5 && strcmp(folders->prefixes[0], "many/") == 0);
}

/* Leaves its stream open. */
static struct sluice_stream *watching(unsigned idle_seconds)
{
    static bool seen[MANY];
    struct sluice_stream *stream;
    struct sluice_watch_options options = {.kind = 2, .pattern = "many/", .pattern_size = 5, .values = true};
    EXPECT(INVALID, sluice_stream_open(
                        client, &(struct sluice_watch_options){.kind = 4, .pattern = "(", .pattern_size = 1}, &stream));
    CHECK(stream == NULL);
    EXPECT(OK, sluice_stream_open(client, &options, &stream));
    EXPECT(AGAIN, sluice_stream_next(stream, 10));
    (void)sleep(idle_seconds);
    put_many();
    for (int i = 0; i < MANY; i++) {
        EXPECT(OK, sluice_stream_next(stream, 30000));
        long number = strtol(last->objects[0].key + 5, NULL, 10);
        CHECK(!seen[number] && strcmp(last->objects[0].key, last->objects[0].data) == 0);
        seen[number] = true;
    }
    char *cursor = strdup(last->watch_cursor);
    sluice_stream_close(stream);
    listing();
    EXPECT(OK, sluice_blocking_delete(client, "many/7"));
    options.cursor = cursor;
    EXPECT(OK, sluice_stream_open(client, &options, &stream));
    free(cursor);
    EXPECT(OK, sluice_stream_next(stream, 30000));
    CHECK(last->objects[0].deleted && strcmp(last->objects[0].key, "many/7") == 0);
    return stream;
}

int main(int argc, char **argv)
{
    EXPECT(INVALID, sluice_connect("", &client));
    EXPECT(INVALID, sluice_connect("http://127.0.0.1:8080", &client));
    CHECK(client == NULL && strstr(last->detail, "tcp:") != NULL);
    EXPECT(OK, sluice_connect(argv[1], &client));
    objects();
    any_call();
    struct sluice_stream *stream = watching(argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : 0);
    sluice_close(client);
    EXPECT(UNAVAILABLE, sluice_stream_next(stream, 0));
    EXPECT(UNAVAILABLE, sluice_stream_next(stream, 0));
    sluice_stream_close(stream);
    sluice_answer_free(last);
    return 0;
}
