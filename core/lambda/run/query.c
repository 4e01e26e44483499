#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/effects/effects__.h"
#include "core/lambda/results/joined__.h"
#include "core/lambda/run/evidence__.h"
#include "core/lambda/run/lost_pools__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/run/query__.h"
#include "core/lambda/run/tolerance__.h"

_Static_assert(sizeof(struct lambda_position) <= sizeof(struct sluice_query_position), "lambdas hold it");
_Static_assert(sizeof(struct sluice_series_query) == sizeof(struct sluice_query) + sizeof(struct lambda_series),
               "the position has a copy");

int lambda__page_add(struct lambda__page *page, const struct sluice_lambda_object *object)
{
    if (page->arena->bytes > page->bytes_max)
        return SLUICE_LAMBDA_MEMORY;
    struct lambda__page_item *item = lambda__arena_take(page->arena, sizeof(*item));
    if (item == NULL)
        return SLUICE_LAMBDA_MEMORY;
    *item = (struct lambda__page_item){.object = *object};
    item->object.key = lambda__arena_text(page->arena, object->key, strlen(object->key));
    item->object.content_type = lambda__arena_text(page->arena, object->content_type, strlen(object->content_type));
    if (object->value != NULL)
        item->object.value = lambda__arena_text(page->arena, object->value, object->size);
    if (item->object.key == NULL || item->object.content_type == NULL ||
        (object->value != NULL && item->object.value == NULL))
        return SLUICE_LAMBDA_MEMORY;
    *(page->last != NULL ? &page->last->next : &page->first) = item;
    page->last = item;
    return 0;
}

static bool flags_good(const struct sluice_query *query)
{
    const uint32_t always = SLUICE_QUERY_VALUES | SLUICE_QUERY_KEEP | SLUICE_QUERY_LABELS;
    uint32_t flags = query->flags & ~always;
    switch (query->kind) {
    case SLUICE_QUERY_AT:
        return (flags & ~SLUICE_QUERY_PREFIX) == SLUICE_QUERY_EVENT_TIME && query->time_ns != 0;
    case SLUICE_QUERY_NEAREST:
        return flags == SLUICE_QUERY_EVENT_TIME && query->time_ns != 0;
    case SLUICE_QUERY_RANGE:
        if ((flags & SLUICE_QUERY_EVENT_TIME) != 0)
            flags &= ~SLUICE_QUERY_KNOWN;
        return flags == SLUICE_QUERY_PREFIX || (flags & ~(SLUICE_QUERY_EVENT_TIME | SLUICE_QUERY_DESCENDING)) == 0;
    case SLUICE_QUERY_SERIES:
        return (flags & ~SLUICE_QUERY_EVENT_TIME) == 0 && query->limit == 0;
    default:
        return false;
    }
}

static bool key_good(const struct sluice_query *query)
{
    size_t size = strnlen(query->key, KEY_BYTES_MAX + 1);
    return (query->flags & SLUICE_QUERY_PREFIX) != 0 ? size <= KEY_BYTES_MAX : text_key_error(query->key, size) == NULL;
}

static struct lambda_query for_env(const struct sluice_query *query)
{
    const bool has_time = query->kind != SLUICE_QUERY_RANGE || (query->flags & SLUICE_QUERY_KNOWN) != 0;
    return (struct lambda_query){.kind = query->kind == SLUICE_QUERY_AT        ? LAMBDA_QUERY_AT
                                         : query->kind == SLUICE_QUERY_NEAREST ? LAMBDA_QUERY_NEAREST
                                         : query->kind == SLUICE_QUERY_SERIES  ? LAMBDA_QUERY_SERIES
                                                                               : LAMBDA_QUERY_RANGE,
                                 .key = query->key,
                                 .time = has_time ? query->time_ns : 0,
                                 .tolerance = query->tolerance_ns,
                                 .from = query->from_ns,
                                 .to = query->to_ns,
                                 .limit = query->limit,
                                 .prefix = (query->flags & SLUICE_QUERY_PREFIX) != 0,
                                 .by_object_time = (query->flags & SLUICE_QUERY_EVENT_TIME) != 0,
                                 .descending = (query->flags & SLUICE_QUERY_DESCENDING) != 0,
                                 .values = (query->flags & SLUICE_QUERY_VALUES) != 0};
}

struct filling {
    struct sluice_context *context;
    const struct sluice_query *query;
    struct lambda_position *position;
    struct lambda__page *page;
    int result;
};

static bool fill(void *arg, const struct lambda_object *in)
{
    struct filling *self = arg;
    struct sluice_lambda_object object = lambda__object_view(in, in->key, in->content_type, in->value);
    /* Lambdas allocate this struct themselves, so it cannot get a field for the labels. */
    char labeled[WIRE_STORED_TYPE_BYTES_MAX + 2];
    if ((self->query->flags & SLUICE_QUERY_LABELS) != 0) {
        snprintf(labeled, sizeof(labeled), "%.*s\n%s", (int)strcspn(in->content_type, "\n"), in->content_type,
                 in->labels != NULL ? in->labels : "");
        object.content_type = labeled;
    }
    /* The position, which the lambda holds, could name other keys than the query does. */
    self->result = permissions_allow(self->context->permissions, PERMISSION_READ, in->key, in->key_size)
                       ? lambda__page_add(self->page, &object)
                       : SLUICE_LAMBDA_INVALID;
    return self->result == 0 && ++self->position->visited != self->query->limit;
}

/* Also shows the versions up to `cut`. */
static enum sluice_status fetch(struct filling *self, const struct lambda_query *query, uint64_t cut)
{
    const struct lambda_env *env = &self->context->host->options.env;
    struct lambda_call call = lost_pools__call(self->context);
    call.provisional = &self->position->provisional;
    call.joins = cut != 0;
    lambda__join_extend(&call, cut);
    return env->query(env->arg, &call, query, self->position, fill, self);
}

/* Does the result depend only on event times up to this one? */
static bool ends_by(const struct lambda_query *query, uint64_t time)
{
    if (query->kind == LAMBDA_QUERY_AT || query->kind == LAMBDA_QUERY_NEAREST)
        return query->time <= time && query->tolerance <= time - query->time;
    return query->to != 0 && query->to <= time;
}

/* If the pool's lateness has changed since the event, or its sources have moved far on, the shard cannot tell that the
 * time was final at the join cut. A final result is the same at any later cut, so the present serves instead. */
static enum sluice_status fetch_joined(struct filling *self, const struct lambda_query *query)
{
    struct lambda__join *join = &self->context->join;
    if (!query->by_object_time)
        return fetch(self, query, query->to <= join->reach ? query->to : join->cut);
    const struct lambda_position first_position = *self->position;
    const struct lambda__page first_page = *self->page;
    enum sluice_status status = fetch(self, query, join->cut);
    if (status != SLUICE_OK || self->result != 0 || !self->position->provisional || first_position.provisional ||
        !ends_by(query, join->event_time) || clock_realtime_ns() <= join->cut)
        return status;
    struct lambda_position position = first_position;
    struct lambda__page page = first_page;
    struct filling again = {.context = self->context, .query = self->query, .position = &position, .page = &page};
    const uint64_t now = clock_realtime_ns();
    status = fetch(&again, query, now);
    if (status == SLUICE_OK && !position.provisional) {
        *self->position = position;
        *self->page = page;
        self->result = again.result;
        join->reach = now;
    }
    return status;
}

static int time_unit_page(struct sluice_context *context, const char *key, struct lambda__page *page)
{
    const struct lambda_env *env = &context->host->options.env;
    struct sluice_lambda_object unit = {.key = "", .content_type = ""};
    enum sluice_status status = SLUICE_OK;
    /* The read or write that follows reports a missing permission. */
    if (env->time_unit != NULL && permissions_allow(context->permissions, PERMISSION_READ, key, strlen(key))) {
        if (!lambda__env_enter(context->host))
            return SLUICE_LAMBDA_UNAVAILABLE;
        status = env->time_unit(env->arg, key, &unit.size);
        lambda__env_leave(context->host);
    }
    return status == SLUICE_OK ? lambda__page_add(page, &unit) : lambda__code_of(status);
}

static void note_page(const struct filling *self, const struct lambda_query *query, bool continues)
{
    const enum evidence_kind kind = query->kind == LAMBDA_QUERY_SERIES ? EVIDENCE_SERIES
                                    : query->prefix                    ? EVIDENCE_PREFIX
                                                                       : EVIDENCE_RANGE;
    struct evidence_item reading = lambda__reading(kind, query->key);
    if (query->by_object_time)
        reading.marks = EVIDENCE_BY_EVENT_TIME | (self->position->provisional ? EVIDENCE_PROVISIONAL : 0);
    if (kind != EVIDENCE_RANGE) {
        reading.from = query->kind == LAMBDA_QUERY_AT ? 0 : query->from;
        reading.to = query->kind == LAMBDA_QUERY_AT ? query->time : query->to;
    }
    for (const struct lambda__page_item *item = self->page->first; item != NULL; item = item->next)
        lambda__reading_add(&reading, &item->object);
    lambda__evidence_note(self->context, &reading, continues, !self->position->ended);
}

int lambda__query_page(struct sluice_context *context, const struct sluice_query *given,
                       struct lambda_position *position, struct lambda__page *page)
{
    const struct lambda_env *env = &context->host->options.env;
    struct sluice_query query = *given;
    query.key += query.key[0] == '/';
    position->after[sizeof(position->after) - 1] = position->cursor[sizeof(position->cursor) - 1] = '\0';
    if (query.kind == SLUICE_QUERY_LOST_POOLS && (query.flags & ~SLUICE_QUERY_KEEP) == 0 && query.limit == 0) {
        position->ended = true;
        return lost_pools__page(context, query.key, page);
    }
    if (query.kind == SLUICE_QUERY_ALLOW_PARTIAL && query.flags == 0) {
        position->ended = context->allows_partial = true;
        return 0;
    }
    if (query.kind == SLUICE_QUERY_TIME_UNIT && query.flags == 0) {
        position->ended = true;
        return time_unit_page(context, query.key, page);
    }
    if (!flags_good(&query) || !key_good(&query) || (query.limit != 0 && position->visited >= query.limit))
        return SLUICE_LAMBDA_INVALID;
    if (!lambda__permit(context, PERMISSION_READ, query.key, strlen(query.key)))
        return SLUICE_LAMBDA_FORBIDDEN;
    if (env->query == NULL || !lambda__env_enter(context->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    struct filling filling = {.context = context, .query = &query, .position = position, .page = page};
    const struct lambda_query valid = for_env(&query);
    const bool continues = position->cursor[0] != '\0';
    const bool joined = wait_for_covers(context->lambda->options.wait_for, valid.key, valid.prefix);
    enum sluice_status status =
        joined || joined__reads_anew(context, &valid) ? fetch_joined(&filling, &valid) : fetch(&filling, &valid, 0);
    if (joined && status == SLUICE_OK && valid.kind == LAMBDA_QUERY_NEAREST && position->provisional &&
        !ends_by(&valid, context->join.event_time))
        tolerance__warn_unfinished(context, valid.key);
    lost_pools__report(context);
    lambda__env_leave(context->host);
    position->ended = position->cursor[0] == '\0';
    if (status == SLUICE_OK && filling.result == 0)
        note_page(&filling, &valid, continues);
    if (valid.by_object_time && !continues && (status == SLUICE_OK || status == SLUICE_NOT_FOUND))
        joined__note(context, &valid);
    return filling.result != 0 ? filling.result : lost_pools__code(context, valid.key, status);
}

static void note_final(struct sluice_context *context, const struct sluice_query *query, bool final)
{
    if ((query->flags & SLUICE_QUERY_EVENT_TIME) != 0)
        context->last_read_final = final;
}

int lambda__last_read_final(struct sluice_context *context)
{
    return context->last_read_final;
}

/* Shows one page. The position stays as it was if that fails. */
static int show_page(lambda__page_source source, struct sluice_context *context, const struct sluice_query *query,
                     struct lambda_position *position, sluice_visit visit, void *arg)
{
    bool keeps = (query->flags & SLUICE_QUERY_KEEP) != 0;
    struct lambda__arena own = {0};
    struct lambda__page page = {.arena = keeps ? &context->arena : &own,
                                .bytes_max = keeps ? LAMBDA_RUN_BYTES_MAX : UINT64_MAX};
    struct lambda_position next = *position;
    int result = source(context, query, &next, &page);
    if (result == 0) {
        const struct lambda__page_item *item = page.first;
        for (; item != NULL; item = item->next) {
            note_final(context, query, !next.provisional); /* a visitor may read on */
            if (visit(arg, &item->object) != 0)
                break;
        }
        next.ended = next.ended || item != NULL;
        *position = next;
    }
    note_final(context, query, result == 0 && !next.provisional);
    lambda__arena_free(&own);
    return result;
}

int lambda__query_from(lambda__page_source source, struct sluice_context *context, const struct sluice_query *given,
                       sluice_visit visit, void *arg)
{
    const size_t rest = given != NULL && given->kind == SLUICE_QUERY_SERIES ? sizeof(struct lambda_series) : 0;
    if (given == NULL || given->size != sizeof(*given) + rest || given->key == NULL || visit == NULL)
        return SLUICE_LAMBDA_INVALID;
    const struct sluice_query query = *given;
    struct lambda_position position = {0};
    int result = 0;
    if (query.position != NULL)
        memcpy(&position, query.position, sizeof(position));
    memcpy(&position.series, given + 1, rest);
    while (result == 0 && !position.ended) {
        result = show_page(source, context, &query, &position, visit, arg);
        if (query.position == NULL)
            continue;
        memcpy(query.position, &position, sizeof(position));
        if (result == 0 && !position.ended)
            return SLUICE_LAMBDA_MORE;
    }
    bool single = (query.kind == SLUICE_QUERY_AT || query.kind == SLUICE_QUERY_NEAREST) &&
                  (query.flags & SLUICE_QUERY_PREFIX) == 0;
    return result == 0 && single && position.visited == 0 ? SLUICE_LAMBDA_NOT_FOUND : result;
}

int lambda__query(struct sluice_context *context, const struct sluice_query *query, sluice_visit visit, void *arg)
{
    return lambda__query_from(lambda__query_page, context, query, visit, arg);
}
