/* What the benchmark asks of the cluster besides its load: the connection, its pools, and how much room they have. */
#include <stdlib.h>
#include <string.h>

#include "cli/bench/bench.h"
#include "core/base/clock.h"
#include "protocol/bench.h"
#include "protocol/wire.h"

#define RETRY_MS     50u
#define ROOM_TRIES   20u /* nodes release a removed pool's memory a moment after the removal */
#define REMOVE_TRIES 3u
/* The log and the storage engine each hold a copy of a value, and compaction needs room for another. */
#define DISK_SHARE 8u

static const struct sluice_call admin = {.admin = true};

static void pause_ms(struct bench *self, uint32_t ms)
{
    const bool never = false;
    (void)sluice_wait(self->client, &never, ms);
}

static struct sluice_answer *ask_status(struct bench *self)
{
    struct sluice_answer *answer = NULL;
    sluice_cluster(self->client, &admin, sluice_keep_answer, &answer);
    sluice_await(self->client, &answer);
    return answer;
}

/* NULL after an error, which jansson's getters treat as an empty document. */
static json_t *document_of(const struct sluice_answer *answer)
{
    return answer->status == SLUICE_OK ? json_loads(answer->json, 0, NULL) : NULL;
}

static uint64_t number_at(const json_t *object, const char *name)
{
    char scratch[CLI_NUMBER_BYTES];
    return strtoull(cli_member(object, name, scratch), NULL, 10);
}

static const char *text_at(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

/* --- Connecting --- */

static bool is_missing(const json_t *node)
{
    return strcmp(text_at(node, "membership"), "gone") != 0 && !json_is_true(json_object_get(node, "reachable"));
}

static bool is_settled(const json_t *cluster)
{
    size_t i;
    const json_t *node;
    json_array_foreach(json_object_get(cluster, "nodes"), i, node)
    {
        if (is_missing(node))
            return false;
    }
    return cluster != NULL;
}

static void describe(struct bench *self, const json_t *cluster)
{
    size_t i;
    const json_t *each;
    char id[CLI_NUMBER_BYTES];
    self->transports = cli_must(json_object());
    json_array_foreach(json_object_get(cluster, "nodes"), i, each)
    {
        if (is_missing(each))
            cli_complain(&self->common, "node %s does not respond; its free memory and disk space are not checked",
                         cli_member(each, "id", id));
        else if (json_object_get(each, "transport") != NULL)
            json_object_set(self->transports, cli_member(each, "id", id), json_object_get(each, "transport"));
    }
    const char *last = "";
    json_array_foreach(json_object_get(cluster, "shards"), i, each)
    {
        const char *pool = text_at(each, "pool");
        if (bench_is_pool(pool) && strcmp(pool, last) != 0)
            cli_complain(&self->common, "another benchmark is running or has left its pool: sluice pool rm --force %s",
                         pool);
        last = pool;
    }
}

static int report_unreachable(const struct bench *self)
{
    double seconds = self->options.client.timeout_ms / 1000.0;
    if (sluice_reachable(self->client))
        cli_complain(&self->common, "fewer than a majority of the nodes responded within %g s", seconds);
    else
        cli_complain(&self->common,
                     "no node responded within %g s at %s%s. Check that this is a node's address and not a gateway's, "
                     "and that you give --core-tls-ca, -cert and -key exactly if the nodes use TLS. --log-level debug "
                     "shows why each connection fails",
                     seconds, self->options.nodes.items[0], self->options.nodes.count > 1 ? " or the others" : "");
    return CLI_UNAVAILABLE;
}

int bench_connect(struct bench *self)
{
    char error[BENCH_TEXT_BYTES] = "";
    struct sluice_options options = self->options.client;
    options.error = error;
    options.error_size = sizeof(error);
    enum sluice_status status = sluice_open(&options, &self->client);
    if (status != SLUICE_OK) {
        cli_complain(&self->common, "%s", error);
        return status == SLUICE_MEMORY ? CLI_ERROR : CLI_USAGE;
    }
    uint64_t end = clock_monotonic_ns() + options.timeout_ms * NS_PER_MS;
    json_t *cluster = NULL;
    while (!is_settled(cluster) && clock_monotonic_ns() < end && bench_signal == 0) {
        pause_ms(self, sluice_ready(self->client) ? RETRY_MS : 1);
        if (!sluice_ready(self->client))
            continue;
        struct sluice_answer *answer = ask_status(self);
        json_decref(cluster);
        cluster = document_of(answer);
        sluice_answer_free(answer);
    }
    int code = CLI_ERROR;
    if (bench_signal != 0) {
        /* The caller ends the process by that signal. */
    } else if (cluster == NULL) {
        code = report_unreachable(self);
    } else {
        describe(self, cluster);
        code = CLI_OK;
    }
    json_decref(cluster);
    return code;
}

/* --- Pools --- */

static int exit_code(enum sluice_status status)
{
    bool away = status == SLUICE_UNAVAILABLE || status == SLUICE_OUTCOME_UNKNOWN || status == SLUICE_BUSY ||
                status == SLUICE_DEADLINE;
    return status == SLUICE_OK ? CLI_OK : away ? CLI_UNAVAILABLE : CLI_ERROR;
}

int bench_pool_create(struct bench *self, const struct bench_pool *pool)
{
    char policy[128];
    struct sluice_answer *answer = NULL;
    snprintf(policy, sizeof(policy), "{\"kind\": \"%s\", \"shards\": %u, \"retention\": {\"count\": 1}}",
             pool->is_volatile ? "volatile" : "persistent", self->options.shards);
    sluice_pool_put(self->client, &admin, pool->name, policy, sluice_keep_answer, &answer);
    sluice_await(self->client, &answer);
    int code = exit_code(answer->status);
    if (code != CLI_OK)
        cli_complain(&self->common, "cannot create the pool %s: %s", pool->name, answer->detail);
    sluice_answer_free(answer);
    return code;
}

int bench_pool_remove(struct bench *self, const struct bench_pool *pool)
{
    int code = CLI_ERROR;
    for (unsigned try = 1; try <= REMOVE_TRIES && code != CLI_OK; try++) {
        struct sluice_answer *answer = NULL;
        sluice_pool_delete(self->client, &admin, pool->name, true, sluice_keep_answer, &answer);
        sluice_await(self->client, &answer);
        code = answer->status == SLUICE_NOT_FOUND ? CLI_OK : exit_code(answer->status);
        if (code != CLI_OK && try == REMOVE_TRIES)
            cli_complain(&self->common, "cannot remove the pool: %s. Remove it later with: sluice pool rm --force %s",
                         answer->detail, pool->name);
        sluice_answer_free(answer);
    }
    return code;
}

/* --- Room --- */

static bool has_volatile_data(const json_t *cluster)
{
    size_t i;
    const json_t *shard;
    json_array_foreach(json_object_get(cluster, "shards"), i, shard)
    {
        const char *pool = text_at(shard, "pool");
        if (strcmp(text_at(shard, "kind"), "volatile") == 0 && !wire_key_internal(pool, strlen(pool)))
            return true;
    }
    return false;
}

static uint64_t beyond(uint64_t value, uint64_t floor)
{
    return value > floor ? value - floor : 0;
}

/* A quarter is left for other writers, and for puts that have not reached this node yet. */
static uint64_t memory_room(const json_t *node, bool spare_history)
{
    const json_t *figures = json_object_get(node, "figures");
    uint64_t ceiling = number_at(figures, "volatile_limit_bytes") / 4 * (spare_history ? 2 : 3);
    return beyond(ceiling, number_at(figures, "volatile_bytes")) / 4 * 3;
}

static uint64_t disk_room(const json_t *node)
{
    const json_t *storage = json_object_get(node, "storage");
    uint64_t least = number_at(storage, "min_free_bytes");
    uint64_t reserve = number_at(json_object_get(node, "figures"), "disk_reserve_bytes");
    return beyond(number_at(storage, "free_bytes"), least > reserve ? least : reserve) / DISK_SHARE;
}

uint64_t bench_room_in(const struct bench *self, const struct bench_pool *pool, const struct sluice_answer *status)
{
    json_t *cluster = document_of(status);
    bool spare_history = !self->options.evict_history && has_volatile_data(cluster), known = false;
    uint64_t least = pool->is_volatile ? UINT64_MAX : self->options.disk_bytes;
    size_t i;
    const json_t *node;
    json_array_foreach(json_object_get(cluster, "nodes"), i, node)
    {
        if (json_object_get(node, "figures") == NULL || strcmp(text_at(node, "role"), "compute") == 0)
            continue;
        uint64_t room = pool->is_volatile ? memory_room(node, spare_history) : disk_room(node);
        least = room < least ? room : least;
        known = true;
    }
    json_decref(cluster);
    return known ? least : 0;
}

bool bench_room(struct bench *self, const struct bench_pool *pool, uint64_t wanted, uint64_t *out,
                char why[BENCH_TEXT_BYTES])
{
    for (unsigned try = 1;; try++) {
        struct sluice_answer *answer = ask_status(self);
        *out = bench_room_in(self, pool, answer);
        bool failed = answer->status != SLUICE_OK;
        if (failed)
            snprintf(why, BENCH_TEXT_BYTES, "the nodes did not report their free space: %s", answer->detail);
        sluice_answer_free(answer);
        if (failed || *out >= wanted)
            return !failed;
        if (!pool->is_volatile || try == ROOM_TRIES || bench_signal != 0)
            break;
        pause_ms(self, RETRY_MS);
    }
    char needs[CLI_NUMBER_BYTES], has[CLI_NUMBER_BYTES];
    cli_size_text(wanted, needs);
    cli_size_text(*out, has);
    snprintf(why, BENCH_TEXT_BYTES, "it needs %s and may use only %s of %s", needs, has,
             pool->is_volatile ? "the volatile budget; see --evict-history, and the nodes' --volatile-bytes"
                               : "the disks; see --disk-bytes, and the nodes' free space");
    return false;
}
