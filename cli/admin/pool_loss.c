#include "cli/admin/pool_loss.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/admin/pool_limits.h"
#include "cli/common/confirm.h"
#include "cli/common/http.h"
#include "core/base/clock.h"

static constexpr uint64_t HORIZON_NS = 3600 * NS_PER_S;
static constexpr unsigned PAGES_MAX = 50;
static constexpr uint64_t VERSION_OVERHEAD = 128; /* what a version counts toward a limit beside its value */

struct survey {
    const struct cli_common *common;
    const struct pool_change *change;
    json_t *pools;
    uint64_t ttl, max_bytes, age, count, bytes; /* the limits that become lower; 0: this one does not */
    uint64_t horizon_ns;
    json_t *keys; /* for each key of the history: [versions, size of the last one or null for a delete] */
    uint64_t expired, live_bytes, too_old, too_many, replaced_bytes;
    bool incomplete;
};

static uint64_t lowered(const struct pool_change *change, const char *name)
{
    const uint64_t old = pool_limits_get(change->before, name), limit = pool_limits_get(change->after, name);
    return old == 0 || limit < old ? limit : 0;
}

static uint64_t number_of(const json_t *document, const char *name)
{
    char scratch[CLI_NUMBER_BYTES];
    return strtoull(cli_member(document, name, scratch), NULL, 10);
}

static bool outlives(const struct survey *self, const json_t *version, uint64_t limit_ns)
{
    const uint64_t time_ns = number_of(version, "time_ns");
    return limit_ns == 0 || time_ns >= self->horizon_ns || self->horizon_ns - time_ns < limit_ns;
}

static bool visit_object(struct survey *self, const char *key, const json_t *object)
{
    (void)key;
    self->expired += !outlives(self, object, self->ttl);
    self->live_bytes += number_of(object, "size") + VERSION_OVERHEAD;
    return true;
}

/* Versions come in the order of their commits, so each replaces the last one of its key. False: no later one counts. */
static bool visit_version(struct survey *self, const char *key, const json_t *version)
{
    const json_t *seen = json_object_get(self->keys, key), *last_size = json_array_get(seen, 1);
    const json_int_t count = json_integer_value(json_array_get(seen, 0)) + 1;
    const bool young = outlives(self, version, self->age);
    if (json_is_integer(last_size)) {
        self->too_old += !young;
        self->replaced_bytes += (uint64_t)json_integer_value(last_size) + VERSION_OVERHEAD;
    }
    self->too_many += self->count != 0 && (uint64_t)count > self->count;
    json_t *size = json_is_true(json_object_get(version, "deleted"))
                       ? json_null()
                       : json_integer((json_int_t)number_of(version, "size"));
    json_object_set_new(self->keys, key, cli_must(json_pack("[I, o]", count, size)));
    return !young || self->count != 0 || self->bytes != 0 || self->max_bytes != 0;
}

/* A request that is refused says nothing of the data. The change is then refused too. */
static void scan(struct survey *self, const char *route, const char *member,
                 bool (*visit)(struct survey *self, const char *key, const json_t *item))
{
    const char *prefix = self->change->prefix;
    json_auto_t *folder = json_sprintf("%s/", prefix), *page = NULL;
    for (unsigned pages = 0; pages == 0 || json_is_string(json_object_get(page, "cursor")); pages++) {
        struct bytes path = {0};
        long status = 0;
        cli_must_status(bytes_printf(&path, "%s", route));
        cli_query(&path, "prefix", prefix[0] != '\0' ? json_string_value(folder) : NULL);
        cli_query(&path, "cursor", json_string_value(json_object_get(page, "cursor")));
        json_decref(page);
        page = pages < PAGES_MAX ? cli_survey(self->common, cli_text(&path), &status) : NULL;
        bytes_free(&path);
        if (page == NULL) {
            self->incomplete |= status != 400 && status != 401 && status != 403;
            return;
        }
        self->horizon_ns = MAX(self->horizon_ns, number_of(page, "at_ns") + HORIZON_NS);
        const json_t *items = json_object_get(page, member);
        for (size_t i = 0; i < json_array_size(items); i++) {
            const char *key = json_string_value(json_object_get(json_array_get(items, i), "key"));
            if (key != NULL && pool_limits_govern(self->pools, prefix, key) &&
                !visit(self, key, json_array_get(items, i)))
                return;
        }
    }
}

/* The store does not say which pool these events are in. */
static uint64_t count_events(const struct survey *self)
{
    json_auto_t *list = cli_survey(self->common, "/v1/lambdas", NULL);
    const json_t *lambdas = json_object_get(list, "lambdas");
    uint64_t events = 0;
    for (size_t i = 0; i < json_array_size(lambdas); i++)
        events += number_of(json_array_get(lambdas, i), "parked") + number_of(json_array_get(lambdas, i), "queued");
    return events;
}

static void add_amount(struct bytes *list, const char *before, uint64_t count, const char *noun)
{
    if (count > 0)
        cli_must_status(bytes_printf(list, "%s%s%llu %s%s", list->size > 0 ? ", and " : "", before,
                                     (unsigned long long)count, noun, count == 1 ? "" : "s"));
}

static uint64_t excess(uint64_t bytes, uint64_t limit)
{
    return limit != 0 && bytes > limit ? bytes - limit : 0;
}

static json_t *describe(const struct survey *self, uint64_t events)
{
    struct bytes list = {0};
    char size[CLI_NUMBER_BYTES];
    const uint64_t bytes = MAX(excess(self->replaced_bytes, self->bytes),
                               excess(self->live_bytes + self->replaced_bytes, self->max_bytes));
    add_amount(&list, "", self->expired, "object");
    add_amount(&list, "", MAX(self->too_old, self->too_many), "earlier version");
    cli_size_text(bytes, size);
    if (bytes > 0)
        cli_must_status(bytes_printf(&list, "%sabout %s", list.size > 0 ? ", and " : "", size));
    add_amount(&list, "the versions of up to ", events, "waiting or parked event");
    json_t *text = NULL;
    if (list.size > 0)
        text = cli_must(
            json_sprintf("within an hour, this deletes %s%s", self->incomplete ? "at least " : "", cli_text(&list)));
    else if (self->incomplete)
        text = cli_must(json_string("this may delete existing data; the command could not count all of it"));
    bytes_free(&list);
    return text;
}

json_t *pool_loss_find(const struct cli_common *common, const struct pool_change *change)
{
    struct survey self = {.common = common,
                          .change = change,
                          .ttl = lowered(change, "ttl"),
                          .max_bytes = lowered(change, "max_bytes"),
                          .age = lowered(change, "age"),
                          .count = lowered(change, "count"),
                          .bytes = lowered(change, "bytes"),
                          .horizon_ns = clock_realtime_ns() + HORIZON_NS};
    char scratch[CLI_NUMBER_BYTES];
    const bool of_objects = self.ttl != 0 || self.max_bytes != 0;
    const bool of_history = self.age != 0 || self.count != 0 || self.bytes != 0 || self.max_bytes != 0;
    const bool of_events = change->own && json_object_size(json_object_get(change->after, "retention")) > 0 &&
                           pool_limits_shorten_backlog(change->before, change->after);
    if (!(of_objects || of_history || of_events) || strcmp(cli_member(change->before, "kind", scratch), "trigger") == 0)
        return NULL;
    json_auto_t *list = cli_survey(common, "/v1/pools", NULL), *keys = cli_must(json_object());
    self.pools = json_object_get(list, "pools");
    self.keys = keys;
    if (of_objects)
        scan(&self, "/v1/objects", "objects", visit_object);
    if (of_history)
        scan(&self, "/v1/history", "versions", visit_version);
    return describe(&self, of_events ? count_events(&self) : 0);
}
