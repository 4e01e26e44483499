#include "gateway/service/admin/quotas.h"

#include <stdlib.h>
#include <string.h>

#include "api/sluice_quota.h"
#include "core/base/metrics/prometheus.h"
#include "gateway/service/admin/handlers__.h"
#include "gateway/service/quota_rates.h"
#include "protocol/map/quota.h"

/* --- Operations --- */

void quotas__get(struct service_call *call)
{
    sluice_quota_get(HANDLER_CLIENT(call), service_text(call, "prefix"), HANDLER_DONE(call));
}

void quotas__put(struct service_call *call)
{
    const char *limits = service_text(call, "limits");
    json_t *checked = service_object(call, "a quota", limits, strlen(limits));
    if (checked == NULL) {
        service_fail(call, HANDLER_DONE(call));
        return;
    }
    json_decref(checked);
    sluice_quota_put(HANDLER_CLIENT(call), service_text(call, "prefix"), limits, HANDLER_DONE(call));
}

void quotas__delete(struct service_call *call)
{
    sluice_quota_delete(HANDLER_CLIENT(call), service_text(call, "prefix"), HANDLER_DONE(call));
}

static const char *prefix_of(const json_t *quota)
{
    return json_string_value(json_object_get(quota, "prefix"));
}

/* The list without the quotas for whose prefixes the caller lacks the operation's role. NULL: out of memory. */
static json_t *visible(const struct service_call *call, const char *list_json)
{
    json_t *list = json_loads(list_json, 0, NULL), *quotas = json_object_get(list, "quotas");
    const char *why = NULL;
    for (size_t i = json_array_size(quotas); i-- > 0;) {
        const char *prefix = prefix_of(json_array_get(quotas, i));
        if (auth_pool(call->subject, call->operation->role, prefix, strlen(prefix), &why) != SLUICE_OK)
            json_array_remove(quotas, i);
    }
    return list;
}

static void on_list(void *arg, const struct sluice_answer *answer)
{
    struct service_call *call = arg;
    if (answer->status != SLUICE_OK) {
        call->done(call->arg, answer);
        return;
    }
    json_t *list = visible(call, answer->json);
    char *text = list == NULL ? NULL : json_dumps(list, JSON_COMPACT);
    json_decref(list);
    if (text != NULL) {
        service_succeed(call, text);
    } else {
        (void)service_no_memory(call);
        service_fail(call, HANDLER_DONE(call));
    }
    free(text);
}

void quotas__list(struct service_call *call)
{
    sluice_quota_get(HANDLER_CLIENT(call), NULL, on_list, call);
}

/* --- Metrics --- */

static void emit_sample(struct prometheus *page, const char *prefix, enum quota_limit limit, long long value)
{
    const char *resource = quota_limit_names[limit];
    prometheus_integer(page, PROMETHEUS_LABELS({"prefix", .text = prefix}, {"resource", .text = resource}), value);
}

/* `member` of each quota holds the values by resource; NULL: the quota itself does. */
static void emit_family(struct prometheus *page, const json_t *quotas, const char *member, const char *metric,
                        const char *help)
{
    prometheus_begin(page, metric, help);
    for (size_t i = 0; i < json_array_size(quotas); i++) {
        const json_t *quota = json_array_get(quotas, i);
        const json_t *values = member == NULL ? quota : json_object_get(quota, member);
        for (enum quota_limit limit = 0; limit < QUOTA_LIMITS; limit++) {
            const json_t *value = json_object_get(values, quota_limit_names[limit]);
            if (value != NULL)
                emit_sample(page, prefix_of(quota), limit, json_integer_value(value));
        }
    }
}

static void emit_rate_refusals(const struct service_call *call, const char *prefix, struct prometheus *page)
{
    struct sluice_quota_rate rates[SLUICE_QUOTA_DEPTH_MAX];
    size_t count = sluice_quota_rates(call->service->client, prefix, strlen(prefix), rates);
    for (size_t i = 0; i < count; i++)
        if (strcmp(rates[i].prefix, prefix) == 0)
            emit_sample(page, prefix, QUOTA_RATE, (long long)quotas__refused(&rates[i]));
}

void quotas__emit_metrics(const struct service_call *call, const char *list_json, struct emit *out)
{
    struct prometheus page = {.out = &out->out, .failed = &out->failed};
    json_t *list = visible(call, list_json);
    const json_t *quotas = json_object_get(list, "quotas");
    if (json_array_size(quotas) > 0) {
        emit_family(&page, quotas, NULL, "sluice_quota_limit", "What a quota allows.");
        emit_family(&page, quotas, "used", "sluice_quota_used", "What is in use below a quota's prefix.");
        emit_family(&page, quotas, "refused", "sluice_quota_refused_total",
                    "Writes that the running nodes refused, and requests that this gateway refused for their rate.");
    }
    for (size_t i = 0; i < json_array_size(quotas); i++)
        emit_rate_refusals(call, prefix_of(json_array_get(quotas, i)), &page);
    json_decref(list);
}
