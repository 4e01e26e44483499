#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "gateway/alerts/store__.h"
#include "protocol/event_time/corrections.h"

constexpr uint32_t FIRST_PAGE = 16; /* most walks end after a few versions */
constexpr uint32_t PAGE_MAX = 4096;

void alert_store__free(struct sluice_answer **answer)
{
    sluice_answer_free(*answer);
    *answer = nullptr;
}

bool alert_store__fail(struct alert_store *self, const char *format, ...)
{
    char why[ALERTS_WHY_BYTES]; /* an argument may be self->why */
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(why, sizeof(why), format, arguments);
    va_end(arguments);
    memcpy(self->why, why, sizeof(why));
    self->status = SLUICE_INTERNAL;
    return false;
}

bool alert_store__no_memory(struct alert_store *self)
{
    return alert_store__fail(self, "the gateway is out of memory");
}

bool alert_store__await(struct alert_store *self, struct sluice_answer **answer)
{
    sluice_await(self->client, answer);
    if ((*answer)->status != SLUICE_OK)
        (void)alert_store__fail(self, "%s", (*answer)->detail);
    self->status = (*answer)->status;
    return self->status == SLUICE_OK;
}

bool alert_store__lacks(const struct alert_store *self)
{
    return self->status == SLUICE_NOT_FOUND || self->status == SLUICE_DELETED || self->status == SLUICE_GONE ||
           self->status == SLUICE_EPOCH_LOST || self->status == SLUICE_TRIGGER_POOL;
}

uint64_t alert_store__now(const struct alert_store *self)
{
    return clock_monotonic_ns() + (uint64_t)self->clock_offset_ns;
}

bool alert_store__get(struct alert_store *self, const char *key, struct sluice_get request,
                      struct sluice_answer **answer)
{
    request.call = STORE_CALL;
    request.key = key;
    request.key_size = strlen(key);
    alert_store__free(answer);
    sluice_get(self->client, &request, STORE_KEEP(*answer));
    const bool found = alert_store__await(self, answer);
    if ((*answer)->at_ns != 0 && request.at_ns == 0 && request.version == 0)
        self->clock_offset_ns = (int64_t)((*answer)->at_ns - clock_monotonic_ns());
    return found;
}

bool alert_store__history(struct alert_store *self, const char *key, struct sluice_history request,
                          struct sluice_answer **answer)
{
    struct sluice_answer *next = nullptr; /* the request's cursor may be that of the former answer */
    request.call = STORE_CALL;
    request.key = key;
    request.key_size = strlen(key);
    request.truncate = request.values;
    sluice_history(self->client, &request, STORE_KEEP(next));
    const bool good = alert_store__await(self, &next);
    alert_store__free(answer);
    *answer = next;
    return good;
}

bool alert_store__put(struct alert_store *self, struct sluice_operation put, const json_t *value)
{
    STORE_ANSWER answer = nullptr;
    char *text = json_dumps(value, JSON_COMPACT | JSON_REAL_PRECISION(15));
    if (text == nullptr)
        return alert_store__no_memory(self);
    put.kind = SLUICE_PUT;
    put.key_size = strlen(put.key);
    put.content_type = "application/json";
    put.content_type_size = strlen(put.content_type);
    put.data = text;
    put.data_size = strlen(text);
    sluice_write(self->client, &(struct sluice_write){.call = STORE_CALL, .operations = &put, .operation_count = 1},
                 STORE_KEEP(answer));
    free(text);
    return alert_store__await(self, &answer);
}

bool alert_store__list(struct alert_store *self, const char *prefix, struct sluice_list request,
                       alert_store__visit visit, void *arg)
{
    STORE_ANSWER page = nullptr;
    request.call = STORE_CALL;
    request.prefix = prefix;
    request.prefix_size = strlen(prefix);
    request.truncate = request.values;
    request.gaps = true;
    do {
        struct sluice_answer *next = nullptr;
        sluice_list(self->client, &request, STORE_KEEP(next));
        const bool good = alert_store__await(self, &next);
        alert_store__free(&page);
        page = next;
        if (!good)
            return self->status == SLUICE_TRIGGER_POOL;
        for (size_t i = 0; i < page->object_count; i++)
            if (!visit(arg, &page->objects[i]))
                return true;
    } while ((request.cursor = page->cursor) != nullptr);
    return true;
}

static bool counts(const struct sluice_object *version)
{
    return version->object_time_ns != WITHDRAWAL_TIME &&
           !labels_have(version->labels, version->labels_size, SUPERSEDED_LABEL) &&
           !labels_have(version->labels, version->labels_size, WITHDRAWS_LABEL);
}

bool alert_store__walk(struct alert_store *self, const char *key, struct sluice_history request,
                       alert_store__visit visit, void *arg)
{
    STORE_ANSWER page = nullptr;
    const uint64_t from = request.time_from_ns;
    request.limit = FIRST_PAGE;
    for (;;) {
        if (!alert_store__history(self, key, request, &page)) {
            if (!alert_store__lacks(self) || (request.cursor != nullptr && !request.descending))
                return false;
            if (request.time_from_ns + request.version_from == 0)
                return true;
            request.time_from_ns = request.version_from = 0; /* without a start, it has all that is retained */
            request.cursor = nullptr;
            continue;
        }
        for (const struct sluice_object *each = page->objects; each < page->objects + page->object_count; each++)
            if (counts(each) && (request.by_object_time ? each->object_time_ns : each->time_ns) >= from &&
                !visit(arg, each))
                return true;
        if ((request.cursor = page->cursor) == nullptr)
            return true;
        request.limit = request.limit < PAGE_MAX ? 4 * request.limit : PAGE_MAX;
    }
}
