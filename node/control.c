/* Requests that are not the shards' business: the cluster map and its changes, this node's status, and lambdas. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_version.h"
#include "core/cluster/healing/monitor.h"
#include "core/shard/refill/refill.h"
#include "core/shard/retention/restored.h"
#include "core/versions/conversion/conversion.h"
#include "core/versions/rules/scopes.h"
#include "core/versions/usage/footprint.h"
#include "core/versions/usage/space.h"
#include "node/node__.h"
#include "node/status/activities.h"
#include "protocol/commit.h"
#include "protocol/map/generation.h"
#include "protocol/map/pool_patch.h"

static void send_map(struct node *self, struct node__subscriber *subscriber)
{
    const struct map *map = node__map(self);
    if (map == NULL || map->epoch <= subscriber->sent_epoch)
        return;
    const char *text = participant_map_text(self->participant);
    const struct wire_header request = {.request_id = subscriber->request_id};
    subscriber->sent_epoch = map->epoch;
    host_reply(self->host, subscriber->link, &request, SLUICE_OK, WIRE_FLAG_MORE, text, strlen(text));
}

static void subscribe(struct node *self, struct fabric_link *link, const struct wire_header *header)
{
    struct node__subscriber *subscriber = self->subscribers;
    while (subscriber != NULL && (subscriber->link != link || subscriber->request_id != header->request_id))
        subscriber = subscriber->next;
    if (subscriber == NULL) {
        subscriber = calloc(1, sizeof(*subscriber));
        if (subscriber == NULL) {
            host_reply(self->host, link, header, SLUICE_MEMORY, 0, NULL, 0);
            return;
        }
        subscriber->next = self->subscribers;
        self->subscribers = subscriber;
        subscriber->link = link;
        subscriber->request_id = header->request_id;
    }
    subscriber->sent_epoch = header->map_epoch;
    send_map(self, subscriber);
}

void control__map_changed(struct node *self)
{
    for (struct node__subscriber *subscriber = self->subscribers; subscriber != NULL; subscriber = subscriber->next)
        send_map(self, subscriber);
}

void control__link_down(struct node *self, struct fabric_link *link)
{
    struct node__subscriber **at = &self->subscribers;
    while (*at != NULL) {
        struct node__subscriber *subscriber = *at;
        if (subscriber->link == link) {
            *at = subscriber->next;
            free(subscriber);
        } else {
            at = &subscriber->next;
        }
    }
}

static json_t *number_text(uint64_t value)
{
    char text[24];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)value);
    return json_string(text);
}

static json_t *mask_json(uint64_t mask)
{
    json_t *nodes = json_array();
    for (int node = 0; node < 64; node++)
        if ((mask >> node & 1) != 0)
            json_array_append_new(nodes, json_integer(node));
    return nodes;
}

static void add_group(void *arg, const struct host_group_status *status)
{
    json_t *groups = arg;
    json_array_append_new(
        groups,
        json_pack("{s:i, s:I, s:s, s:i, s:o, s:o, s:o, s:o, s:I, s:o, s:o, s:b, s:b, s:o*}", "id", (int)status->group,
                  "epoch", (json_int_t)status->epoch, "role", status->role, "leader", (int)status->leader, "ballot",
                  number_text(status->ballot), "stable", number_text(status->stable), "last", number_text(status->last),
                  "applied", number_text(status->applied), "watches", (json_int_t)status->watches, "members",
                  mask_json(status->members), "learners", mask_json(status->learners), "votes", status->votes, "led",
                  status->led, "purged_keys", status->purged_keys > 0 ? number_text(status->purged_keys) : NULL));
}

static json_t *cutoffs_json(const struct versions *versions)
{
    json_t *scopes = json_object();
    for (uint32_t scope = 0; scope < versions_scope_count(versions); scope++) {
        const struct versions_retention *retention = versions_scope_rules(versions, scope);
        const struct slice folder = versions_scope_folder(versions, scope);
        json_t *rules = json_array();
        for (uint32_t i = 0; i < retention->rule_count; i++)
            json_array_append_new(rules, json_pack("{s:o, s:o}", "time_ns", number_text(retention->rules[i].time),
                                                   "count", number_text(retention->rules[i].keep)));
        json_object_setn_new(scopes, folder.data, folder.size, rules);
    }
    return scopes;
}

static void add_cutoffs(const struct node *self, json_t *groups)
{
    for (size_t i = 0; i < json_array_size(groups); i++) {
        json_t *group = json_array_get(groups, i);
        const uint32_t id = (uint32_t)json_integer_value(json_object_get(group, "id"));
        const struct versions *versions = host_group_versions(self->host, id);
        const uint64_t restored = host_group_restored_time(self->host, id);
        if (versions != NULL && versions_cutoffs(versions, UINT64_MAX).time != 0)
            json_object_set_new(group, "cutoffs", cutoffs_json(versions));
        if (restored == 0)
            continue;
        const uint64_t known = node__map(self) != NULL ? node__map(self)->epoch : 0;
        const uint64_t applied = host_group_retention_epoch(self->host, id);
        json_object_set_new(group, "restored_ns", number_text(restored));
        json_object_set_new(group, "retention_epoch", number_text(applied < known ? applied : known));
    }
}

static json_t *peers_json(struct node *self)
{
    json_t *peers = json_array();
    for (size_t i = 0; i < self->member_count; i++) {
        const struct node__member *member = &self->members[i];
        if (member->id != self->options.id && member->known)
            json_array_append_new(peers, json_pack("{s:i, s:b, s:i}", "node", (int)member->id, "connected",
                                                   member->link != NULL, "protocol",
                                                   (int)host_peer_version(self->host, member->id)));
    }
    return peers;
}

static json_t *refills_json(const struct node *self)
{
    json_t *refills = json_array();
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        const struct refill_report report = host_refill(self->host, node);
        if (report.shards == 0)
            continue;
        json_t *seconds = report.seconds_left == REFILL_UNKNOWN ? NULL : json_integer((json_int_t)report.seconds_left);
        json_array_append_new(refills, json_pack("{s:i, s:i, s:I, s:I, s:I, s:o*}", "node", (int)node, "shards",
                                                 (int)report.shards, "sent_bytes", (json_int_t)report.sent_bytes,
                                                 "left_bytes", (json_int_t)report.left_bytes, "bytes_per_second",
                                                 (json_int_t)report.rate, "seconds_left", seconds));
    }
    return refills;
}

static void look_for_vote(void *arg, const struct host_group_status *status)
{
    bool *whole = arg;
    *whole = *whole && status->votes && status->installing == 0;
}

/* Does this node have everything that it should, as far as it knows? */
static bool whole(const struct node *self)
{
    bool whole = !self->damaged && node__map(self) != NULL;
    host_each_group(self->host, look_for_vote, &whole);
    return whole;
}

static json_t *figures_json(struct node *self)
{
    struct host_figures host;
    host_figures(self->host, &host);
    const struct store_figures store = store_figures(self->store);
    const struct {
        const char *name;
        uint64_t value;
    } figures[] = {
        {"writes", host.writes},
        {"reads", host.reads},
        {"watch_events", host.watch_events},
        {"proposals", host.proposals},
        {"applied", host.applied},
        {"peer_messages", host.peer_messages},
        {"triggers", host.triggers},
        {"triggers_missed", host.triggers_missed},
        {"cache_hits", host.cache_hits},
        {"cache_misses", host.cache_misses},
        {"index_hits", store.index_hits},
        {"index_misses", store.index_misses},
        {"index_bytes", store.index_bytes},
        {"background_errors", store_space(self->store).background_errors},
        {"disk_reserve_bytes", store_space(self->store).reserve_bytes},
        {"peer_timeout_ms", host.peer_timeout_ns / NS_PER_MS},
        {"volatile_bytes", host.volatile_bytes},
        {"volatile_limit_bytes", self->options.volatile_bytes},
    };
    json_t *object = json_object();
    for (size_t i = 0; i < sizeof(figures) / sizeof(figures[0]); i++)
        json_object_set_new(object, figures[i].name, json_integer((json_int_t)figures[i].value));
    return object;
}

static json_t *clock_json(struct node *self)
{
    static const char *const states[] = {
        [STEADY_UNCONFIRMED] = "unconfirmed", [STEADY_OK] = "ok", [STEADY_SKEWED] = "skewed"};
    uint64_t time = host_time(self->host);
    const struct steady *steady = host_steady(self->host);
    return json_pack("{s:s, s:o, s:I, s:I}", "state", states[steady->state], "time_ns", number_text(time), "skew_ms",
                     (json_int_t)(steady_skew_ns(steady) / (int64_t)NS_PER_MS), "lead_ms",
                     (json_int_t)(steady_lead_ns(steady) / (int64_t)NS_PER_MS));
}

static void add_sizes(struct node *self, const json_t *groups)
{
    size_t i;
    json_t *group;
    json_array_foreach(groups, i, group)
    {
        uint64_t bytes = 0;
        const uint32_t id = (uint32_t)json_integer_value(json_object_get(group, "id"));
        if (footprint_of(&self->footprint, self->store, id, &bytes))
            json_object_set_new(group, "stored_bytes", number_text(bytes));
    }
}

/* NULL: no conversion is under way. */
static json_t *conversion_json(const struct node *self)
{
    static const char *const states[] = {
        [CONVERSION_RUNNING] = "running", [CONVERSION_PAUSED] = "paused", [CONVERSION_STOPPED] = "stopped"};
    const struct conversion_progress progress = store_conversion(self->store);
    if (progress.state == CONVERSION_NONE)
        return NULL;
    return json_pack("{s:s, s:i}", "state", states[progress.state], "percent", (int)progress.percent);
}

static void reply_status(struct node *self, struct fabric_link *link, const struct wire_header *header,
                         const void *body)
{
    struct wal_figures log;
    json_t *groups = json_array();
    atomic_store(&self->metrics.probe.asked, true);
    wal_figures(self->wal, &log);
    host_each_group(self->host, add_group, groups);
    add_cutoffs(self, groups);
    if (header->body_size == strlen(STATUS_WITH_SIZES) && memcmp(body, STATUS_WITH_SIZES, header->body_size) == 0)
        add_sizes(self, groups);
    json_t *document = json_pack(
        "{s:i, s:o, s:I, s:o, s:{s:o, s:o, s:s, s:b}, s:o, s:{s:o, s:o, s:I, s:I}, s:o}", "node", (int)self->options.id,
        "incarnation", number_text(self->identity.incarnation), "uptime_ms",
        (json_int_t)((clock_monotonic_ns() - self->started_ns) / NS_PER_MS), "peers", peers_json(self), "storage",
        "free_bytes", number_text(self->free_bytes), "total_bytes", number_text(self->total_bytes), "state",
        self->damaged        ? "damaged"
        : self->storage_full ? "full"
                             : "ok",
        "whole", whole(self), "figures", figures_json(self), "log", "bytes_written", number_text(log.bytes_written),
        "bytes_payload", number_text(log.bytes_payload), "batches", (json_int_t)log.batches, "records",
        (json_int_t)log.records, "shards", groups);
    json_object_set_new(json_object_get(document, "storage"), "min_free_bytes",
                        number_text(self->total_bytes / 100 * self->options.free_percent_min));
    json_object_set_new(json_object_get(document, "storage"), "room_bytes", number_text(self->room_bytes));
    json_object_update_new(json_object_get(document, "storage"),
                           json_pack("{s:s, s:I, s:o*}", "speed", disk_speed_name(self->metrics.disk.state), "sync_ms",
                                     (json_int_t)(self->metrics.disk.sync_ns / NS_PER_MS), "conversion",
                                     conversion_json(self)));
    const uint64_t after_ns = monitor_replace_after_ns(self->participant);
    json_object_set_new(document, "replace_after_ms",
                        after_ns == REPLACE_NEVER ? json_null() : json_integer((json_int_t)(after_ns / NS_PER_MS)));
    json_object_set_new(document, "generation", json_integer((json_int_t)generation_of(self->identity.incarnation)));
    json_object_set_new(document, "rebuilding", json_boolean(participant_rebuilding(self->participant)));
    json_object_set_new(document, "refills", refills_json(self));
    json_object_set_new(document, "not_ready", json_string(atomic_load(&self->unready)));
    json_object_set_new(document, "version", json_string(SLUICE_RELEASE));
    if (self->old_client_ns != 0)
        json_object_set_new(document, "old_client_ms",
                            json_integer((json_int_t)((clock_monotonic_ns() - self->old_client_ns) / NS_PER_MS)));
    json_object_set_new(document, "commit", json_string(release_commit()));
    json_object_set_new(document, "activities", node_activities_json(self));
    json_object_set_new(document, "late", late_readings_json(&self->metrics.late));
    json_object_set_new(document, "behind", late_readings_json(&self->metrics.behind));
    json_object_set_new(document, "scrub", scrub_status(self->host, false));
    json_object_set_new(document, "clock", clock_json(self));
    json_object_set_new(document, "devices", lambda_resources__devices(self));
    char *text = document == NULL ? NULL : json_dumps(document, JSON_COMPACT);
    if (text != NULL)
        host_reply(self->host, link, header, SLUICE_OK, 0, text, strlen(text));
    else
        host_reply(self->host, link, header, SLUICE_MEMORY, 0, NULL, 0);
    free(text);
    json_decref(document);
}

static void reply_scrub(struct node *self, struct fabric_link *link, const struct wire_header *header, const void *body)
{
    uint64_t start = 0;
    if (header->body_size != sizeof(start)) {
        host_reply(self->host, link, header, SLUICE_INVALID, 0, NULL, 0);
        return;
    }
    memcpy(&start, body, sizeof(start));
    if (start != 0)
        scrub_request(self->host);
    json_t *document = scrub_status(self->host, true);
    char *text = json_dumps(document, JSON_COMPACT);
    host_reply(self->host, link, header, text != NULL ? SLUICE_OK : SLUICE_MEMORY, 0, text,
               text != NULL ? strlen(text) : 0);
    free(text);
    json_decref(document);
}

/* ---- Who leads ---- */

struct transfer {
    struct node *node;
    const struct map *map;
    json_int_t shard; /* -1: all */
    uint16_t to;      /* 0: any */
    json_t *shards;
};

static void transfer_group(void *arg, const struct host_group_status *status)
{
    struct transfer *transfer = arg;
    uint16_t own = transfer->node->options.id;
    if ((transfer->shard >= 0 && transfer->shard != (json_int_t)status->group) || strcmp(status->role, "leader") != 0 ||
        transfer->to == own || (status->members & ~(UINT64_C(1) << own)) == 0 ||
        (transfer->to != 0 && (status->members >> transfer->to & 1) == 0))
        return;
    json_array_append_new(transfer->shards, json_pack("{s:I, s:i, s:i}", "shard", (json_int_t)status->group, "from",
                                                      (int)own, "to", (int)transfer->to));
}

/* Members only are asked; what each shard then does is its leader's and that member's business, and shows in the status
 * a moment later. */
static void transfer(struct node *self, struct fabric_link *link, const struct wire_header *header, const void *body)
{
    json_t *document = json_loadb(body, header->body_size, JSON_REJECT_DUPLICATES, NULL);
    const json_t *shard = json_object_get(document, "shard");
    json_int_t from = json_integer_value(json_object_get(document, "from"));
    json_int_t to = json_integer_value(json_object_get(document, "to"));
    if (!json_is_object(document) || (shard != NULL && !json_is_integer(shard)) || to < 0 || to >= PAIRS_NODES_MAX) {
        static const char words[] = "\"shard\" must be a shard ID, and \"from\" and \"to\" node IDs from 1 to 63";
        host_reply(self->host, link, header, SLUICE_INVALID, 0, words, sizeof(words) - 1);
        json_decref(document);
        return;
    }
    struct transfer transfer = {.node = self,
                                .shard = shard == NULL ? -1 : json_integer_value(shard),
                                .to = (uint16_t)to,
                                .shards = json_array()};
    json_decref(document);
    size_t i;
    const json_t *item;
    if (from == 0 || from == self->options.id)
        host_each_group(self->host, transfer_group, &transfer);
    /* A step of one group may change what the next one says, so they are asked once all are known. */
    json_array_foreach(transfer.shards, i, item)
    {
        host_group_transfer(self->host, (uint32_t)json_integer_value(json_object_get(item, "shard")), transfer.to);
    }
    json_t *answer = json_pack("{s:o}", "shards", transfer.shards);
    char *text = answer == NULL ? NULL : json_dumps(answer, JSON_COMPACT);
    if (text != NULL)
        host_reply(self->host, link, header, SLUICE_OK, 0, text, strlen(text));
    else
        host_reply(self->host, link, header, SLUICE_MEMORY, 0, NULL, 0);
    free(text);
    json_decref(answer);
}

void control__request(void *arg, void *link, const struct wire_header *header, const void *body)
{
    struct node *self = arg;
    switch (header->type) {
    case WIRE_MAP:
        subscribe(self, link, header);
        break;
    case WIRE_STATUS:
        reply_status(self, link, header, body);
        break;
    case WIRE_TRANSFER:
        transfer(self, link, header, body);
        break;
    case WIRE_SCRUB:
        reply_scrub(self, link, header, body);
        break;
    case WIRE_RECOVER:
        rebuild__recover(self, link, header, body);
        break;
    case WIRE_CANCEL:
        lambdas__cancel(self, link, header->request_id);
        break;
    default:
        lambdas__request(self, link, header, body);
        break;
    }
}
