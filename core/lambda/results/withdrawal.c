/* One run handles a page of the withdrawn readings:
 *
 * 1. It retracts the results that the lambda has stored for them.
 * 2. It sets the timers of their windows again.
 * 3. If readings are left, its last effect is the request for those. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/deferred.h"
#include "core/lambda/results/compare__.h"
#include "core/lambda/results/withdrawal__.h"
#include "core/lambda/run/evidence__.h"
#include "core/lambda/run/parked__.h"
#include "core/lambda/timers/timed__.h"
#include "core/versions/readings/corrections.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/waiting.h"
#include "protocol/lambda/withdrawn.h"

struct request_key {
    char text[sizeof(RESUME_PREFIX "/" WITHDRAWN_REQUEST) + LAMBDA_NAME_BYTES_MAX];
};

static struct request_key key_of(const struct lambda *lambda)
{
    struct request_key key;
    (void)snprintf(key.text, sizeof(key.text), RESUME_PREFIX "%s/" WITHDRAWN_REQUEST, lambda->first_name);
    return key;
}

/* The caller frees it. NULL: no memory. */
static char *text_of(json_t *record, struct query_authors left)
{
    json_t *span = json_pack("[I, I, I]", (json_int_t)MIN(left.from, INT64_MAX), (json_int_t)MIN(left.to, INT64_MAX),
                             (json_int_t)left.behind);
    return json_object_set_new(record, WITHDRAWN_MEMBER, span) == 0 ? json_dumps(record, JSON_COMPACT) : nullptr;
}

/* A request is never deferred, so it would overtake the deferred events of its key. */
enum lambda__offered withdrawal__offer(struct lambda_feed *feed, const struct version *version,
                                       const struct run_origin *origin)
{
    struct withdrawn_range range;
    if (atomic_load(&feed->delivery->level) < RUN_REVISIONS_LEVEL || feed->background != 0 ||
        !type_withdraws(version->content_type, version->content_type_size, &range))
        return LAMBDA__PASSED;
    if (lambda_feed_deferred_from(feed) != 0)
        return lambda__feed_refuse(feed);
    const struct run_origin own = {.time = version->time,
                                   .object_time = version->time,
                                   .id = origin->id,
                                   .cycle_hops = RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_AMENDS | RUN_ORIGIN_REPLACES};
    json_auto_t *record = json_pack("{s:s%, s:I, s:I, s:I, s:I}", "key", version->key, (size_t)version->key_size,
                                    "version", (json_int_t)version->version, "shard", (json_int_t)feed->shard,
                                    "revision", (json_int_t)version->revision, "time_ns", (json_int_t)version->time);
    char *text =
        lambda__record_origin(record, &own)
            ? text_of(record, (struct query_authors){.from = MAX(range.from, WITHDRAWAL_TIME + 1), .to = range.to})
            : nullptr;
    if (text == nullptr)
        return lambda__feed_refuse(feed);
    const struct request_key key = key_of(feed->serving);
    const struct version request = {.key = key.text,
                                    .key_size = (uint16_t)strlen(key.text),
                                    .content_type = "",
                                    .value = text,
                                    .value_size = (uint32_t)strlen(text),
                                    .revision = version->revision,
                                    .operation = version->operation,
                                    .time = version->time,
                                    .object_time = version->time};
    const enum lambda__offered offered =
        lambda__feed_offer(feed, &(struct lambda__offer){.version = &request, .origin = &own});
    free(text);
    return offered;
}

/* --- The run --- */

struct page {
    struct earlier earlier;
    struct bytes listed; /* struct earlier_event */
    size_t count;        /* of those, which this run handles */
    uint64_t withdrawal; /* its version; later ones stay */
};

static const struct earlier_event *listed_at(const struct page *self, size_t index)
{
    return (const struct earlier_event *)(const void *)self->listed.data + index;
}

static bool reopen_at(struct sluice_context *context, uint64_t time)
{
    const int result = lambda__windows_reopen(context, time);
    return result == 0 || lambda__timed_fail(context, "opening a window", result) != LAMBDA__FAIL;
}

/* Ends the page where the run could set no more timers. */
static bool reopen_windows(struct page *self)
{
    struct sluice_context *context = self->earlier.context;
    for (size_t i = 0; i < self->count; i++) {
        const struct earlier_event *each = listed_at(self, i);
        if (each->version < self->withdrawal && !reopen_at(context, each->event_time))
            return false;
        if (context->outbox.state_count + 2 * LAMBDA__OVERLAP_MAX > RUN_CHECKS_MAX)
            self->count = i + 1;
    }
    return true;
}

/* Halves the page until one run can retract its results. */
static enum sluice_status find_results(struct page *self)
{
    struct earlier *earlier = &self->earlier;
    for (;; self->count /= 2) {
        enum sluice_status status = SLUICE_OK;
        earlier->events.size = earlier->result_count = 0;
        earlier->results = nullptr;
        for (size_t i = 0; status == SLUICE_OK && i < self->count; i++)
            if (listed_at(self, i)->version < self->withdrawal)
                status = bytes_append(&earlier->events, listed_at(self, i), sizeof(struct earlier_event));
        if (status != SLUICE_OK || earlier->events.size == 0)
            return status;
        earlier->from = listed_at(self, 0)->event_time;
        earlier->to = listed_at(self, self->count - 1)->event_time;
        status = earlier__search_outputs(earlier);
        if (status != SLUICE_OK || earlier->result_count <= LAMBDA_EFFECTS_MAX || self->count == 1)
            return status;
    }
}

static enum sluice_status take_back(struct page *self)
{
    const enum sluice_status status = find_results(self);
    if (status != SLUICE_OK)
        return status;
    const bool stay = compare__built_on_order(&self->earlier);
    bool are_unknown = false; /* the results in a copy of versions do not name their events */
    for (size_t i = 0; i < self->count; i++)
        are_unknown |= listed_at(self, i)->is_restored && listed_at(self, i)->version < self->withdrawal;
    if (stay || are_unknown)
        lambda__outdated(self->earlier.context->lambda->slot, LAMBDA__OUTDATED_RUNS);
    return stay ? SLUICE_OK : earlier__retract_rest(&self->earlier);
}

static enum sluice_status request_rest(const struct page *self, json_t *record, uint64_t to)
{
    struct sluice_context *context = self->earlier.context;
    const struct earlier_event *last = listed_at(self, self->count - 1);
    if (self->count < AUTHORS_PAGE && self->count == self->listed.size / sizeof(*last))
        return SLUICE_OK;
    char *text = text_of(record, (struct query_authors){last->event_time, to, last->version});
    const bool is_added =
        text != nullptr && lambda__outbox_request(&context->outbox, key_of(context->lambda).text, text);
    free(text);
    return is_added ? SLUICE_OK : SLUICE_MEMORY;
}

bool withdrawal__run(struct sluice_context *context, const struct lambda__event *event, struct sluice_event *view)
{
    json_auto_t *record = lambda__record_read(event->value, event->value_size);
    json_int_t version = 0, from = 0, to = 0, behind = 0;
    const char *key = nullptr;
    if (json_unpack(record, "{s:s, s:I, s:[I, I, I]}", "key", &key, "version", &version, WITHDRAWN_MEMBER, &from, &to,
                    &behind) != 0)
        return earlier__passed(context, SLUICE_CORRUPT);
    if (context->host->options.env.authors == nullptr || !lambda__watched(event->lambda, key, strlen(key)))
        return true;
    struct page page = {.earlier = {.context = context, .key = lambda__arena_text(&context->arena, key, strlen(key))},
                        .withdrawal = (uint64_t)version};
    if (page.earlier.key == nullptr)
        return earlier__passed(context, SLUICE_MEMORY);
    view->object.key = page.earlier.key;
    if (version == 0)
        return reopen_at(context, (uint64_t)from);
    bool good = earlier__passed(
        context, earlier__list(&page.earlier, (struct query_authors){(uint64_t)from, (uint64_t)to, (uint64_t)behind},
                               AUTHORS_PAGE));
    page.listed = page.earlier.events;
    page.earlier.events = (struct bytes){};
    page.count = page.listed.size / sizeof(struct earlier_event);
    if (good && page.count > 0)
        good = reopen_windows(&page) && earlier__passed(context, take_back(&page)) &&
               earlier__passed(context, request_rest(&page, record, (uint64_t)to));
    bytes_free(&page.listed);
    bytes_free(&page.earlier.events);
    return good;
}
