/* Reads a call's first result from the store: for a retry, and because watches do not order shards. */
#include <stdio.h>
#include <sys/param.h>

#include "client/call/call__.h"
#include "client/objects/reads.h"
#include "protocol/lambda/parked.h"
#include "protocol/map/rename.h"

#define FIRST_SPAN_NS NS_PER_S /* a retry may come long after the result; each further step doubles the span */
#define PAGE_RECORDS  16U

static void fail(struct call *self, const struct call_outcome *outcome)
{
    call_failure__report(self, outcome);
    call__end(self);
}

static void value_came(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    if (!call__resume(self))
        return;
    const int http = sluice_status_http(answer->status);
    if (http == 429 || http > 500) /* the next poll tries again */
        return;
    if (http == 404 || http == 410 ||
        (answer->object_count == 1 && answer->objects[0].time_ns != self->candidate->object.time_ns)) {
        fail(self, &(struct call_outcome){.reason = REASON_GONE});
        return;
    }
    call__answer(self, answer);
    call__end(self);
}

void call_search__deliver(struct call *self)
{
    const struct sluice_object *object = &self->candidate->object;
    if (object->data == NULL && self->done != NULL) {
        const struct sluice_get get = {.call.timeout_ms = CLIENT_TIMEOUT_MS_MAX,
                                       .key = object->key,
                                       .key_size = object->key_size,
                                       .version = object->version};
        self->busy = self->fetching = true;
        sluice_get(self->calls->client, &get, value_came, self);
        return;
    }
    call__answer(self,
                 &(struct sluice_answer){.detail = "", .objects = object, .object_count = 1, .at_ns = object->time_ns});
    call__end(self);
}

static void read_origin(struct call *self, const struct sluice_range *range, sluice_done done)
{
    const struct read_cut cut = {.time = self->time, .until = range->time_to_ns, .origin = self->origin};
    self->busy = true;
    sluice__range_in(self->calls->client, range, &cut, done, self);
}

/* The key of a note is PARKED_PREFIX, the lambda's first name, a slash and the event's position. */
static void notes_came(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    if (!call__resume(self) || answer->status != SLUICE_OK)
        return;
    struct call_outcome outcome = call_failure__outcome(self);
    /* Complete reports know more than the trail. */
    const bool by_trail =
        self->trail.reason > outcome.reason && (outcome.awaited != NULL || outcome.uncertain || self->partial);
    const struct sluice_object *found = answer->object_count > 0 ? answer->objects : NULL;
    json_t *note = found == NULL ? NULL : json_loadb(found->data, found->data_size, 0, NULL);
    char lambda[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    if (note != NULL && json_unpack(note, "{s:s, s:s}", "key", &outcome.key, "error", &outcome.text) == 0) {
        (void)snprintf(lambda, sizeof(lambda), "%.*s", (int)(found->key_size - strlen(PARKED_PREFIX)),
                       found->key + strlen(PARKED_PREFIX));
        lambda[strcspn(lambda, "/")] = '\0';
        const struct map_lambda *known = rename_find(self->calls->client->map, lambda);
        outcome.lambda = known != NULL ? known->name : lambda;
        outcome.reason = REASON_FAILED;
    } else if (self->gaps && outcome.reason <= REASON_UNWATCHED) {
        outcome.reason = REASON_GONE;
    } else if (by_trail && (self->trail.reason == REASON_UNKNOWN || self->trail.key == NULL)) {
        outcome = (struct call_outcome){.reason = REASON_UNKNOWN};
    } else if (by_trail) {
        outcome = (struct call_outcome){
            .reason = self->trail.reason, .lambda = self->trail.lambda, .key = self->trail.key, .text = ""};
    }
    fail(self, &outcome);
    json_decref(note);
}

static void page_came(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    if (!call__resume(self))
        return;
    if (answer->status != SLUICE_OK) {
        if (self->candidate != NULL) /* otherwise the next poll tries again */
            call_search__deliver(self);
        return;
    }
    size_t at = 0;
    while (at < answer->object_count && answer->objects[at].deleted)
        at++;
    if (at < answer->object_count &&
        (self->candidate == NULL || call_result__precedes(&answer->objects[at], &self->candidate->object))) {
        struct call_result *first = call_result__create(&answer->objects[at]);
        if (first == NULL)
            return;
        call_result__destroy(self->candidate);
        self->candidate = first;
    }
    self->gaps |= answer->gap_count > 0;
    self->searched = answer->cursor != NULL ? answer->objects[answer->object_count - 1].time_ns : answer->at_ns;
    call_search__advance(self);
}

void call_search__advance(struct call *self)
{
    if (self->busy)
        return;
    const uint64_t end = self->candidate != NULL ? self->candidate->object.time_ns : self->search_end;
    struct sluice_range range = {.limit = PAGE_RECORDS, .gaps = true};
    if (self->searched < end) {
        range.prefix = self->prefix;
        range.prefix_size = self->prefix_size;
        range.time_from_ns = self->searched + 1;
        range.time_to_ns = MIN(end, self->searched + MAX(self->searched - self->time, FIRST_SPAN_NS));
        read_origin(self, &range, page_came);
    } else if (self->candidate != NULL) {
        call_search__deliver(self);
    } else if (self->finished && self->gone_ns != 0) {
        fail(self, &(struct call_outcome){.reason = REASON_GONE});
    } else if (self->finished) {
        range.call.admin = range.values = true;
        range.prefix = PARKED_PREFIX;
        range.prefix_size = strlen(PARKED_PREFIX);
        range.time_from_ns = self->time + 1;
        range.time_to_ns = MAX(end, self->time + 1);
        read_origin(self, &range, notes_came);
    }
}

/* A shard sends its trigger events before its reply to the search, so the search also puts those in order. */
void call_search__offer(struct call *self, const struct sluice_object *object)
{
    if (self->fetching || (self->candidate != NULL && !call_result__precedes(object, &self->candidate->object)))
        return;
    struct call_result *result = call_result__create(object);
    if (result == NULL)
        return;
    call_result__destroy(self->candidate);
    self->candidate = result;
    if (self->done == NULL || (!self->replayed && !self->busy && call_watch__has_one_shard(self->watch)))
        call_search__deliver(self);
    else
        call_search__advance(self);
}
