/* The rules of alerts. They are one object, which the gateway that evaluates them reads regularly. */
#include <stdlib.h>
#include <string.h>

#include "client/admin/mirror.h"
#include "client/level.h"
#include "gateway/service/admin/handlers__.h"
#include "protocol/alerts/records.h"
#include "protocol/alerts/rule.h"

struct request {
    struct service_call *call;
    json_t *rule; /* to put */
    json_t *rules;
};

static void finish(struct request *self, const struct sluice_answer *failure, json_t *document)
{
    struct service_call *call = self->call;
    char *text = json_dumps(document, JSON_COMPACT | JSON_REAL_PRECISION(15));
    json_decref(document);
    json_decref(self->rule);
    json_decref(self->rules);
    free(self);
    if (failure != nullptr)
        call->done(call->arg, &(struct sluice_answer){.status = failure->status, .detail = failure->detail});
    else if (text != nullptr)
        service_succeed(call, text);
    else if (!service_no_memory(call))
        service_fail(call, HANDLER_DONE(call));
    free(text);
}

static void refuse(struct request *self, enum sluice_status status, const char *why)
{
    finish(self, &(struct sluice_answer){.status = status, .detail = why}, nullptr);
}

static struct request *begin(struct service_call *call)
{
    struct request *self = calloc(1, sizeof(*self));
    if (self != nullptr)
        self->call = call;
    else if (!service_no_memory(call))
        service_fail(call, HANDLER_DONE(call));
    return self;
}

static struct sluice_call internal(const struct request *self)
{
    struct sluice_call call = self->call->store;
    call.admin = true;
    return call;
}

static void get(struct request *self, const char *key, sluice_done done)
{
    sluice_get(self->call->service->client,
               &(struct sluice_get){.call = internal(self), .key = key, .key_size = strlen(key)}, done, self);
}

/* NULL: the request has failed and is freed. */
static json_t *document_in(struct request *self, const struct sluice_answer *answer)
{
    if (answer->status != SLUICE_OK && answer->status != SLUICE_NOT_FOUND && answer->status != SLUICE_DELETED) {
        finish(self, answer, nullptr);
        return nullptr;
    }
    json_t *document = answer->status == SLUICE_OK
                           ? json_loadb(answer->objects->data, answer->objects->data_size, 0, nullptr)
                           : json_object();
    if (document == nullptr)
        refuse(self, SLUICE_INTERNAL, "the stored rules cannot be read");
    return document;
}

static const char missing[] = "there is no such rule; `sluice alert rules` lists them";

/* --- Reading --- */

/* A webhook's URL is often its secret. */
static json_t *show(const struct request *self, const char *name, const json_t *status)
{
    const json_t *entry = json_object_get(self->rules, name), *own = json_object_get(status, name);
    const char *why = nullptr;
    json_t *rule = json_deep_copy(json_object_get(entry, "rule"));
    const bool hides =
        auth_everything(self->call->subject, AUTH_ADMIN, &why) != SLUICE_OK && json_object_del(rule, "webhook") == 0;
    json_t *shown = json_pack("{s:s, s:o, s:s, s:o*}", "name", name, "rule", rule, "state", "starting", "hides_webhook",
                              hides ? json_true() : nullptr);
    if (json_equal(json_object_get(own, "defined_ns"), json_object_get(entry, "defined_ns")))
        (void)json_object_update(shown, json_object_get(own, "shown"));
    return shown;
}

static void on_status(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    json_auto_t *status = document_in(self, answer);
    if (status == nullptr)
        return;
    const char *name = service_text(self->call, "name");
    if (name != nullptr && json_object_get(self->rules, name) == nullptr) {
        refuse(self, SLUICE_NOT_FOUND, missing);
    } else if (name != nullptr) {
        finish(self, nullptr, show(self, name, status));
    } else {
        json_auto_t *list = json_array();
        bool good = true;
        for (void *at = json_object_iter(self->rules); at != nullptr; at = json_object_iter_next(self->rules, at))
            good &= json_array_append_new(list, show(self, json_object_iter_key(at), status)) == 0;
        finish(self, nullptr, good ? json_pack("{s:O}", "rules", list) : nullptr);
    }
}

static void on_rules(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    json_t *rules = document_in(self, answer);
    if (rules == nullptr)
        return;
    self->rules = rules;
    if (json_object_size(rules) > 0)
        get(self, ALERT_STATUS_KEY, on_status);
    else
        on_status(self, &(struct sluice_answer){.status = SLUICE_NOT_FOUND});
}

void rules__get(struct service_call *call)
{
    struct request *self = begin(call);
    if (self != nullptr)
        get(self, ALERT_RULES_KEY, on_rules);
}

/* --- Changing --- */

static void change(void *arg, const struct sluice_answer *answer);

static void on_written(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    const char *name = service_text(self->call, "name");
    if (answer->status == SLUICE_CONDITION_FAILED)
        get(self, ALERT_RULES_KEY, change);
    else if (answer->status != SLUICE_OK)
        finish(self, answer, nullptr);
    else
        finish(self, nullptr,
               self->rule != nullptr ? show(self, name, nullptr)
                                     : json_pack("{s:s, s:b}", "name", name, "deleted", true));
}

/* Another condition finds all episodes again. Neither that nor a new webhook pages for earlier readings. */
static json_t *entry_of(json_t *rule, const json_t *former, uint64_t now)
{
    const json_t *was = json_object_get(former, "rule");
    json_auto_t *present = json_integer((json_int_t)now);
    const bool is_same = former != nullptr && alert_rule_same_condition(was, rule);
    return json_pack("{s:O, s:O, s:O}", "rule", rule, "defined_ns",
                     is_same ? json_object_get(former, "defined_ns") : present, "pages_ns",
                     is_same && json_object_get(was, "webhook") != nullptr ? json_object_get(former, "pages_ns")
                                                                           : present);
}

static void change(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    json_t *rules = document_in(self, answer);
    if (rules == nullptr)
        return;
    json_decref(self->rules);
    self->rules = rules;
    const char *name = service_text(self->call, "name");
    const json_t *former = json_object_get(rules, name);
    if (former == nullptr && self->rule == nullptr) {
        refuse(self, SLUICE_NOT_FOUND, missing);
        return;
    }
    if (former == nullptr && json_object_size(rules) >= ALERT_RULES_MAX) {
        refuse(self, SLUICE_CONFLICT, "the cluster has its limit of 256 rules; remove one");
        return;
    }
    const int changed = self->rule != nullptr
                            ? json_object_set_new(rules, name, entry_of(self->rule, former, answer->at_ns))
                            : json_object_del(rules, name);
    char *text = changed == 0 ? json_dumps(rules, JSON_COMPACT | JSON_SORT_KEYS) : nullptr;
    if (text == nullptr) {
        finish(self, nullptr, nullptr);
        return;
    }
    const bool exists = answer->status == SLUICE_OK;
    const struct sluice_operation put = {.kind = SLUICE_PUT,
                                         .key = ALERT_RULES_KEY,
                                         .key_size = strlen(ALERT_RULES_KEY),
                                         .data = text,
                                         .data_size = strlen(text),
                                         .if_version = exists ? answer->objects->version : 0,
                                         .if_match = exists,
                                         .if_absent = !exists};
    sluice_write(self->call->service->client,
                 &(struct sluice_write){.call = internal(self), .operations = &put, .operation_count = 1}, on_written,
                 self);
    free(text);
}

static void on_pool(void *arg, const struct sluice_answer *answer)
{
    if (answer->status == SLUICE_OK)
        get(arg, ALERT_RULES_KEY, change);
    else
        finish(arg, answer, nullptr);
}

static void on_map(void *arg, const struct sluice_answer *answer)
{
    struct request *self = arg;
    const struct sluice_call call = internal(self);
    const struct map *map = answer->status == SLUICE_OK ? sluice__map(self->call->service->client) : nullptr;
    if (map == nullptr || map_pool_find(map, ALERT_POOL, strlen(ALERT_POOL)) != nullptr)
        on_pool(self, answer);
    else if (map->level < ALERT_LEVEL)
        refuse(self, sluice__level_pending(self->call->service->client) ? SLUICE_UNAVAILABLE : SLUICE_CONFLICT,
               "alerts need release 0.8.0 on all nodes");
    else
        sluice_pool_put(self->call->service->client, &call, ALERT_POOL, "{\"shards\":1,\"retention\":{\"age\":\"1m\"}}",
                        on_pool, self);
}

void rules__put(struct service_call *call)
{
    const json_t *body = json_object_get(call->arguments, "rule");
    json_auto_t *rule = service_object(call, "the rule", json_string_value(body), json_string_length(body));
    struct alert_rule checked;
    char error[ALERT_ERROR_BYTES];
    if (rule == nullptr || (!alert_rule_read(&checked, service_text(call, "name"), rule, error) &&
                            !service_refuse(call, SLUICE_INVALID, "%s", error))) {
        service_fail(call, HANDLER_DONE(call));
        return;
    }
    struct request *self = begin(call);
    if (self == nullptr)
        return;
    self->rule = json_incref(rule);
    sluice__map_change(call->service->client, &call->store, nullptr, on_map, self);
}

void rules__delete(struct service_call *call)
{
    struct request *self = begin(call);
    if (self != nullptr)
        get(self, ALERT_RULES_KEY, change);
}
