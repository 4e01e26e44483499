/* Opens and closes the ends of mirrors, and serves those that another cluster runs. */
#include "core/base/random.h"
#include "gateway/mirror/mirror__.h"

#define REQUEST_BYTES_MAX (64u << 10)

bool ends__linked(const struct local_store *store, const char *prefix, bool target)
{
    return mirror_overlapping(sluice__map(store->client), !target, prefix) != NULL;
}

bool ends__restored(const struct local_store *store)
{
    const enum map_history_cause cause = sluice__map(store->client)->history.cause;
    return cause == MAP_HISTORY_RESTORED || cause == MAP_HISTORY_RECOVERED;
}

bool ends__refuse_cycle(struct local_store *store)
{
    return local__fail(store, SLUICE_CONFLICT,
                       "this mirror could close a cycle: its source prefix receives a mirror, and its target prefix "
                       "feeds one");
}

static bool create_pool(struct local_store *store)
{
    const struct map *map = sluice__map(store->client);
    const struct map_pool *pool = map_pool_find(map, MIRROR_POOL, strlen(MIRROR_POOL));
    if (pool != NULL && pool->state == MAP_POOL_LIVE)
        return true;
    const struct sluice_call call = local__call(store);
    struct sluice_answer *answer = NULL;
    sluice_pool_put(store->client, &call, MIRROR_POOL, "{\"shards\":1,\"retention\":{\"age\":\"1m\"}}",
                    LOCAL_KEEP(answer));
    return local__finish(store, &answer);
}

/* A tombstone with a source time counts, because it would hide another site's earlier versions of that key. */
static bool check_empty(struct local_store *store, const char *prefix, bool tombstones)
{
    const struct sluice_list list = {.call = local__call(store),
                                     .prefix = prefix,
                                     .prefix_size = strlen(prefix),
                                     .limit = 1,
                                     .deleted = tombstones,
                                     .label_filter = SLUICE_SOURCE_TIME_LABEL,
                                     .label_filter_size = tombstones ? strlen(SLUICE_SOURCE_TIME_LABEL) : 0};
    struct sluice_answer *answer = NULL;
    sluice_list(store->client, &list, LOCAL_KEEP(answer));
    bool good = local__await(store, &answer), empty = answer->object_count == 0 && answer->cursor == NULL;
    sluice_answer_free(answer);
    return good && (empty || local__fail(store, SLUICE_CONFLICT,
                                         "the target prefix %.100s is not empty; choose another with --into, or use "
                                         "--resume if it is a copy of this source",
                                         prefix));
}

bool ends__admits(struct local_store *store, const char *prefix, bool target, const json_t *request)
{
    if (member_flag(request, "linked") && ends__linked(store, prefix, target))
        return ends__refuse_cycle(store);
    /* If another mirror writes there, the map's refusal is the clearer one. */
    return !target || member_flag(request, "resume") ||
           mirror_overlapping(sluice__map(store->client), true, prefix) != NULL ||
           (check_empty(store, prefix, false) && check_empty(store, prefix, true));
}

bool ends__open(struct local_store *store, const char *name, const char *prefix, bool target, const json_t *request,
                const char *subject)
{
    char peer_prefix[PREFIX_BYTES];
    struct settings settings;
    json_t *options = json_object_get(request, "options");
    if (!settings__prefix(store, request, "peer_prefix", peer_prefix) || !settings__read(store, options, &settings))
        return false;
    settings__free(&settings);
    if (!create_pool(store) ||
        (mirror_find(sluice__map(store->client), name) == NULL && !ends__admits(store, prefix, target, request)))
        return false;
    json_t *end = json_pack("{s:s, s:s, s:s, s:b, s:I, s:I, s:I, s:I, s:I, s:O, s:s*, s:O*}", "name", name, "prefix",
                            prefix, "peer_prefix", peer_prefix, "target", target, "id", (json_int_t)(random_os() >> 11),
                            "hold_ns", (json_int_t)settings.hold_ns, "hold_bytes", (json_int_t)settings.hold_bytes,
                            "usual_lag_ns", (json_int_t)(2 * settings.heartbeat_ns) + (json_int_t)settings.every_ns,
                            "added_ns", (json_int_t)sluice_now_ns(store->client), "options", options, "subject",
                            subject, "remote", subject == NULL ? json_object_get(request, "remote") : NULL);
    json_t *paused = subject == NULL ? json_object_get(request, "paused") : NULL;
    if (paused != NULL && json_object_set(end, "paused", paused) != 0) {
        json_decref(end);
        return local__no_memory(store);
    }
    return local__change_map(store, json_pack("{s:s, s:o}", "change", "mirror_put", "end", end));
}

bool ends__close(struct local_store *store, const struct map_mirror *end)
{
    if (!local__change_map(store, json_pack("{s:s, s:I}", "change", "mirror_delete", "id", (json_int_t)end->id)))
        return false;
    (void)local__save(store, end->id, "state", NULL, RECORD_ANY_VERSION);
    (void)local__save(store, end->id, "lease", NULL, RECORD_ANY_VERSION);
    (void)local__save(store, end->id, UNCORRECTED_KIND, NULL, RECORD_ANY_VERSION);
    return true;
}

/* --- Requests of the other cluster --- */

/* Takes the response. */
static bool respond(struct mirror_task *task, json_t *response)
{
    task->output.failed = !member_set_number(response, "format", PAGE_FORMAT);
    emit_json(&task->output, response);
    json_decref(response);
    return true;
}

static json_t *parse_request(struct local_store *store, const struct mirror_task *task)
{
    json_t *request =
        task->body.size <= REQUEST_BYTES_MAX ? json_loadb(task->body.data, task->body.size, 0, NULL) : NULL;
    if (request == NULL)
        local__set_error(store, SLUICE_INVALID, "the body is not a mirror's request");
    return request;
}

bool ends__is_foreign_name(const char *name)
{
    char plain[MIRROR_NAME_BYTES_MAX + 1];
    const char *at = strchr(name, '@');
    if (at == NULL || strlen(name) > MIRROR_NAME_BYTES_MAX)
        return false;
    (void)snprintf(plain, sizeof(plain), "%.*s", (int)(at - name), name);
    return map_lambda_name_error(plain) == NULL && map_lambda_name_error(at + 1) == NULL;
}

static bool refuse_removed(struct local_store *store, const char *name, const char *prefix, bool target)
{
    if (target && mirror_overlapping(sluice__map(store->client), true, prefix) != NULL)
        return local__fail(store, SLUICE_CONFLICT,
                           "this cluster has no mirror %s, and another now writes its prefix; remove the mirror "
                           "where it was added, or remove the other one here before you resume it",
                           name);
    return local__fail(store, SLUICE_CONFLICT,
                       "this cluster has no mirror %s; where it was added, run \"sluice mirror resume\", or remove it "
                       "and add it again with --resume",
                       name);
}

static bool may_hold(struct local_store *store, const json_t *request)
{
    struct settings settings;
    if (!settings__read(store, json_object_get(request, "options"), &settings))
        return false;
    settings__free(&settings);
    return (settings.hold_ns <= HOLD_NS_DEFAULT && settings.hold_bytes <= HOLD_BYTES_DEFAULT) ||
           local__fail(store, SLUICE_FORBIDDEN, "holding more than 7d or 10GiB needs the admin role for all keys");
}

static bool serve_open(struct local_store *store, struct mirror_task *task, const char *name, const char *prefix)
{
    bool target = task->operation == MIRROR_CALL_TARGET;
    json_auto_t *request = parse_request(store, task);
    if (request == NULL || (!target && !task->admin && !may_hold(store, request)))
        return false;
    if (member_flag(request, "exists") && mirror_find(sluice__map(store->client), name) == NULL)
        return refuse_removed(store, name, prefix, target);
    const bool keeps = target && member_flag(request, "keep");
    return ends__open(store, name, prefix, target, request, task->subject) && (!keeps || target__keep(store, name)) &&
           respond(task, json_pack("{s:b, s:b, s:b}", "linked", ends__linked(store, prefix, target), "keeps", keeps,
                                   "restored", ends__restored(store)));
}

static bool serve_source(struct local_store *store, struct mirror_task *task, const struct map_mirror *end)
{
    struct page page = {0};
    struct settings settings;
    struct emit records = {0};
    const uint64_t began_ns = clock_monotonic_ns();
    json_auto_t *request = parse_request(store, task);
    const json_t *state = json_object_get(request, "state");
    if (request == NULL || (state != NULL && !source__acknowledge(store, end, state)))
        return false;
    if (!position_read(json_object_get(request, "from"), &page.from))
        return local__fail(store, SLUICE_INVALID, "the position is malformed");
    if (!source__may_send(store, request))
        return false;
    page.to = page.from;
    /* Copies of a cluster share this end, and one must not change what another receives. */
    json_t *options = json_object_get(request, "options");
    bool good = settings__read(store, options != NULL ? options : json_object_get(end->document, "options"), &settings);
    settings.wanted = member_number(request, "wanted");
    good = good && source__read(store, end, &settings, member_number(request, "budget"), &page, &records);
    page.read_ms = (clock_monotonic_ns() - began_ns) / NS_PER_MS;
    if (good)
        page_write(&page, &task->output);
    emit_free(&records);
    settings__free(&settings);
    return good;
}

static bool serve_page(struct local_store *store, struct mirror_task *task, const struct map_mirror *end)
{
    if (!end->target)
        return serve_source(store, task, end);
    const uint64_t began_ns = clock_monotonic_ns();
    json_t *state = target__store(store, end, task->body);
    if (state == NULL)
        return false;
    /* This lets the sender tell a slow disk from a slow link. */
    (void)member_set_number(state, "store_ms", (clock_monotonic_ns() - began_ns) / NS_PER_MS);
    /* Without these two, a source of 0.7.0 withholds corrections. */
    (void)json_object_set_new(state, "hides_restated", json_true());
    (void)json_object_set_new(state, "takes_all_marks", json_true());
    return respond(task, state);
}

/* Every step can harm a mirror: "open" changes its filters, and "page" moves its position. */
static bool may_use(struct local_store *store, const struct mirror_task *task, const char *name)
{
    const struct map_mirror *end = mirror_find(sluice__map(store->client), name);
    const char *owner = end != NULL ? member_text(end->document, "subject") : "";
    return task->admin || owner[0] == '\0' || strcmp(owner, task->subject) == 0 ||
           local__fail(
               store, SLUICE_FORBIDDEN,
               "a token of another subject added the mirror %s; use that subject, or have an admin remove this end",
               name);
}

bool ends__serve(struct local_store *store, struct mirror_task *task)
{
    const char *name = member_text(task->arguments, "name"), *step = member_text(task->arguments, "step");
    char prefix[PREFIX_BYTES];
    if (!settings__prefix(store, task->arguments, "prefix", prefix))
        return false;
    /* The caller was authorized for the prefix as it was given. */
    if (strcmp(prefix, member_text(task->arguments, "prefix")) != 0 || !ends__is_foreign_name(name))
        return local__fail(store, SLUICE_INVALID, "expected a prefix that ends with a slash, and a name like NAME@ID");
    if (!may_use(store, task, name))
        return false;
    if (strcmp(step, "open") == 0)
        return serve_open(store, task, name, prefix);
    struct map_mirror end = {0};
    bool good, found = local__find_end(store, name, &end) && strcmp(end.prefix, prefix) == 0 &&
                       end.target == (task->operation == MIRROR_CALL_TARGET);
    if (strcmp(step, "close") == 0)
        good = (!found || ends__close(store, &end)) && respond(task, json_object());
    else
        good = found ? serve_page(store, task, &end)
                     : refuse_removed(store, name, prefix, task->operation == MIRROR_CALL_TARGET);
    json_decref(end.document);
    return good;
}
