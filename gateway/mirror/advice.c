/* Tells a target's operator what the old readings and corrections of a page mean for its lambdas. The state's member
 * "advice" has
 *   outdated    the backfills that are due, as in a response, each with the local time "noted" of its latest cause
 *   late        how many readings were late since the last warning
 *   news        the list has grown since the last warning
 *   since       the time from which a warning is due, or 0
 *   warned      the time of the last warning */
#include <sys/param.h>

#include "core/base/log/log.h"
#include "gateway/mirror/mirror__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/late.h"

#define WARN_EVERY_NS (60 * NS_PER_S)

/* --- The versions of a page --- */

/* A version that is there already may be from an earlier attempt at this page, but not if it precedes the mirror. */
bool advice__note(struct advice *self, struct local_store *store, const struct sluice_object *version, bool is_new)
{
    if (!is_new && version->time_ns < member_number(self->end->document, "added_ns"))
        return true;
    const struct arrival arrival = watermark__arrival(store, self->end, self->state, version);
    struct withdrawn_range range = {version->object_time_ns, version->object_time_ns};
    enum outdated_cause cause = arrival.is_final ? OUTDATED_BY_LATE_IMPORT : OUTDATED_BY_IMPORT;
    if (labels_withdrawal(version->labels, version->labels_size, &range)) {
        cause = OUTDATED_BY_WITHDRAWAL;
    } else if (labels_have(version->labels, version->labels_size, REPLACES_LABEL)) {
        cause = OUTDATED_BY_CORRECTION;
    } else if (labels_have(version->labels, version->labels_size, RESTATED_LABEL) ||
               labels_have(version->labels, version->labels_size, REINSTATED_LABEL)) {
        return true;
    } else if (arrival.is_final && (version->late || !arrival.is_source)) {
        self->late += !arrival.is_source; /* otherwise it was late at the source */
        return true;
    } else if (!arrival.is_final && !labels_backdated(version->labels, version->labels_size)) {
        return true;
    }
    char key[PREFIX_BYTES + WIRE_KEY_BYTES_MAX];
    const size_t size =
        (size_t)snprintf(key, sizeof(key), "%s%.*s", self->end->prefix, (int)version->key_size, version->key);
    return outdated_note(&self->causes[cause], sluice__map(store->client), key, size, range) || local__no_memory(store);
}

void advice__free(struct advice *self)
{
    for (size_t i = 0; i < sizeof(self->causes) / sizeof(self->causes[0]); i++)
        bytes_free(&self->causes[i].readers);
}

/* --- The list --- */

static uint64_t bound_of(const json_t *entry, const char *name)
{
    const char *text = member_text(entry, name);
    uint64_t time = 0;
    if (strcmp(text, "now") == 0)
        return member_number(entry, "noted");
    return clock_parse(text, strlen(text), &time) ? MAX(time, 1) : 1;
}

static bool is_due(const struct map *map, const json_t *entry)
{
    const struct map_lambda *lambda = map_lambda_find(map, member_text(entry, "lambda"));
    const uint64_t noted = member_number(entry, "noted");
    if (lambda == NULL || lambda->registered_ns > noted)
        return false;
    for (const struct map_background *each = &lambda->background; each != NULL; each = each->next)
        if (each->replace.phase == REPLACE_DONE && !each->cancelled && each->started_ns > noted &&
            each->replace.from_ns <= bound_of(entry, "from") && each->replace.to_ns >= bound_of(entry, "to"))
            return false;
    return true;
}

/* A copy, without the entries that are settled. */
static json_t *due_entries(const struct map *map, const json_t *state)
{
    json_t *list = json_deep_copy(json_object_get(json_object_get(state, "advice"), OUTDATED));
    for (size_t i = json_array_size(list); i-- > 0;)
        if (!is_due(map, json_array_get(list, i)))
            (void)json_array_remove(list, i);
    return list;
}

json_t *advice__list(const struct map *map, const json_t *state)
{
    json_auto_t *list = due_entries(map, state);
    for (size_t i = 0; i < json_array_size(list); i++)
        json_object_del(json_array_get(list, i), "noted");
    return json_array_size(list) > 0 ? json_incref(list) : NULL;
}

static bool merge(json_t **list, const json_t *more, uint64_t now)
{
    bool good = replace_merge(list, more);
    for (size_t i = 0; i < json_array_size(*list); i++)
        for (size_t k = 0; good && k < json_array_size(more); k++)
            if (strcmp(member_text(json_array_get(*list, i), "lambda"),
                       member_text(json_array_get(more, k), "lambda")) == 0)
                good = member_set_number(json_array_get(*list, i), "noted", now);
    return good;
}

/* --- The log --- */

static void warn_of_outdated(const struct map_mirror *end, const json_t *list)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *each = json_array_get(list, i);
        const bool can_run = json_object_get(each, "command") != NULL;
        LOG_WARN("mirror", "the mirror %s has changed old readings, which outdates results of %s (%zu of %zu); %s: %s",
                 end->name, member_text(each, "lambda"), i + 1, json_array_size(list),
                 can_run ? "to recompute them, run" : "they cannot be replaced",
                 member_text(each, can_run ? "command" : "obstacle"));
    }
}

static void warn_of_late(const struct map_mirror *end, uint64_t count)
{
    LOG_WARN("mirror",
             "the mirror %s has delivered %llu late reading%s, which " LATE_EFFECT "; raise the lateness of "
             "the pool, or add mirror:%.*s to its sources",
             end->name, (unsigned long long)count, count == 1 ? "" : "s", (int)strlen(end->prefix) - 1, end->prefix);
}

bool advice__record(const struct advice *self, const struct local_store *store, json_t *state, bool more_follows)
{
    const struct map *map = sluice__map(store->client);
    const json_t *before = json_object_get(state, "advice");
    const uint64_t now = sluice_time_ns(store->client);
    json_auto_t *list = due_entries(map, state);
    uint64_t late = member_number(before, "late") + self->late, warned = member_number(before, "warned");
    uint64_t news_since = member_number(before, "since");
    bool news = member_flag(before, "news");
    if (json_array_size(list) == 0 && json_array_size(json_object_get(before, OUTDATED)) > 0)
        warned = 0; /* the operator has acted on the last warning */
    for (enum outdated_cause cause = 0; cause < sizeof(self->causes) / sizeof(self->causes[0]); cause++) {
        json_auto_t *more = outdated_known(&self->causes[cause], map, cause);
        news |= more != NULL;
        if (!merge(&list, more, now))
            return false;
    }
    /* A warning waits for the rest of an import, but not for ever. */
    news_since = news_since == 0 && (news || late > 0) ? now : news_since;
    if (news_since != 0 && now >= warned + WARN_EVERY_NS && (!more_follows || now >= news_since + WARN_EVERY_NS)) {
        warn_of_outdated(self->end, news ? list : NULL);
        if (late > 0)
            warn_of_late(self->end, late);
        news = false;
        late = news_since = 0;
        warned = now;
    }
    return (before == NULL && warned == 0 && news_since == 0) ||
           json_object_set_new(state, "advice",
                               json_pack("{s:O*, s:I, s:b, s:I, s:I}", OUTDATED, list, "late", (json_int_t)late, "news",
                                         news, "since", (json_int_t)news_since, "warned", (json_int_t)warned)) == 0;
}
