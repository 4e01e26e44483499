/* Keeps the usage of each quota: meters for the shards that this node leads, and reports for the others. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/shard/write/quota__.h"

#define LOOK_EVERY_NS    (10 * NS_PER_MS)
#define REFRESH_EVERY_NS NS_PER_S
#define EAGER_EVERY_NS   (50 * NS_PER_MS)
#define EAGER_NS         NS_PER_S
#define REPORT_PARTS_MAX 128u

/* A scan holds the reactor for about SCAN_NS, and then pauses for a multiple of the time that it took. */
#define SCAN_NS           (200 * NS_PER_US)
#define SCAN_STEPS        32u
#define SCAN_CALLS_MAX    32u
#define FIRST_PAUSE_TIMES 3u
#define LATER_PAUSE_TIMES 19u

struct quota__account *quota__account_of(const struct host__quotas *self, const char *prefix, size_t size)
{
    size_t low = 0, high = self == NULL ? 0 : self->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const struct map_quota *quota = &self->accounts[middle].quota;
        int order = memcmp(quota->prefix, prefix, quota->prefix_size < size ? quota->prefix_size : size);
        if (order == 0 && quota->prefix_size == size)
            return &self->accounts[middle];
        if (order < 0 || (order == 0 && quota->prefix_size < size))
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

static int compare_shard(const void *shard, const void *part)
{
    uint32_t left = *(const uint32_t *)shard, right = ((const struct quota__part *)part)->shard;
    return (left > right) - (left < right);
}

struct quota__part *quota__part_of(const struct quota__account *self, uint32_t shard)
{
    return self == NULL ? NULL : bsearch(&shard, self->parts, self->part_count, sizeof(*self->parts), compare_shard);
}

static bool part_read(const struct quota__part *self, struct meter_usage *out)
{
    *out = self->reported;
    return self->meter != NULL ? meter_read(self->meter, out) : self->counted;
}

bool quota__sum(const struct quota__account *self, struct meter_usage *out)
{
    bool counted = true;
    *out = (struct meter_usage){0};
    for (size_t i = 0; i < self->part_count; i++) {
        struct meter_usage usage;
        counted = part_read(&self->parts[i], &usage) && counted;
        out->bytes += usage.bytes;
        out->objects += usage.objects;
    }
    return counted;
}

bool quota_usage(const struct host *host, const char *prefix, struct meter_usage *out)
{
    const struct quota__account *account = quota__account_of(host->quotas, prefix, strlen(prefix));
    *out = (struct meter_usage){0};
    return account != NULL && quota__sum(account, out);
}

/* ---- Following the map, and leadership ---- */

static void destroy(struct host__quotas *self)
{
    if (self == NULL)
        return;
    for (size_t i = 0; i < self->count; i++) {
        for (size_t k = 0; k < self->accounts[i].part_count; k++)
            meter_close(self->accounts[i].parts[k].meter);
        free(self->accounts[i].parts);
    }
    free(self->accounts);
    free(self);
}

void quota__destroy(struct host *host)
{
    destroy(host->quotas);
    host->quotas = NULL;
}

static bool account_init(struct quota__account *self, const struct map *map, const struct map_quota *quota)
{
    size_t count = 0;
    bool *counts = calloc(map->pool_count + 1, sizeof(*counts));
    if (counts == NULL)
        return false;
    for (size_t i = 0; i < map->pool_count; i++) {
        counts[i] = quota_counts_pool(map, quota, &map->pools[i]);
        count += counts[i] ? map->pools[i].shard_count : 0;
    }
    self->quota = *quota;
    self->parts = calloc(count + 1, sizeof(*self->parts));
    for (size_t i = 0; self->parts != NULL && i < map->shard_count; i++)
        if (counts[map->shards[i].pool])
            self->parts[self->part_count++] =
                (struct quota__part){.shard = map->shards[i].id, .epoch = map->shards[i].epoch};
    free(counts);
    return self->parts != NULL;
}

static void account_take(struct quota__account *self, struct quota__account *before)
{
    if (before == NULL || before->quota.id != self->quota.id)
        return;
    self->refused_bytes = before->refused_bytes;
    self->refused_objects = before->refused_objects;
    for (size_t i = 0; i < self->part_count; i++) {
        struct quota__part *old = quota__part_of(before, self->parts[i].shard);
        if (old != NULL && old->epoch == self->parts[i].epoch) {
            self->parts[i] = *old;
            old->meter = NULL;
        }
    }
}

static void be_eager(struct host *host)
{
    host->quotas->refresh_ns = 0;
    host->quotas->eager_until_ns = host__turn(host) + EAGER_NS;
}

enum sluice_status quota_follow(struct host *host, const struct map *map)
{
    if (map->quota_count == 0) {
        quota__destroy(host);
        return SLUICE_OK;
    }
    struct host__quotas *next = calloc(1, sizeof(*next));
    if (next == NULL)
        return SLUICE_MEMORY;
    next->accounts = calloc(map->quota_count, sizeof(*next->accounts));
    while (next->accounts != NULL && next->count < map->quota_count &&
           account_init(&next->accounts[next->count], map, &map->quotas[next->count]))
        next->count++;
    if (next->count < map->quota_count) {
        destroy(next);
        return SLUICE_MEMORY;
    }
    for (size_t i = 0; i < next->count; i++)
        account_take(&next->accounts[i],
                     quota__account_of(host->quotas, map->quotas[i].prefix, map->quotas[i].prefix_size));
    destroy(host->quotas);
    host->quotas = next;
    be_eager(host);
    return SLUICE_OK;
}

void quota__leads(struct replica *replica)
{
    replica->led_ns = host__turn(replica->host);
    if (replica->host->quotas != NULL)
        be_eager(replica->host);
}

void quota__follows(struct replica *replica)
{
    const struct host__quotas *self = replica->host->quotas;
    for (size_t i = 0; self != NULL && i < self->count; i++) {
        struct quota__part *part = quota__part_of(&self->accounts[i], replica->group);
        if (part == NULL)
            continue;
        struct quota__part rest = {.shard = part->shard, .epoch = part->epoch};
        rest.counted = part_read(part, &rest.reported);
        meter_close(part->meter);
        *part = rest;
    }
}

/* ---- Reports ---- */

struct report {
    struct peer_quota parts[REPORT_PARTS_MAX];
    size_t count;
};

static void report_send(struct host *host, struct report *report)
{
    for (uint16_t node = 1; report->count > 0 && node < PAIRS_NODES_MAX; node++) {
        struct peer_header header = {.kind = PEER_QUOTA};
        struct slice parts[2] = {[1] = {report->parts, report->count * sizeof(report->parts[0])}};
        if (host->peer_added[node])
            peers__send(host, node, &header, parts, 2);
    }
    report->count = 0;
}

static void look_at(struct host *host, const struct quota__account *account, struct quota__part *part, bool refresh,
                    struct report *report)
{
    const struct map_quota *quota = &account->quota;
    const struct replica *replica = host__replica(host, part->shard);
    struct meter_usage usage;
    if (part->meter == NULL && replica != NULL && replica->leading && replica->epoch == part->epoch)
        part->meter = meter_open(replica->versions, (struct slice){quota->prefix, quota->prefix_size},
                                 part->counted ? &part->reported : NULL);
    if (part->meter == NULL)
        return;
    if (host->quotas->scan_ns == UINT64_MAX && meter_wants_scan(part->meter))
        host->quotas->scan_ns = 0;
    bool counted = meter_read(part->meter, &usage);
    if (!refresh && counted == part->counted && usage.bytes == part->reported.bytes &&
        usage.objects == part->reported.objects)
        return;
    part->counted = counted;
    part->reported = usage;
    report->parts[report->count++] = (struct peer_quota){.quota = quota->id,
                                                         .epoch = part->epoch,
                                                         .bytes = usage.bytes,
                                                         .objects = usage.objects,
                                                         .shard = part->shard,
                                                         .counted = counted};
    if (report->count == REPORT_PARTS_MAX)
        report_send(host, report);
}

/* Messages between nodes can be lost, so what has not changed is reported too, but less often. */
static void look(struct host *host, uint64_t now)
{
    struct host__quotas *self = host->quotas;
    struct report report;
    bool refresh = now >= self->refresh_ns;
    report.count = 0;
    self->applied = host->figures.applied;
    self->look_ns = now + LOOK_EVERY_NS;
    if (refresh)
        self->refresh_ns = now + (now < self->eager_until_ns ? EAGER_EVERY_NS : REFRESH_EVERY_NS);
    for (size_t i = 0; i < self->count; i++) {
        struct quota__account *account = &self->accounts[i];
        for (size_t k = 0; k < account->part_count; k++)
            look_at(host, account, &account->parts[k], refresh, &report);
    }
    report_send(host, &report);
}

static struct quota__account *account_by_id(const struct host__quotas *self, uint64_t id)
{
    for (size_t i = 0; self != NULL && i < self->count; i++)
        if (self->accounts[i].quota.id == id)
            return &self->accounts[i];
    return NULL;
}

void quota__heard(struct host *host, uint16_t from, const void *data, size_t size)
{
    struct peer_quota heard;
    if (size % sizeof(heard) != 0) {
        LOG_WARN("shard", "node %u sent a malformed quota report", from);
        return;
    }
    for (size_t at = 0; at < size; at += sizeof(heard)) {
        memcpy(&heard, (const uint8_t *)data + at, sizeof(heard));
        struct quota__part *part = quota__part_of(account_by_id(host->quotas, heard.quota), heard.shard);
        if (part == NULL || part->epoch != heard.epoch || part->meter != NULL || (part->counted && !heard.counted))
            continue;
        part->counted = heard.counted != 0;
        part->reported = (struct meter_usage){.bytes = heard.bytes, .objects = heard.objects};
    }
}

/* ---- Scans ---- */

/* The meters take turns, so that a large prefix does not delay the count of a small one. */
static struct quota__part *next_to_scan(struct host *host)
{
    struct host__quotas *self = host->quotas;
    for (size_t tried = 0; tried <= self->count; tried++) {
        const struct quota__account *account = &self->accounts[self->scan_account];
        while (self->scan_part < account->part_count) {
            struct quota__part *part = &account->parts[self->scan_part++];
            if (part->meter != NULL && meter_wants_scan(part->meter))
                return part;
        }
        self->scan_account = (self->scan_account + 1) % self->count;
        self->scan_part = 0;
    }
    return NULL;
}

static void scan(struct host *host)
{
    struct host__quotas *self = host->quotas;
    uint64_t began = host__now(host), now = began, times = LATER_PAUSE_TIMES;
    for (uint32_t calls = 0; calls < SCAN_CALLS_MAX && now - began < SCAN_NS; calls++) {
        struct quota__part *part = next_to_scan(host);
        if (part == NULL) {
            self->scan_ns = UINT64_MAX;
            break;
        }
        enum sluice_status status = meter_scan(part->meter, SCAN_STEPS);
        if (status == SLUICE_AGAIN) { /* it waits for the disk */
            self->scan_ns = MAX(self->scan_ns, host__now(host) + NS_PER_MS);
            break;
        }
        if (status != SLUICE_OK)
            LOG_DEBUG("shard", "group=%u counting a quota's usage waits: %s", part->shard, sluice_status_text(status));
        else if (meter_falls_behind(part->meter))
            times = 1;
        else if (!part->counted && times > FIRST_PAUSE_TIMES)
            times = FIRST_PAUSE_TIMES;
        now = host__now(host);
        self->scan_ns = now + (now - began) * times + NS_PER_US;
    }
    self->applied = UINT64_MAX; /* the next look reports the result */
}

void quota__turn(struct host *host, uint64_t now)
{
    const struct host__quotas *self = host->quotas;
    if (now >= self->refresh_ns || (now >= self->look_ns && self->applied != host->figures.applied))
        look(host, now);
    if (now >= self->scan_ns)
        scan(host);
}

uint64_t quota__next_ns(const struct host *host)
{
    const struct host__quotas *self = host->quotas;
    uint64_t next = self->refresh_ns < self->scan_ns ? self->refresh_ns : self->scan_ns;
    return self->applied != host->figures.applied && self->look_ns < next ? self->look_ns : next;
}

/* ---- For clients ---- */

static enum sluice_status print_account(const struct quota__account *account, struct bytes *out)
{
    enum sluice_status status =
        bytes_printf(out, "{\"id\":%llu,\"refused_bytes\":%llu,\"refused_objects\":%llu,\"shards\":[",
                     (unsigned long long)account->quota.id, (unsigned long long)account->refused_bytes,
                     (unsigned long long)account->refused_objects);
    for (size_t i = 0; status == SLUICE_OK && i < account->part_count; i++) {
        const struct quota__part *part = &account->parts[i];
        struct meter_usage usage;
        int rank = !part_read(part, &usage) ? QUOTA_RANK_PARTIAL
                   : part->meter == NULL    ? QUOTA_RANK_REPORTED
                                            : QUOTA_RANK_LEADER;
        status = bytes_printf(out, "%s[%u,%d,%llu,%llu]", i == 0 ? "" : ",", part->shard, rank,
                              (unsigned long long)usage.bytes, (unsigned long long)usage.objects);
    }
    return status != SLUICE_OK ? status : bytes_printf(out, "]}");
}

void quota__serve(struct host *host, void *link, const struct wire_header *header, const void *prefix)
{
    const struct quota__account *accounts = host->quotas == NULL ? NULL : host->quotas->accounts;
    size_t count = host->quotas == NULL ? 0 : host->quotas->count;
    struct bytes body = {0};
    if (header->body_size > 0) {
        accounts = quota__account_of(host->quotas, prefix, header->body_size);
        count = accounts != NULL;
    }
    enum sluice_status status =
        bytes_printf(&body, "{\"epoch\":%llu,\"quotas\":[", (unsigned long long)host->map_epoch);
    for (size_t i = 0; status == SLUICE_OK && i < count; i++) {
        status = i == 0 ? SLUICE_OK : bytes_printf(&body, ",");
        if (status == SLUICE_OK)
            status = print_account(&accounts[i], &body);
    }
    if (status == SLUICE_OK)
        status = bytes_printf(&body, "]}");
    host_reply(host, link, header, status, 0, body.data, status == SLUICE_OK ? body.size : 0);
    bytes_free(&body);
}
