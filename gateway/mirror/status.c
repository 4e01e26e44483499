/* The status of mirrors, as JSON and as metrics. */
#include <sys/param.h>

#include "core/base/metrics/activity.h"
#include "core/base/metrics/prometheus.h"
#include "gateway/mirror/mirror__.h"

#define BEHIND_NS (10 * NS_PER_S)
#define STALE_NS  (15 * NS_PER_S)

struct sluice_answer *status__records(struct local_store *store)
{
    const struct sluice_list list = {.call = local__call(store),
                                     .prefix = MIRROR_POOL "/",
                                     .prefix_size = strlen(MIRROR_POOL "/"),
                                     .limit = 10000,
                                     .values = true};
    struct sluice_answer *answer = NULL;
    sluice_list(store->client, &list, LOCAL_KEEP(answer));
    if (local__await(store, &answer))
        return answer;
    sluice_answer_free(answer);
    return NULL;
}

json_t *status__record(const struct sluice_answer *records, uint64_t id, const char *kind,
                       const struct sluice_object **object)
{
    char key[RECORD_KEY_BYTES];
    local__record_key(id, kind, key);
    for (size_t i = 0; i < records->object_count; i++) {
        if (strcmp(records->objects[i].key, key) != 0)
            continue;
        if (object != NULL)
            *object = &records->objects[i];
        return json_loadb(records->objects[i].data, records->objects[i].data_size, 0, NULL);
    }
    return NULL;
}

enum figure { LAG_MS, BEHIND, FAILING, VERSIONS, BYTES, GAPS, FIGURES };

struct view {
    json_t *state, *lease;
    const char *error;
    bool paused;
    uint64_t closed, no_progress_ns, figures[FIGURES];
};

/* The gateway that runs a mirror reports errors in its lease, which it cannot renew on a full disk. */
static const char *error_of(const struct map_mirror *end, const json_t *lease, bool stale)
{
    if (mirror_remote(end) == NULL && json_object_get(end->document, "subject") == NULL)
        return "adding the mirror has not finished; add it again";
    return stale ? "no gateway has recorded this mirror's status for 15 s; check this cluster for a full disk"
                 : member_text(lease, "error");
}

static struct view view_of(const struct local_store *store, const struct sluice_answer *records,
                           const struct map_mirror *end)
{
    const struct sluice_object *lease = NULL, *state = NULL;
    struct view self = {.state = status__record(records, end->id, "state", &state),
                        .lease = status__record(records, end->id, "lease", &lease)};
    const uint64_t stale_ns = STALE_NS + member_number(self.lease, "turn_ms") * NS_PER_MS;
    self.error = error_of(end, self.lease, lease != NULL && lease->time_ns + stale_ns < records->at_ns);
    self.paused = mirror_is_paused(end);
    self.closed = state__closed(self.state);
    uint64_t now = sluice_now_ns(store->client);
    uint64_t since = self.closed != 0 ? self.closed : member_number(end->document, "added_ns");
    uint64_t lag_ns = now - MIN(now, since);
    self.no_progress_ns = now - MIN(now, state != NULL ? state->time_ns : since);
    self.figures[LAG_MS] = lag_ns / NS_PER_MS;
    self.figures[BEHIND] = lag_ns > member_number(end->document, "usual_lag_ns") +
                                        source__idle_ns(sluice__map(store->client), end) + BEHIND_NS;
    self.figures[FAILING] = self.error[0] != '\0';
    self.figures[VERSIONS] = member_number(self.state, "versions");
    self.figures[BYTES] = member_number(self.state, "bytes");
    self.figures[GAPS] = member_number(self.state, "gap_count");
    return self;
}

static void view_free(struct view *self)
{
    json_decref(self->state);
    json_decref(self->lease);
}

static const char *state_name(const struct view *self)
{
    if (self->paused)
        return "paused";
    if (self->figures[FAILING] != 0)
        return "failing";
    if (self->closed == 0)
        return "starting";
    return self->figures[BEHIND] != 0 ? "behind" : "current";
}

static bool set_time(json_t *object, const char *name, const char *ns_name, uint64_t time_ns)
{
    char text[EMIT_TIME_BYTES], digits[EMIT_U64_BYTES];
    emit_time_text(time_ns, text);
    emit_u64_text(time_ns, digits);
    return json_object_update_new(object, json_pack("{s:s, s:s}", name, text, ns_name, digits)) == 0;
}

/* In the form of the nodes' activities. The state record changes with each step, whichever gateway takes it. */
static json_t *activity_json(const struct view *self, const struct map_mirror *end)
{
    const uint64_t limit_ns = ACTIVITY_STALL_MS * NS_PER_MS + member_number(end->document, "usual_lag_ns");
    const char *waits_for = self->error[0] != '\0'                             ? "a retry: "
                            : json_object_get(end->document, "remote") != NULL ? "a transfer to finish"
                                                                               : "the other cluster, which runs it";
    return json_pack("{s:s, s:I, s:s+, s:b}", "kind", "mirror", "no_progress_ms",
                     (json_int_t)(self->no_progress_ns / NS_PER_MS), "waits_for", waits_for, self->error, "stalled",
                     self->no_progress_ns >= limit_ns);
}

static json_t *describe(const struct local_store *store, const struct sluice_answer *records,
                        const struct map_mirror *end)
{
    struct view view = view_of(store, records, end);
    const char *peer_prefix = member_text(end->document, "peer_prefix");
    json_auto_t *json =
        json_pack("{s:s, s:s, s:s, s:s, s:O*, s:s, s:f, s:I, s:I, s:I, s:[], s:s*, s:O*}", "name", end->name, "role",
                  end->target ? "target" : "source", "prefix", end->target ? peer_prefix : end->prefix, "into",
                  end->target ? end->prefix : peer_prefix, "url", json_object_get(mirror_remote(end), "url"), "state",
                  state_name(&view), "lag_seconds", (double)view.figures[LAG_MS] / 1000, "versions",
                  (json_int_t)view.figures[VERSIONS], "bytes", (json_int_t)view.figures[BYTES], "gap_count",
                  (json_int_t)view.figures[GAPS], "gaps", "error", view.error[0] != '\0' ? view.error : NULL, "options",
                  json_object_get(end->document, "options"));
    bool good = view.closed == 0 || set_time(json, "closed", "closed_ns", view.closed);
    if (good && !view.paused && strcmp(state_name(&view), "current") != 0)
        good = json_object_set_new(json, "activity", activity_json(&view, end)) == 0;
    json_auto_t *uncorrected = status__record(records, end->id, UNCORRECTED_KIND, NULL);
    if (good && member_number(uncorrected, "level") == 7)
        good = json_object_set_new(json, "warning",
                                   json_sprintf("the target ran 0.6.0 and had no room to mark versions "
                                                "with full labels, most recently of %s; it took them as new readings",
                                                member_text(uncorrected, "key"))) == 0;
    else if (good && uncorrected != NULL)
        good =
            json_object_set_new(json, "warning",
                                json_sprintf("the target ran a release before 0.6.0 and could not apply corrections, "
                                             "most recently of %s; it keeps the superseded readings",
                                             member_text(uncorrected, "key"))) == 0;
    const json_t *gaps = json_object_get(view.state, "gaps");
    for (size_t i = 0; good && i < json_array_size(gaps); i++) {
        json_t *gap = json_object();
        good = json_array_append_new(json_object_get(json, "gaps"), gap) == 0 &&
               set_time(gap, "from", "from_ns", member_number(json_array_get(gaps, i), "from")) &&
               set_time(gap, "to", "to_ns", member_number(json_array_get(gaps, i), "to")) &&
               gaps__describe(json_array_get(gaps, i), gap);
    }
    if (good && member_number(view.state, "start") != 0) {
        json_auto_t *start = gaps__start(view.state), *shown = json_object();
        good = set_time(shown, "to", "to_ns", member_number(start, "to")) && gaps__describe(start, shown) &&
               json_object_set(json, "start", shown) == 0;
    }
    view_free(&view);
    return good ? json_incref(json) : NULL;
}

static json_t *describe_all(const struct local_store *store, const struct sluice_answer *records)
{
    const struct map *map = sluice__map(store->client);
    json_auto_t *list = json_array();
    for (size_t i = 0; i < map->mirror_count; i++)
        if (json_array_append_new(list, describe(store, records, &map->mirrors[i])) != 0)
            return NULL;
    return json_pack("{s:O}", "mirrors", list);
}

bool status__respond(struct mirror_task *task, json_t *document)
{
    emit_json(&task->output, document);
    emit_char(&task->output, '\0');
    json_decref(document);
    task->answer = (struct sluice_answer){.json = (const char *)task->output.out.data};
    return true;
}

bool status__get(struct local_store *store, struct mirror_task *task)
{
    const char *name = member_text(task->arguments, "name");
    struct map_mirror end = {0};
    if (name[0] != '\0' && !local__find_end(store, name, &end))
        return false;
    if (sluice__map(store->client)->mirror_count == 0)
        return status__respond(task, json_pack("{s:[]}", "mirrors"));
    struct sluice_answer *records = status__records(store);
    bool good = records != NULL &&
                status__respond(task, name[0] != '\0' ? describe(store, records, &end) : describe_all(store, records));
    sluice_answer_free(records);
    json_decref(end.document);
    return good;
}

void status__emit_metrics(struct local_store *store, const struct sluice_answer *records, struct emit *out)
{
    static const struct {
        const char *name, *help;
    } families[FIGURES] = {
        {"sluice_mirror_lag_seconds", "The age of the source time up to which everything has arrived."},
        {"sluice_mirror_behind", "1 if the lag exceeds what the mirror's options explain."},
        {"sluice_mirror_failing", "1 if this cluster runs the mirror and its last attempt failed."},
        {"sluice_mirror_versions_total", "Versions that the mirror has sent."},
        {"sluice_mirror_bytes_total", "Bytes of keys, metadata and values that the mirror has sent."},
        {"sluice_mirror_gaps_total", "Spans of source time whose versions may be missing."}};
    const struct map *map = sluice__map(store->client);
    const size_t count = map->mirror_count;
    struct view views[MIRROR_ENDS_MAX];
    struct prometheus page = {.out = &out->out, .failed = &out->failed};
    for (size_t i = 0; i < count; i++)
        views[i] = view_of(store, records, &map->mirrors[i]);
    for (enum figure figure = 0; figure < FIGURES && count > 0; figure++) {
        prometheus_begin(&page, families[figure].name, families[figure].help);
        for (size_t i = 0; i < count; i++)
            prometheus_real(&page,
                            PROMETHEUS_LABELS({"mirror", .text = map->mirrors[i].name},
                                              {"role", .text = map->mirrors[i].target ? "target" : "source"}),
                            (double)views[i].figures[figure] / (figure == LAG_MS ? 1000 : 1));
    }
    for (size_t i = 0; i < count; i++)
        view_free(&views[i]);
}
