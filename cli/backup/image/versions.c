#include "cli/backup/image/versions.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/backup/backup_chain.h"
#include "cli/backup/backup_lambdas.h"
#include "cli/backup/backup_site.h"
#include "cli/backup/image/backlog.h"
#include "cli/backup/image/earlier_run.h"
#include "cli/backup/image/load.h"
#include "cli/backup/image/removed.h"
#include "cli/common/http.h"
#include "cli/common/temporary.h"
#include "core/base/clock.h"
#include "protocol/backup/removals.h"
#include "protocol/map/takeover.h"

#define SILENCE_SECONDS 600

/* A copy of versions on its way from the temporary store into a file. */
struct download {
    const struct cli_common *common;
    const json_t *facts; /* the image's */
    const struct image_chain *chain;
    uint8_t id[BACKUP_ID_BYTES];
    FILE *out;
    struct backup_stream stream;
    struct backup_lambdas lambdas;
    json_t *backlog; /* not NULL: the time to restore is `at`, before the copy's */
    uint64_t at;
    struct backup_progress progress;
    bool ended;
};

/* --- Selectors, which the temporary store lacks because its one node cannot match them all --- */

static void copy_selector(json_t *to, const json_t *from)
{
    json_t *selector = json_object_get(from, "selector");
    if (selector != NULL)
        (void)json_object_set(to, "selector", selector);
}

static void add_selectors(json_t *content, const json_t *map)
{
    const json_t *pools = json_object_get(content, "pools"), *lambdas = json_object_get(content, "lambdas");
    const json_t *graphs = json_object_get(content, "graphs");
    for (size_t i = 0; i < json_array_size(pools); i++) {
        json_t *pool = json_array_get(pools, i);
        copy_selector(pool, backup_site_find(json_object_get(map, "pools"), "prefix", pool));
    }
    for (size_t i = 0; i < json_array_size(lambdas); i++) {
        json_t *lambda = json_array_get(lambdas, i);
        const json_t *original = backup_site_find(json_object_get(map, "lambdas"), "name", lambda);
        json_auto_t *serving = json_loads(backup_text(original, "serving"), 0, NULL);
        copy_selector(lambda, original);
        copy_selector(json_object_get(lambda, "canary"), json_object_get(original, "canary"));
        copy_selector(json_object_get(lambda, TAKEOVER_SERVING), serving);
    }
    for (size_t i = 0; i < json_array_size(graphs); i++) {
        json_t *graph = json_array_get(graphs, i);
        json_t *document = json_object_get(backup_site_find(json_object_get(map, "graphs"), "name", graph), "document");
        if (document != NULL)
            (void)json_object_set(graph, "document", document);
    }
}

/* --- The copy --- */

/* The restore lifts those that an earlier run has brought. */
static json_t *quotas_of(const struct image_chain *chain)
{
    json_t *all = cli_must(json_array());
    for (size_t i = 0; i < chain->length; i++)
        (void)json_array_extend(all, json_object_get(json_object_get(chain->images[i].facts, "map"), "quotas"));
    return all;
}

static bool write_block(struct download *self, const struct backup_block *block, const void *body, size_t size)
{
    struct backup_block head = *block;
    memcpy(head.id, self->id, sizeof(head.id));
    self->ended = block->kind == BACKUP_END;
    backup_progress_add(&self->progress, block);
    return backup_block_write(self->common, self->out, &head, body, size);
}

static bool take_block(void *arg, const struct backup_block *block, const uint8_t *body)
{
    struct download *self = arg;
    char id[BACKUP_ID_TEXT_BYTES];
    if (block->kind == BACKUP_LAMBDAS)
        backup_lambdas_take(&self->lambdas, body, block->body_size, 0);
    if (block->kind == BACKUP_LAMBDAS && self->backlog != NULL)
        image_backlog_take_state(self->backlog, body, block->body_size, self->at);
    if (block->kind != BACKUP_BEGIN)
        return write_block(self, block, body, block->body_size);
    json_auto_t *begin = cli_must(json_loadb((const char *)body, block->body_size, 0, NULL));
    backup_id_text(self->id, id);
    (void)json_object_set_new(begin, "id", json_string(id));
    add_selectors(json_object_get(begin, "content"), json_object_get(self->facts, "map"));
    (void)json_object_set_new(json_object_get(begin, "content"), REMOVALS_MEMBER, image_removals(self->facts));
    (void)json_object_set_new(begin, "image_quotas", quotas_of(self->chain));
    backup_lambdas_start(&self->lambdas, begin);
    char *text = cli_must(json_dumps(begin, JSON_COMPACT));
    const bool good = write_block(self, block, text, strlen(text));
    free(text);
    return good;
}

static bool on_data(void *arg, const char *data, size_t size)
{
    struct download *self = arg;
    return backup_stream_feed(&self->stream, self->common, data, size, take_block, self);
}

static bool on_image_data(void *arg, const char *data, size_t size)
{
    struct download *self = arg;
    self->ended = fwrite(data, 1, size, self->out) == size; /* whoever reads the file checks its end */
    return self->ended;
}

static int download(struct download *self, const char *path, const char *query, http_sink sink)
{
    struct http_answer answer = {0};
    struct http_request request = {
        .method = "GET", .path = query, .silence_s = SILENCE_SECONDS, .sink = sink, .arg = self};
    self->out = fopen(path, "we");
    if (self->out == NULL) {
        cli_complain(self->common, "%s: %s", path, strerror(errno));
        return CLI_ERROR;
    }
    const int code = http_call(self->common, &request, &answer);
    http_answer_free(&answer);
    return fclose(self->out) == 0 && code == CLI_OK && self->ended ? CLI_OK : CLI_ERROR;
}

/* --- The temporary store --- */

/* A paused store runs no lambda, mirror or monitor of inputs, and removes no version. */
static int fill_store(const struct cli_common *store, const struct image_chain *chain, size_t length)
{
    struct image_load load = {.store = store, .omit = "selectors", .progress.verb = "unpacked"};
    int code = image_load_begin(&load, backup_text(chain->images[0].facts, "id"), &chain->images[length - 1].first);
    if (load.mismatch != NULL)
        cli_complain(store, "%s", load.mismatch);
    if (code == CLI_OK)
        code = image_load_chain(&load, chain, length);
    if (code == CLI_OK)
        code = image_load_end(&load, true);
    image_load_free(&load);
    return code;
}

/* Makes a copy as of the chain's first `length` images, and leaves the store running. Its clock starts at `now_ns`, or
 * at the images' time if that is later. `path` is `copy` or `earlier`. `empty`, unless NULL, gets the image of the
 * store before the copy. `uploaded_ns` gets the time of the newest lambda. */
static int copy_images(struct image_versions *self, const struct image_chain *chain, size_t length, uint64_t now_ns,
                       const char *path, const char *empty, uint64_t *uploaded_ns)
{
    const json_t *facts = chain->images[length - 1].facts;
    const bool is_last = path == self->copy;
    const bool between = self->at != 0 && self->at < backup_time(facts, "at_ns");
    const bool history = is_last ? self->objects || between : self->overlap.is_needed || self->revived != NULL;
    struct download copy = {
        .common = &self->scratch->store, .facts = facts, .chain = chain, .at = self->at, .progress.verb = "copied"};
    struct bytes query = {0};
    memcpy(copy.id, chain->images[0].first.data + offsetof(struct backup_block, id), sizeof(copy.id));
    cli_must_status(bytes_printf(&query, "/v1/backup?image=false&history=%s&lambdas=%s", history ? "true" : "false",
                                 self->lambdas ? "true" : "false"));
    cli_query(&query, "at", backup_text(facts, "at_ns"));
    const uint64_t start_ns = MAX(now_ns, backup_time(facts, "at_ns"));
    int code = scratch_start_store(self->scratch, self->common, start_ns) ? CLI_OK : CLI_ERROR;
    if (code == CLI_OK && empty != NULL)
        code = download(&(struct download){.common = copy.common}, empty, "/v1/backup", on_image_data);
    if (code == CLI_OK)
        code = fill_store(copy.common, chain, length);
    if (code == CLI_OK && is_last && self->lambdas)
        code = image_backlog_fetch(copy.common, self->at, &self->backlog);
    copy.backlog = is_last && between ? self->backlog : NULL;
    if (code == CLI_OK) {
        code = download(&copy, path, cli_text(&query), on_data);
        backup_progress(&copy.progress, true);
    }
    if (code != CLI_OK)
        cli_complain(
            self->common,
            "the temporary store has failed. It needs at least twice the size of the backups in %s; set TMPDIR to use "
            "another folder",
            temporary_folder());
    *uploaded_ns = copy.lambdas.newest_ns;
    backup_lambdas_free(&copy.lambdas);
    bytes_free(&copy.stream.pending);
    bytes_free(&query);
    return code == CLI_OK ? CLI_OK : CLI_ERROR;
}

static const json_t *lambdas_of(const json_t *facts)
{
    return json_object_get(json_object_get(facts, "map"), "lambdas");
}

/* For a time between two images. The restore takes the lambdas of the earlier one if they have changed since then. */
static void compare_lambdas(struct image_versions *self, const struct image_chain *chain, uint64_t uploaded_ns)
{
    const json_t *before = lambdas_of(chain->images[chain->length - 2].facts);
    const json_t *after = lambdas_of(image_chain_last(chain));
    for (size_t i = 0; image_backlog_has_changed(self->backlog) && i < json_array_size(before); i++)
        self->lacks_lambda |= backup_site_find(after, "name", json_array_get(before, i)) == NULL;
    for (size_t i = 0; (self->lacks_lambda || uploaded_ns > self->at) && i < json_array_size(after); i++)
        if (backup_site_find(before, "name", json_array_get(after, i)) == NULL)
            image_backlog_drop(self->backlog, backup_text(json_array_get(after, i), "name"));
}

static bool is_between(const struct image_versions *self, const struct image_chain *chain)
{
    return self->at != 0 && self->at < backup_time(image_chain_last(chain), "at_ns") && chain->length > 1;
}

/* The temporary store has the earlier image if `has_revived`, and else the last one. */
static int check_earlier_run(const struct image_versions *self, const json_t *last, bool has_revived)
{
    const struct earlier_run_scope scope = {
        .image_ns = backup_time(last, "at_ns"), .at = self->at, .revived = self->revived, .has_revived = has_revived};
    return self->continues ? earlier_run_check(self->common, &self->scratch->store, &scope) : CLI_OK;
}

static int copy_chain(struct image_versions *self, const struct image_chain *chain, uint64_t *uploaded_ns)
{
    uint64_t target_ns = 0;
    int code = self->objects ? earlier_run_is_possible(self->common, &self->continues, &target_ns) : CLI_OK;
    const bool continues = self->continues;
    char *empty = continues ? scratch_path(self->scratch, self->common, "empty.sluice") : NULL;
    /* The target refuses an image from its own future, and this machine's clock may be ahead. */
    if (code == CLI_OK)
        code = copy_images(self, chain, chain->length, continues ? target_ns : clock_realtime_ns(), self->copy, empty,
                           uploaded_ns);
    if (code == CLI_OK && self->lambdas && is_between(self, chain))
        compare_lambdas(self, chain, *uploaded_ns);
    if (code == CLI_OK && self->objects && !self->skip_backlog)
        code = image_backlog_check(self->common, self->backlog);
    if (code == CLI_OK && continues)
        code = earlier_run_discard(self->common, backup_text(chain->images[0].facts, "id"), empty);
    if (code == CLI_OK)
        code = check_earlier_run(self, image_chain_last(chain), false);
    scratch_stop_store(self->scratch);
    free(empty);
    return code;
}

static const json_t *pools_of(const json_t *facts)
{
    return json_object_get(json_object_get(facts, "map"), "pools");
}

/* The map does not record when these were removed. They have no objects. */
static void name_removed_triggers(const struct image_versions *self, const json_t *earlier, const json_t *last)
{
    for (size_t i = 0; i < json_array_size(pools_of(earlier)); i++) {
        const json_t *pool = json_array_get(pools_of(earlier), i);
        if (strcmp(backup_text(pool, "kind"), "trigger") == 0 &&
            strcmp(backup_text(backup_site_find(pools_of(last), "prefix", pool), "kind"), "trigger") != 0)
            cli_complain(self->common,
                         "the trigger pool \"%s\" was removed at an unknown time after the backup of %s; create it "
                         "again if you need it",
                         backup_text(pool, "prefix"), backup_text(earlier, "at"));
    }
}

static int revive_pools(struct image_versions *self)
{
    char *later = self->copy;
    self->copy = scratch_path(self->scratch, self->common, "merged.sluice");
    const bool good = image_removed_merge(self->common, self->revived, self->earlier, later, self->copy);
    (void)remove(later);
    free(later);
    return good ? CLI_OK : CLI_ERROR;
}

/* The image before the time to restore is the last of the chain's first `length`. */
static int copy_earlier(struct image_versions *self, const struct image_chain *chain, size_t length, const json_t *last)
{
    uint64_t uploaded_ns = 0;
    self->earlier = scratch_path(self->scratch, self->common, "earlier.sluice");
    int code = copy_images(self, chain, length, clock_realtime_ns(), self->earlier, NULL, &uploaded_ns);
    if (code == CLI_OK && self->revived != NULL)
        code = check_earlier_run(self, last, true);
    scratch_stop_store(self->scratch);
    return code == CLI_OK && self->revived != NULL ? revive_pools(self) : code;
}

static int extract_between(struct image_versions *self, const struct image_chain *chain)
{
    const json_t *last = image_chain_last(chain);
    const json_t *previous = chain->images[chain->length - 2].facts;
    uint64_t uploaded_ns = 0;
    if (self->objects) {
        name_removed_triggers(self, previous, last);
        self->revived = image_removed_find(previous, last, self->at);
    }
    const int code = copy_chain(self, chain, &uploaded_ns);
    if (code != CLI_OK)
        return code;
    self->overlap = (struct image_overlap){.common = self->common, .at = self->at};
    if (self->objects && image_overlap_find(&self->overlap, self->copy, previous, last) != CLI_OK)
        return CLI_ERROR;
    /* A lambda or a policy from after that time may be the mistake that is being undone. */
    if (json_equal(pools_of(previous), pools_of(last)) && uploaded_ns <= self->at && !self->lacks_lambda &&
        !self->overlap.is_needed)
        return CLI_OK;
    return copy_earlier(self, chain, chain->length - 1, last);
}

/* The previous chain gives only removed pools. If it cannot be read, the restore names them. */
static int extract_from_last(struct image_versions *self, const struct image_chain *chain)
{
    const json_t *last = image_chain_last(chain);
    struct image_chain before = {0};
    uint64_t uploaded_ns = 0;
    if (self->before.count > 0 && image_removes_after(last, self->at) &&
        image_chain_read(&before, self->common, self->before.items, self->before.count, 0))
        self->revived = image_removed_find(image_chain_last(&before), last, self->at);
    int code = copy_chain(self, chain, &uploaded_ns);
    if (code == CLI_OK && before.length > 0 && self->revived != NULL)
        code = copy_earlier(self, &before, before.length, last);
    free(self->earlier);
    self->earlier = NULL;
    image_chain_free(&before);
    return code;
}

int image_versions_extract(struct image_versions *self, const struct image_chain *chain)
{
    self->copy = scratch_path(self->scratch, self->common, "versions.sluice");
    if (self->copy == NULL)
        return CLI_ERROR;
    return is_between(self, chain) ? extract_between(self, chain) : extract_from_last(self, chain);
}

void image_versions_free(struct image_versions *self)
{
    free(self->copy);
    free(self->earlier);
    json_decref(self->backlog);
    json_decref(self->revived);
    image_overlap_free(&self->overlap);
}
