/* A mirror as a source of its target's pools:
 *
 * 1. The target's state says which event time it wants next.
 * 2. The source adds its pools' watermark to a page, with the commit timestamp at which that held.
 * 3. Once its position has passed that timestamp, the target reports the watermark with every page. */
#include "client/objects/progress.h"

#include <sys/param.h>

#include "gateway/mirror/mirror__.h"
#include "protocol/map/timing.h"

#define SOURCE_START "mirror:"
#define SOURCE_BYTES (sizeof(SOURCE_START) + PREFIX_BYTES)
#define REPORT_MS    1000U /* the next page repeats a report */

/* --- The source --- */

static void add_prefix(void *arg, const struct map_timing *timing)
{
    if (timing->lateness_ns != 0) /* without memory, a null takes its place */
        (void)json_array_append_new(arg, json_string(timing->prefix) ?: json_null());
}

bool watermark__read(struct local_store *store, const struct map_mirror *end, uint64_t wanted, struct page *page)
{
    json_auto_t *prefixes = json_array();
    uint64_t final = UINT64_MAX, cut = 0;
    if (wanted != 0)
        map_timings_each(sluice__map(store->client), end->prefix, strlen(end->prefix), add_prefix, prefixes);
    for (size_t i = 0; i < json_array_size(prefixes); i++) {
        const char *prefix = json_string_value(json_array_get(prefixes, i));
        const struct sluice_call call = local__call(store);
        struct progress_watermark found = {0};
        struct sluice_answer *answer = NULL;
        if (prefix == NULL)
            return local__no_memory(store);
        sluice__watermark(store->client, &call, prefix, wanted, &found, LOCAL_KEEP(answer));
        if (!local__finish(store, &answer))
            return false;
        final = MIN(final, found.event_time);
        cut = MAX(cut, found.cut);
    }
    page->final = final != UINT64_MAX ? final : 0;
    page->final_cut = cut;
    return true;
}

/* --- The target --- */

/* The prefix may be listed with its slash or without. */
struct names {
    char texts[2][SOURCE_BYTES];
    bool is_listed[2];
};

static void find_names(void *arg, const struct map_timing *timing)
{
    struct names *self = arg;
    for (size_t i = 0; i < 2; i++)
        self->is_listed[i] |= map_timing_has_source(timing, self->texts[i]);
}

static struct names unlisted_names(const struct map_mirror *end)
{
    struct names self = {0};
    for (size_t i = 0; i < 2; i++)
        (void)snprintf(self.texts[i], SOURCE_BYTES, SOURCE_START "%.*s", (int)(strlen(end->prefix) - i), end->prefix);
    return self;
}

static struct names names_of(const struct local_store *store, const struct map_mirror *end)
{
    struct names self = unlisted_names(end);
    map_timings_each(sluice__map(store->client), end->prefix, strlen(end->prefix), find_names, &self);
    return self;
}

bool watermark__is_source(const struct local_store *store, const struct map_mirror *end,
                          const struct sluice_object *version)
{
    char key[PREFIX_BYTES + WIRE_KEY_BYTES_MAX];
    const size_t size = (size_t)snprintf(key, sizeof(key), "%s%.*s", end->prefix, (int)version->key_size, version->key);
    const struct map_pool *pool = map_pool_of(sluice__map(store->client), key, size);
    const struct map_timing timing = pool != NULL ? map_key_timing(pool, key, size) : (struct map_timing){0};
    if (timing.lateness_ns == 0)
        return false;
    struct names names = unlisted_names(end);
    find_names(&names, &timing);
    return names.is_listed[0] || names.is_listed[1];
}

/* A waiting watermark is not replaced by later ones, or a steady lag would never let one pass. */
bool watermark__note(json_t *state, const struct page *page)
{
    const uint64_t closed = position_closed(&page->to);
    const json_t *next = json_object_get(state, "next_final");
    uint64_t final = member_number(state, "final");
    if (next != NULL && member_number(next, "cut") <= closed) {
        final = MAX(final, member_number(next, "time"));
        json_object_del(state, "next_final");
        next = NULL;
    }
    if (page->final_cut <= closed)
        final = MAX(final, page->final);
    if (final != 0 && !member_set_number(state, "final", final))
        return false;
    return page->final <= final || next != NULL ||
           json_object_set_new(
               state, "next_final",
               json_pack("{s:I, s:I}", "time", (json_int_t)page->final, "cut", (json_int_t)page->final_cut)) == 0;
}

void watermark__forget(json_t *state)
{
    json_object_del(state, "final");
    json_object_del(state, "next_final");
}

uint64_t watermark__wanted(const struct local_store *store, const struct map_mirror *end, const json_t *state)
{
    const struct names names = names_of(store, end);
    const uint64_t known =
        MAX(member_number(state, "final"), member_number(json_object_get(state, "next_final"), "time"));
    return names.is_listed[0] || names.is_listed[1] ? MIN(known + 1, INT64_MAX) : 0;
}

void watermark__report(struct local_store *store, const struct map_mirror *end, const json_t *state)
{
    const struct names names = names_of(store, end);
    const uint64_t final = MIN(member_number(state, "final"), sluice_now_ns(store->client));
    for (size_t i = 0; i < 2 && final != 0; i++) {
        struct sluice_call call = local__call(store);
        struct sluice_answer *answer = NULL;
        if (!names.is_listed[i])
            continue;
        call.timeout_ms = MIN(call.timeout_ms, REPORT_MS);
        sluice__report_progress(store->client, &call, names.texts[i], final, LOCAL_KEEP(answer));
        (void)local__finish(store, &answer);
    }
}
