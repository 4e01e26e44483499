#include "cli/admin/pool_warning.h"

#include <stdlib.h>

#include "cli/admin/pool_limits.h"
#include "cli/common/confirm.h"
#include "cli/common/http.h"

static bool is_governed(const struct pool_warning *self, const json_t *object)
{
    const char *key = json_string_value(json_object_get(object, "key"));
    return key != NULL && pool_limits_govern(self->pools, self->prefix, key);
}

static bool has_more(const json_t *page)
{
    return json_is_string(json_object_get(page, "cursor"));
}

void pool_warning_survey(struct pool_warning *self, const json_t *policy)
{
    if (json_object_get(policy, "retention") == NULL &&
        (self->pool == NULL || json_object_get(policy, "backlog") == NULL))
        return;
    struct bytes path = {0}, folder = {0};
    cli_must_status(bytes_printf(&folder, "%s/", self->prefix));
    /* A deleted key can still have history. */
    cli_must_status(bytes_printf(&path, "/v1/objects?deleted=true"));
    cli_query(&path, "prefix", self->prefix[0] != '\0' ? cli_text(&folder) : NULL);
    json_auto_t *list = cli_survey(self->common, "/v1/pools", NULL);
    self->pools = json_incref(json_object_get(list, "pools"));
    self->page = cli_survey(self->common, cli_text(&path), NULL);
    bytes_free(&folder);
    bytes_free(&path);
    const json_t *objects = json_object_get(self->page, "objects");
    self->has_data = self->page == NULL || has_more(self->page);
    for (size_t i = 0; !self->has_data && i < json_array_size(objects); i++)
        self->has_data = is_governed(self, json_array_get(objects, i));
}

static uint64_t time_of(const json_t *document, const char *name)
{
    char scratch[CLI_NUMBER_BYTES];
    return strtoull(cli_member(document, name, scratch), NULL, 10);
}

static size_t count_older(const struct pool_warning *self, uint64_t age_ns)
{
    const json_t *objects = json_object_get(self->page, "objects");
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(objects); i++) {
        const json_t *object = json_array_get(objects, i);
        count += !json_is_true(json_object_get(object, "deleted")) && is_governed(self, object) &&
                 time_of(self->page, "at_ns") - time_of(object, "time_ns") > age_ns;
    }
    return count;
}

bool pool_warning_show(struct pool_warning *self, const json_t *after)
{
    const bool own = self->pool != NULL;
    /* The store shares shards if it finds versions, which may be younger than the survey. */
    if (self->shown || !(self->has_data || (!own && json_is_true(json_object_get(after, "shared")))))
        return false;
    json_auto_t *deleted =
        pool_limits_deleted(own ? self->pool : pool_limits_around(self->pools, self->prefix), after, own);
    if (deleted == NULL)
        return false;
    cli_complain(self->common,
                 "warning: the new limits also apply to the existing data in %s/, and permanently delete %s",
                 self->prefix, json_string_value(deleted));
    const uint64_t ttl_ns = pool_limits_get(after, "ttl");
    const size_t older = ttl_ns != 0 ? count_older(self, ttl_ns) : 0;
    if (older > 0)
        cli_complain(self->common, "warning: %s%zu %s already older than the TTL",
                     has_more(self->page) ? "at least " : "", older, older == 1 ? "object is" : "objects are");
    self->shown = true;
    return true;
}

void pool_warning_deinit(struct pool_warning *self)
{
    json_decref(self->page);
    json_decref(self->pools);
}
