/* The reads and writes of a lambda on trial. */
#include <string.h>

#include "core/lambda/load/shadow__.h"
#include "core/lambda/run/run__.h"
#include "protocol/lambda/graph/stages.h"

static const struct lambda__shadow *const self = &lambda__shadow;

static bool is_shadowed(const char *key)
{
    return key != nullptr && outputs_cover(self->shadowed, key + (key[0] == '/'), strlen(key + (key[0] == '/')));
}

static bool has_shadows(const char *prefix)
{
    return prefix != nullptr &&
           outputs_overlap(self->shadowed, prefix + (prefix[0] == '/'), strlen(prefix + (prefix[0] == '/')));
}

static const char *source_of(const char *key, lambda__shadow_key out)
{
    return is_shadowed(key) ? lambda__shadow_of(key, out) : key;
}

static int revealed(int result, struct sluice_lambda_object *out)
{
    (void)lambda__shadow_reveal(out);
    return result;
}

/* --- One object --- */

/* Its own results come first, so that a total continues from the stored one. */
static int get(struct sluice_context *context, const char *key, struct sluice_lambda_object *out)
{
    lambda__shadow_key shadow;
    const int result = revealed(self->real.get(context, lambda__shadow_of(key, shadow), out), out);
    if (result != SLUICE_LAMBDA_NOT_FOUND || out->deleted != 0 || is_shadowed(key))
        return result;
    return self->real_time_ns != 0 ? self->real.get_at(context, key, self->real_time_ns, out)
                                   : self->real.get(context, key, out);
}

static int get_version(struct sluice_context *context, const char *key, uint64_t version,
                       struct sluice_lambda_object *out)
{
    lambda__shadow_key shadow;
    return revealed(self->real.get_version(context, source_of(key, shadow), version, out), out);
}

static int get_at(struct sluice_context *context, const char *key, uint64_t time_ns, struct sluice_lambda_object *out)
{
    lambda__shadow_key shadow;
    return revealed(self->real.get_at(context, source_of(key, shadow), time_ns, out), out);
}

static int resource(struct sluice_context *context, const struct sluice_resource *declared, const char *key,
                    struct sluice_loaded *out)
{
    const char *name = key != nullptr || declared == nullptr ? key : declared->key;
    const json_t *tried = name == nullptr ? nullptr : json_object_get(self->models, name + (name[0] == '/'));
    return self->real.resource(context, declared, json_string_value(tried) ?: key, out);
}

/* --- Several objects --- */

struct visitor {
    sluice_visit visit;
    void *arg;
    struct sluice_context *keeper; /* whose run the objects must outlast; or NULL */
    bool has_stopped, lacks_memory;
};

/* Leaves out the objects that shadows stand for. */
static int visit_one(void *arg, const struct sluice_lambda_object *object)
{
    struct visitor *visitor = arg;
    struct sluice_lambda_object local, *shown = &local;
    if (visitor->keeper != nullptr)
        shown = lambda__arena_take(&visitor->keeper->arena, sizeof(*shown));
    visitor->lacks_memory = shown == nullptr;
    if (visitor->lacks_memory)
        return 1;
    *shown = *object;
    if (lambda__shadow_reveal(shown) || !is_shadowed(shown->key))
        visitor->has_stopped = visitor->visit(visitor->arg, shown) != 0;
    return visitor->has_stopped;
}

static int list_at(struct sluice_context *context, const char *prefix, uint64_t time_ns, sluice_visit visit, void *arg)
{
    lambda__shadow_key shadow;
    struct visitor visitor = {.visit = visit, .arg = arg};
    const int result = self->real.list_at(context, prefix, time_ns, visit_one, &visitor);
    return result != 0 || visitor.has_stopped || !has_shadows(prefix)
               ? result
               : self->real.list(context, lambda__shadow_of(prefix, shadow), visit_one, &visitor);
}

static int list(struct sluice_context *context, const char *prefix, sluice_visit visit, void *arg)
{
    return self->real_time_ns != 0 || has_shadows(prefix)
               ? list_at(context, prefix, self->real_time_ns ?: context->event->object.time_ns, visit, arg)
               : self->real.list(context, prefix, visit, arg);
}

static int history(struct sluice_context *context, const char *key, uint32_t limit, int with_values, sluice_visit visit,
                   void *arg)
{
    lambda__shadow_key shadow;
    return self->real.history(context, source_of(key, shadow), limit, with_values, visit_one,
                              &(struct visitor){.visit = visit, .arg = arg});
}

static int snapshot_at(struct sluice_context *context, const char *const *keys, size_t count, uint64_t time_ns,
                       sluice_visit visit, void *arg)
{
    struct visitor visitor = {.visit = visit, .arg = arg};
    int result = 0;
    for (size_t i = 0; i < count && result == 0 && !visitor.has_stopped; i++) {
        lambda__shadow_key shadow;
        const char *key = source_of(keys[i], shadow);
        result = key == shadow || time_ns == 0 ? self->real.snapshot(context, &key, 1, visit_one, &visitor)
                                               : self->real.snapshot_at(context, &key, 1, time_ns, visit_one, &visitor);
    }
    return result;
}

static int snapshot(struct sluice_context *context, const char *const *keys, size_t count, sluice_visit visit,
                    void *arg)
{
    return snapshot_at(context, keys, count, self->real_time_ns, visit, arg);
}

static int query(struct sluice_context *context, const struct sluice_query *asked, sluice_visit visit, void *arg)
{
    lambda__shadow_key shadow;
    struct sluice_series_query changed = {};
    if (asked->kind == SLUICE_QUERY_TIME_UNIT || asked->size > sizeof(changed) ||
        !((asked->flags & SLUICE_QUERY_PREFIX) != 0 ? has_shadows(asked->key) : is_shadowed(asked->key)))
        return self->real.query(context, asked, visit, arg);
    struct visitor visitor = {visit, arg, (asked->flags & SLUICE_QUERY_KEEP) != 0 ? context : nullptr, false, false};
    memcpy(&changed, asked, asked->size);
    changed.query.key = lambda__shadow_of(asked->key, shadow);
    const int result = self->real.query(context, &changed.query, visit_one, &visitor);
    return visitor.lacks_memory ? SLUICE_LAMBDA_MEMORY : result;
}

/* --- Writes. A trigger is stored, so that the later stages can run it. --- */

static int put(struct sluice_context *context, const char *key, const void *value, uint64_t size, const char *type)
{
    lambda__shadow_key shadow;
    return self->real.put(context, lambda__shadow_of(key, shadow), value, size, type);
}

static int remove_key(struct sluice_context *context, const char *key)
{
    lambda__shadow_key shadow;
    return self->real.remove(context, lambda__shadow_of(key, shadow));
}

/* A version that the lambda has read may be that of the stored object. */
static int write_key(struct sluice_context *context, const struct sluice_lambda_write *write)
{
    lambda__shadow_key shadow;
    struct sluice_lambda_write changed = *write;
    changed.key = lambda__shadow_of(write->key, shadow);
    changed.if_version = 0;
    changed.flags &= ~(SLUICE_LAMBDA_TRIGGER | SLUICE_LAMBDA_IF_PRESENT);
    return self->real.write(context, &changed);
}

void lambda__shadow_offer_access(struct sluice_host *host)
{
    host->get = get;
    host->get_version = get_version;
    host->get_at = get_at;
    host->resource = resource;
    host->list = list;
    host->list_at = list_at;
    host->history = history;
    host->snapshot = snapshot;
    host->snapshot_at = snapshot_at;
    host->query = query;
    host->put = host->trigger = put;
    host->remove = remove_key;
    host->write = write_key;
}
