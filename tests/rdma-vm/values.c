/* A client of the cluster in the virtual machine.
 *
 * values put FIRST LAST ADDRESS…      puts each of these values until it is acknowledged
 * values check FIRST LAST ADDRESS…    reads each, and compares every byte
 * values volatile ADDRESS…            creates the volatile pool, which holds the values above 2,000
 * values whole NODES ADDRESS…         waits until so many nodes are up and no replica of any shard lags
 *
 * Values are told apart by their number: their size and all their bytes follow from it. Addresses are verbs addresses,
 * and nothing else is used, with the traffic class in TRAFFIC_CLASS. Exit status: 0 done; 1 a value was lost or is
 * another, or the time was up. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "api/sluice.h"

#define DEPTH      8u
#define SIZE_MAX_  (96u << 10)
#define PATIENCE_S 60 /* for everything: an emulated processor is slow, and leases have to run out */
#define CALL_MS    5000u
#define VOLATILE   "memory"

static struct {
    struct sluice_client *client;
    bool put;
    uint32_t next, last, running;
    uint64_t failures;
    bool lost, over;
} work;

struct slot {
    uint32_t number;
    struct sluice_value *value;
    char key[32];
};

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000u + (uint64_t)now.tv_nsec / 1000000u;
}

/* Mostly small, and now and then one that takes several frames of a ring. */
static uint32_t size_of(uint32_t number)
{
    return number % 16 == 7 ? SIZE_MAX_ - number : 1 + number * 37 % 900;
}

static uint8_t byte_of(uint32_t number, uint32_t at)
{
    return (uint8_t)((number * 2654435761u + at * 40503u) >> 7);
}

static void done(void *arg, const struct sluice_answer *answer);

static void start(struct slot *slot)
{
    int size = snprintf(slot->key, sizeof(slot->key), slot->number > 2000 ? VOLATILE "/%u" : "vm/%u", slot->number);
    if (!work.put) {
        const struct sluice_get request = {.key = slot->key, .key_size = (size_t)size};
        sluice_get(work.client, &request, done, slot);
        return;
    }
    uint32_t bytes = size_of(slot->number);
    for (uint32_t i = 0; i < bytes; i++)
        sluice_value_data(slot->value)[i] = byte_of(slot->number, i);
    const struct sluice_operation operation = {.kind = SLUICE_PUT,
                                               .key = slot->key,
                                               .key_size = (size_t)size,
                                               .content_type = "application/octet-stream",
                                               .content_type_size = 24,
                                               .value = slot->value,
                                               .data_size = bytes};
    const struct sluice_write request = {.operations = &operation, .operation_count = 1};
    sluice_write(work.client, &request, done, slot);
}

static bool same(const struct slot *slot, const struct sluice_answer *answer)
{
    if (answer->object_count != 1 || answer->objects[0].data_size != size_of(slot->number))
        return false;
    for (uint32_t i = 0; i < answer->objects[0].data_size; i++) {
        if (((const uint8_t *)answer->objects[0].data)[i] != byte_of(slot->number, i))
            return false;
    }
    return true;
}

/* Who is not served now is served later: no quorum, no leader, a connection that broke. What says that the value is not
 * there is another matter. */
static bool again(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_UNAVAILABLE || answer->status == SLUICE_BUSY ||
           answer->status == SLUICE_OUTCOME_UNKNOWN || answer->status == SLUICE_DEADLINE;
}

static void done(void *arg, const struct sluice_answer *answer)
{
    struct slot *slot = arg;
    bool good = answer->status == SLUICE_OK && (work.put || same(slot, answer));
    if (work.over)
        return;
    if (!good && again(answer)) {
        if (work.failures++ < 3)
            printf("value %u, again: %s\n", slot->number, answer->detail);
        start(slot);
        return;
    }
    if (!good) {
        printf("value %u: %s %s\n", slot->number, sluice_status_code(answer->status), answer->detail);
        work.lost = true;
    }
    if (work.next <= work.last && !work.lost) {
        slot->number = work.next++;
        start(slot);
    } else {
        work.running--;
    }
}

/* False: the time was up first. */
static bool wait_until(const bool *condition)
{
    static const bool never;
    uint64_t until = now_ms() + PATIENCE_S * 1000u;
    while (!*condition && now_ms() < until)
        (void)sluice_wait(work.client, condition ? condition : &never, 100);
    return *condition;
}

static int values(uint32_t first, uint32_t last)
{
    static struct slot slots[DEPTH];
    uint64_t begin = now_ms(), until = begin + PATIENCE_S * 1000u;
    bool never = false;
    work.next = first;
    work.last = last;
    for (uint32_t i = 0; i < DEPTH && work.next <= last; i++) {
        slots[i] = (struct slot){.number = work.next++, .value = sluice_value_create(SIZE_MAX_)};
        if (slots[i].value == NULL)
            return 1;
        work.running++;
        start(&slots[i]);
    }
    while (work.running > 0 && now_ms() < until)
        (void)sluice_wait(work.client, &never, 100);
    bool good = work.running == 0 && !work.lost;
    work.over = true;
    printf("%s %u to %u: %s in %.1f s, %llu tries failed\n", work.put ? "put" : "checked", first, last,
           good        ? "all"
           : work.lost ? "NOT ALL"
                       : "NOT IN TIME",
           (double)(now_ms() - begin) / 1000, (unsigned long long)work.failures);
    return good ? 0 : 1;
}

/* --- is the cluster whole? --- */

struct view {
    bool came;
    json_t *json;
};

static void seen(void *arg, const struct sluice_answer *answer)
{
    struct view *view = arg;
    view->came = true;
    view->json = answer->status == SLUICE_OK ? json_loads(answer->json, 0, NULL) : NULL;
}

static bool group_whole(const json_t *group, size_t nodes)
{
    size_t i, voters = 0;
    const json_t *replica, *replicas = json_object_get(group, "replicas");
    json_array_foreach(replicas, i, replica)
    {
        if (json_is_true(json_object_get(replica, "learner")) ||
            json_integer_value(json_object_get(replica, "lag")) != 0 || !json_object_get(replica, "lag"))
            return false;
        voters++;
    }
    return voters == nodes && json_integer_value(json_object_get(group, "leader")) != 0;
}

static bool whole(const json_t *cluster, size_t nodes)
{
    size_t i, up = 0;
    const json_t *each;
    json_array_foreach(json_object_get(cluster, "nodes"), i, each)
    {
        const char *state = json_string_value(json_object_get(each, "state"));
        up += state != NULL && strcmp(state, "up") == 0 && json_is_true(json_object_get(each, "reachable"));
    }
    bool good = up == nodes && group_whole(json_object_get(cluster, "map_group"), nodes);
    const json_t *shards = json_object_get(cluster, "shards");
    json_array_foreach(shards, i, each) good = good && group_whole(each, nodes);
    return good && json_array_size(shards) > 0;
}

static int wait_whole(size_t nodes)
{
    uint64_t begin = now_ms(), until = begin + PATIENCE_S * 1000u;
    const struct sluice_call call = {.timeout_ms = CALL_MS, .admin = true};
    bool good = false;
    json_t *last = NULL;
    while (!good && now_ms() < until) {
        struct view view = {0};
        sluice_cluster(work.client, &call, seen, &view);
        (void)wait_until(&view.came);
        json_decref(last);
        last = view.json;
        good = last != NULL && whole(last, nodes);
    }
    printf("%s after %.1f s\n", good ? "whole" : "NOT WHOLE", (double)(now_ms() - begin) / 1000);
    if (!good)
        (void)json_dumpf(last, stdout, JSON_COMPACT | JSON_ENCODE_ANY);
    json_decref(last);
    return good ? 0 : 1;
}

static int create_volatile_pool(void)
{
    const struct sluice_call call = {.timeout_ms = PATIENCE_S * 1000u};
    struct view view = {0};
    sluice_pool_put(work.client, &call, VOLATILE, "{\"kind\": \"volatile\", \"shards\": 3}", seen, &view);
    (void)wait_until(&view.came);
    int code = view.json != NULL ? 0 : 1;
    json_decref(view.json);
    return code;
}

int main(int argc, char **argv)
{
    bool is_whole = argc > 3 && strcmp(argv[1], "whole") == 0;
    bool is_volatile = argc > 2 && strcmp(argv[1], "volatile") == 0;
    int from = is_volatile ? 2 : is_whole ? 3 : 4;
    const char *traffic_class = getenv("TRAFFIC_CLASS");
    if (argc <= from || (from == 4 && strcmp(argv[1], "put") != 0 && strcmp(argv[1], "check") != 0)) {
        fprintf(stderr,
                "values put|check FIRST LAST ADDRESS…, values volatile ADDRESS… or values whole NODES ADDRESS…\n");
        return 64;
    }
    char error[256] = "";
    setvbuf(stdout, NULL, _IOLBF, 0);
    const struct sluice_options options = {.size = sizeof(options),
                                           .nodes = (const char *const *)&argv[from],
                                           .node_count = (size_t)(argc - from),
                                           .timeout_ms = CALL_MS,
                                           .trust_verbs_network = true,
                                           .verbs_traffic_class = traffic_class ? strtoul(traffic_class, NULL, 10) : 0,
                                           .error = error,
                                           .error_size = sizeof(error)};
    if (sluice_open(&options, &work.client) != SLUICE_OK) {
        fprintf(stderr, "values: %s\n", error);
        return 1;
    }
    work.put = strcmp(argv[1], "put") == 0;
    int code = is_volatile ? create_volatile_pool()
               : is_whole  ? wait_whole(strtoul(argv[2], NULL, 10))
                           : values((uint32_t)strtoul(argv[2], NULL, 10), (uint32_t)strtoul(argv[3], NULL, 10));
    sluice_close(work.client);
    return code;
}
