/* Lists alerts, the newest first. Their keys are in the order of their rules and machines, so each page reads them all
 * and keeps its own part. */
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "gateway/service/admin/handlers__.h"
#include "protocol/alerts/records.h"

constexpr uint32_t LIMIT_DEFAULT = 1000;

struct item {
    uint64_t start;
    json_t *alert;
};

struct listing {
    struct service_call *call;
    char prefix[sizeof(ALERT_PREFIX) + 256];
    struct bytes items;
    size_t limit;
    uint64_t cursor_start; /* the cursor is START:ID, of the last alert of the page before */
    const char *cursor_id;
};

static const char *text_of(const json_t *alert, const char *member)
{
    return json_string_value(json_object_get(alert, member)) ?: "";
}

static int newest_first(const void *left, const void *right)
{
    const struct item *a = left, *b = right;
    return a->start != b->start ? (a->start < b->start ? 1 : -1)
                                : strcmp(text_of(a->alert, "id"), text_of(b->alert, "id"));
}

static void keep_first(struct listing *self, size_t count)
{
    struct item *items = (void *)self->items.data;
    size_t size = self->items.size / sizeof(*items);
    if (size > 0 && count > 0)
        qsort(items, size, sizeof(*items), newest_first);
    while (size > count)
        json_decref(items[--size].alert);
    self->items.size = size * sizeof(*items);
}

static void finish(struct listing *self, const struct sluice_answer *answer)
{
    const struct item *items = (const void *)self->items.data;
    const size_t count = self->items.size / sizeof(*items);
    const json_t *last = count > self->limit ? items[self->limit - 1].alert : nullptr;
    json_auto_t *document =
        json_pack("{s:[], s:o*}", "alerts", "cursor",
                  last != nullptr ? json_sprintf("%s:%s", text_of(last, "start_ns"), text_of(last, "id")) : nullptr);
    bool good = true;
    for (size_t i = 0; i < count && i < self->limit; i++)
        good &= json_array_append(json_object_get(document, "alerts"), items[i].alert) == 0;
    char *text = good ? json_dumps(document, JSON_COMPACT | JSON_REAL_PRECISION(15)) : nullptr;
    struct service_call *call = self->call;
    keep_first(self, 0);
    bytes_free(&self->items);
    free(self);
    if (answer->status != SLUICE_OK)
        call->done(call->arg, &(struct sluice_answer){.status = answer->status, .detail = answer->detail});
    else if (text != nullptr)
        service_succeed(call, text);
    else if (!service_no_memory(call))
        service_fail(call, HANDLER_DONE(call));
    free(text);
}

static json_t *label_of(const struct sluice_object *object, const char *name)
{
    struct sluice_label label;
    return sluice_labels_find(object->labels, object->labels_size, name, &label)
               ? json_stringn(label.value, label.value_size)
               : nullptr;
}

static bool is_wanted(const struct listing *self, const json_t *alert, uint64_t start)
{
    const struct service_call *call = self->call;
    const char *state = text_of(alert, "state"), *key = service_text(call, "key");
    const char *wanted = service_text(call, "state");
    const uint64_t end = strtoull(text_of(alert, "end_ns"), nullptr, 10), to = service_number(call, "to");
    const bool is_marked = json_object_get(alert, "verdict") != nullptr;
    return start != 0 && (end == 0 || end >= service_number(call, "from")) && (to == 0 || start <= to) &&
           (key == nullptr || strcmp(key, text_of(alert, "key")) == 0) &&
           (wanted == nullptr ? is_marked || strcmp(state, "retracted") != 0
                              : strcmp(wanted, "all") == 0 || strcmp(wanted, state) == 0) &&
           (self->cursor_id == nullptr || start < self->cursor_start ||
            (start == self->cursor_start && strcmp(text_of(alert, "id"), self->cursor_id) > 0));
}

/* False: no memory. */
static bool add(struct listing *self, const struct sluice_object *object)
{
    const char *why = nullptr;
    if (auth_key(self->call->subject, AUTH_READ, object->key, object->key_size, &why) != SLUICE_OK)
        return true;
    json_auto_t *alert = json_loadb(object->data, object->data_size, 0, nullptr);
    json_auto_t *verdict = label_of(object, ALERT_VERDICT_LABEL);
    const char *mark = json_string_value(verdict) ?: "";
    json_auto_t *more = json_pack("{s:s%, s:o*, s:o*}", "id", object->key, object->key_size, "page",
                                  label_of(object, ALERT_PAGE_LABEL), "verdict",
                                  strcmp(mark, "true") == 0    ? json_true()
                                  : strcmp(mark, "false") == 0 ? json_false()
                                                               : nullptr);
    const struct item item = {strtoull(text_of(alert, "start_ns"), nullptr, 10), alert};
    if (json_object_update(alert, more) != 0 || !is_wanted(self, alert, item.start))
        return more != nullptr;
    if (bytes_append(&self->items, &item, sizeof(item)) != SLUICE_OK)
        return false;
    alert = nullptr;
    return true;
}

static void list_from(struct listing *self, const char *cursor);

static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct listing *self = arg;
    bool good = true;
    for (size_t i = 0; good && i < answer->object_count; i++)
        good = add(self, &answer->objects[i]);
    keep_first(self, self->limit + 1);
    if (!good)
        finish(self, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = sluice_status_text(SLUICE_MEMORY)});
    else if (answer->status == SLUICE_OK && answer->cursor != nullptr)
        list_from(self, answer->cursor);
    else
        finish(self, answer);
}

static void list_from(struct listing *self, const char *cursor)
{
    const struct sluice_list list = {.call = self->call->store,
                                     .prefix = self->prefix,
                                     .prefix_size = strlen(self->prefix),
                                     .cursor = cursor,
                                     .values = true,
                                     .truncate = true,
                                     .label_filter = ALERT_RULE_LABEL,
                                     .label_filter_size = strlen(ALERT_RULE_LABEL)};
    sluice_list(self->call->service->client, &list, on_page, self);
}

void alerts__list(struct service_call *call)
{
    const char *rule = service_text(call, "rule"), *cursor = service_text(call, "cursor");
    char *rest = nullptr;
    const uint64_t start = cursor != nullptr ? strtoull(cursor, &rest, 10) : 0;
    struct listing *self = nullptr;
    if (cursor != nullptr && *rest != ':')
        (void)service_refuse(call, SLUICE_INVALID, "cursor must be that of the page before");
    else if ((self = malloc(sizeof(*self))) == nullptr)
        (void)service_no_memory(call);
    if (self == nullptr) {
        service_fail(call, HANDLER_DONE(call));
        return;
    }
    *self = (struct listing){.call = call,
                             .limit = service_number(call, "limit") ?: LIMIT_DEFAULT,
                             .cursor_start = start,
                             .cursor_id = rest != nullptr ? rest + 1 : nullptr};
    (void)snprintf(self->prefix, sizeof(self->prefix), ALERT_PREFIX "%s%s", rule ?: "", rule != nullptr ? "/" : "");
    list_from(self, nullptr);
}
