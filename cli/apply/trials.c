/* A candidate is an upload that has not been committed. The nodes forget it unless a thread here keeps renewing it. */
#include "cli/apply/trials.h"

#include <pthread.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "protocol/lambda/backfill/lambda_pins.h"

#define RENEW_US     1000000U
#define TICK_US      10000U
#define RENEW_MS     3000U /* the timeout of a renewal */
#define CODE_WAIT_NS (300 * NS_PER_S)

static struct {
    pthread_mutex_t lock; /* for is_announced, so that no renewal follows the end */
    pthread_t thread;
    atomic_bool runs;
} renewer = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* With `insists`, it retries and reports a failure. Without, it tries once in silence. */
static int announce(const struct site *site, const struct site_entry *entry, const char *step, bool insists)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    int code = CLI_OK;
    cli_key_path(&path, "/v1/uploads/", entry->name);
    cli_query(&path, "upload", entry->trial->upload.id);
    cli_query(&path, "step", step);
    cli_query(&path, "content_type", site_text(entry->wanted, "content_type"));
    struct http_request request = {.method = "PUT", .path = cli_text(&path), .body = "", .repeatable = true};
    if (insists)
        code = http_call(&site->common, &request, &answer);
    else
        (void)http_attempt(&site->common, &request, RENEW_MS, &answer);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static bool is_announced(const struct site_entry *entry)
{
    return entry->trial != NULL && entry->trial->is_announced;
}

static void *renew(void *arg)
{
    const struct site *site = arg;
    for (unsigned slept_us = TICK_US; atomic_load(&renewer.runs); slept_us += TICK_US) {
        (void)usleep(TICK_US);
        for (size_t i = 0; slept_us % RENEW_US == 0 && i < site->count; i++) {
            const struct site_entry *entry = &site->entries[i];
            pthread_mutex_lock(&renewer.lock);
            if (is_announced(entry))
                (void)announce(site, entry, entry->trial->is_trying ? "try" : "hold", false);
            pthread_mutex_unlock(&renewer.lock);
        }
    }
    curl_easy_cleanup(http_swap_handle(NULL));
    return NULL;
}

static int upload(struct site *site, struct site_entry *entry)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/uploads/", entry->name);
    struct http_request request = {
        .method = "POST", .path = cli_text(&path), .body = "", .repeatable = true, .quiet = {413}};
    int code = http_call(&site->common, &request, &answer);
    const bool is_volatile = answer.status == 413;
    if (is_volatile) { /* such a pool takes an upload only for a trial */
        http_answer_free(&answer);
        answer = (struct http_answer){0};
        cli_query(&path, "trial", "true");
        request = (struct http_request){
            .method = "POST", .path = cli_text(&path), .body = "", .repeatable = true, .quiet = {413}};
        code = http_call(&site->common, &request, &answer);
    }
    if (is_volatile && answer.status == 413) {
        (void)site_error(NULL, NULL,
                         "warning: its lambdas cannot try it before it is stored, because its pool stores nothing");
        code = CLI_OK;
    } else if (code == CLI_OK) {
        json_auto_t *state = http_json(&site->common, &answer);
        (void)snprintf(entry->trial->upload.id, sizeof(entry->trial->upload.id), "%s",
                       site_text(state, "upload") ?: "");
        code = entry->trial->upload.id[0] != '\0' ? site_upload_object(site, entry) : CLI_ERROR;
        if (code == CLI_OK && is_volatile && entry->trial->upload.offset > REMOTE_PLAIN_BYTES)
            code = site_error(NULL, NULL, "values over 64 MiB need a persistent pool");
    }
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int announce_all(struct site *site, bool deferred, bool tries)
{
    int code = CLI_OK;
    for (struct site_entry *entry = site->entries; code == CLI_OK && entry < site->entries + site->count; entry++) {
        struct site_trial *trial = entry->trial;
        if (trial == NULL || trial->upload.id[0] == '\0' || trial->is_deferred != deferred ||
            trial->is_announced != tries)
            continue;
        site_focus(site, entry, "");
        code = announce(site, entry, tries ? "try" : "hold", true);
        pthread_mutex_lock(&renewer.lock);
        trial->is_announced = code == CLI_OK;
        trial->is_trying = tries;
        pthread_mutex_unlock(&renewer.lock);
    }
    return code;
}

static int try_all(struct site *site, bool deferred)
{
    int code = announce_all(site, deferred, true);
    for (struct site_entry *entry = site->entries; code == CLI_OK && entry < site->entries + site->count; entry++) {
        site_focus(site, entry, "");
        if (is_announced(entry) && entry->trial->is_deferred == deferred)
            code = verdicts_await(site, entry, 0);
    }
    return code;
}

static bool has_code(const struct site_entry *entry)
{
    return (entry->section == &site_lambdas || entry->section == &site_graphs) && site_changes(entry);
}

static bool pins(const json_t *manifest, const char *key)
{
    char why[LAMBDA_PINS_ERROR_BYTES];
    json_auto_t *found = lambda_pins_read(json_object_get(manifest, LAMBDA_PINS), why);
    return json_object_get(found, key) != NULL;
}

/* An upload chooses its pinned versions, so those must be stored before it. */
static bool is_pinned(const struct site *site, const char *key)
{
    bool found = false;
    for (const struct site_entry *entry = site->entries; entry < site->entries + site->count; entry++) {
        const json_t *vertices = has_code(entry) ? json_object_get(entry->fields, "vertices") : NULL;
        found |= has_code(entry) && pins(entry->fields, key);
        for (size_t i = 0; i < json_array_size(vertices); i++)
            found |= pins(json_array_get(vertices, i), key);
    }
    return found;
}

static bool gets_new_version(const struct site *site, const json_t *lambda)
{
    for (const struct site_entry *entry = site->entries; entry < site->entries + site->count; entry++)
        if (has_code(entry) && verdicts_concern(site, entry, lambda))
            return true;
    return false;
}

/* Gives a trial to each changed object that a running lambda declares. True: one of those lambdas changes too. */
static bool find_models(struct site *site, const json_t *lambdas)
{
    bool with_code = false;
    for (struct site_entry *entry = site->entries; entry < site->entries + site->count; entry++) {
        const bool changes = entry->section == &site_objects && site_changes(entry);
        for (size_t i = 0; changes && i < json_array_size(lambdas); i++) {
            if (!verdicts_concern(site, entry, json_array_get(lambdas, i)))
                continue;
            entry->trial = entry->trial ?: cli_must(calloc(1, sizeof(*entry->trial)));
            with_code |= gets_new_version(site, json_array_get(lambdas, i));
        }
    }
    return with_code;
}

int trials_begin(struct site *site)
{
    struct site_entry *const end = site->entries + site->count;
    json_auto_t *lambdas = NULL;
    bool changes = false, uploads = false;
    for (const struct site_entry *entry = site->entries; entry < end; entry++)
        changes |= entry->section == &site_objects && site_changes(entry);
    site_focus(site, NULL, "");
    int code = changes ? verdicts_list(site, &lambdas) : CLI_OK;
    const bool with_code = find_models(site, lambdas);
    uint64_t rollout_ns = 0;
    for (struct site_entry *entry = site->entries; code == CLI_OK && entry < end; entry++) {
        if (entry->trial == NULL)
            continue;
        site_focus(site, entry, "");
        entry->trial->rollout_ns = rollout_ns = rollout_ns ?: cli_cluster_time(&site->common);
        code = upload(site, entry);
        entry->trial->has_code = with_code;
        entry->trial->is_deferred = with_code && entry->trial->upload.id[0] != '\0' && !is_pinned(site, entry->name);
        uploads = true;
    }
    if (code != CLI_OK || !uploads)
        return code;
    atomic_store(&renewer.runs, true);
    if (pthread_create(&renewer.thread, NULL, renew, site) != 0)
        cli_must(NULL);
    code = announce_all(site, false, false);
    code = code == CLI_OK ? try_all(site, false) : code;
    code = code == CLI_OK ? announce_all(site, true, false) : code;
    for (const struct site_entry *entry = site->entries; entry < end; entry++)
        site->defers |= entry->trial != NULL && entry->trial->is_deferred;
    return code;
}

bool trials_defer(const struct site *site, const struct site_entry *entry)
{
    return site->defers && entry->trial != NULL && entry->trial->is_deferred;
}

int trials_resume(struct site *site)
{
    int code = CLI_OK;
    for (struct site_entry *entry = site->entries; code == CLI_OK && entry < site->entries + site->count; entry++) {
        site_focus(site, entry, "");
        if (has_code(entry))
            code = verdicts_await(site, entry, clock_monotonic_ns() + CODE_WAIT_NS);
    }
    site->defers = false;
    return code == CLI_OK ? try_all(site, true) : code;
}

void trials_end(const struct site *site, const struct site_entry *entry, bool is_down)
{
    struct remote remote = {.common = &site->common, .down = is_down};
    if (entry->trial == NULL)
        return;
    pthread_mutex_lock(&renewer.lock);
    if (entry->trial->is_announced && !is_down)
        (void)announce(site, entry, "end", false);
    entry->trial->is_announced = false;
    pthread_mutex_unlock(&renewer.lock);
    remote_upload_abort(&remote, entry->name, &entry->trial->upload); /* refused if a large version has its chunks */
}

void trials_finish(struct site *site, bool is_down)
{
    for (const struct site_entry *entry = site->entries; entry < site->entries + site->count; entry++)
        trials_end(site, entry, is_down);
    if (atomic_exchange(&renewer.runs, false))
        (void)pthread_join(renewer.thread, NULL);
}
