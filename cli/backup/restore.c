/* restore: backups back into an empty store, whatever its size. */
#include <stdlib.h>
#include <string.h>

#include "cli/backup/backup_owner.h"
#include "cli/backup/image/backlog.h"
#include "cli/backup/image/restore.h"
#include "cli/backup/restore.h"
#include "cli/backup/restore_keys.h"
#include "cli/common/http.h"
#include "core/base/clock.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/backup/restored_order.h"

#define SILENCE_SECONDS 600 /* the store may have to examine every key before a restore continues */
/* It exists while pools wait for their retention. Without it, a repeated restore could not tell them from pools whose
 * retention the operator has removed. */
#define DEFERRAL_KEY "_sluice/restore"

enum {
    OPTION_AT = 256,
    OPTION_NO_LAMBDAS,
    OPTION_ONLY_LAMBDAS,
    OPTION_NO_SELECTORS,
    OPTION_NO_HOLDS,
    OPTION_NO_TOKENS,
    OPTION_NO_MIRRORS,
    OPTION_NO_INPUTS,
    OPTION_SKIP_BACKLOG
};

struct restore {
    struct cli_common common;
    char at_text[CLI_TIME_BYTES];
    uint64_t at; /* 0: everything */
    bool no_lambdas, only_lambdas, no_selectors, skip_backlog;
    char **paths;
    size_t path_count;

    struct backup_chain chain;
    uint64_t last_at; /* of the last backup in a chain of files */
    json_t *begins;   /* of the backups so far */
    json_t *trimmed;  /* by prefix, the pools whose past cutoffs remove restored history */
    /* A run is what the store admits at once: a chain of files, or one backup of a stream. It is named after its first
     * backup. */
    char run[BACKUP_ID_TEXT_BYTES];
    struct backup_lambdas lambdas, earlier; /* of the latest backup and of the one before */
    struct backup_notes notes;
    struct restore_keys keys;
    struct restore_site site;
    bool finishing; /* an earlier run has left only the lambdas and deferred retention; implies only_lambdas */
    bool known;     /* the current backup is a link of the chain, not one of a stream */
    struct backup_progress progress;
    struct restore_images images;
};

static const struct argp_option restore_options[] = {
    {"at", OPTION_AT, "TIME", 0, "Restore the store as it was at TIME (default: the latest backup)", 0},
    {"no-lambdas", OPTION_NO_LAMBDAS, NULL, 0, "Leave out lambdas, graphs and signing keys", 0},
    {"only-lambdas", OPTION_ONLY_LAMBDAS, NULL, 0,
     "Install only lambdas, graphs and signing keys; the store may have data", 0},
    {"no-selectors", OPTION_NO_SELECTORS, NULL, 0,
     "Leave out the selectors of pools and lambdas, for a cluster whose nodes lack those labels", 0},
    {"no-holds", OPTION_NO_HOLDS, NULL, 0, "Leave out holds, and the versions that only they keep", 0},
    {"no-tokens", OPTION_NO_TOKENS, NULL, 0, "Leave out the stored tokens", 0},
    {"no-mirrors", OPTION_NO_MIRRORS, NULL, 0, "Leave out the mirrors", 0},
    {"no-inputs", OPTION_NO_INPUTS, NULL, 0, "Leave out inputs and expectations, so that no silence is reported", 0},
    {"skip-backlog", OPTION_SKIP_BACKLOG, NULL, 0, "Go on without the waiting events that cannot be restored", 0},
    {0},
};

static error_t parse_restore(int key, char *arg, struct argp_state *state)
{
    struct restore *self = state->input;
    switch (key) {
    case OPTION_AT:
        cli_store_time(state, arg, self->at_text);
        return 0;
    case OPTION_NO_LAMBDAS:
        self->no_lambdas = true;
        return 0;
    case OPTION_ONLY_LAMBDAS:
        self->only_lambdas = true;
        return 0;
    case OPTION_NO_SELECTORS:
        self->no_selectors = true;
        return 0;
    case OPTION_NO_HOLDS:
        self->site.no_holds = true;
        return 0;
    case OPTION_NO_TOKENS:
        self->site.no_tokens = true;
        return 0;
    case OPTION_NO_MIRRORS:
        self->site.no_mirrors = true;
        return 0;
    case OPTION_NO_INPUTS:
        self->site.no_inputs = true;
        return 0;
    case OPTION_SKIP_BACKLOG:
        self->skip_backlog = true;
        return 0;
    case ARGP_KEY_ARGS:
        self->paths = state->argv + state->next;
        self->path_count = (size_t)(state->argc - state->next);
        return 0;
    case ARGP_KEY_END:
        if (self->path_count == 0)
            argp_error(state, "expected a folder of backups, or files, or - for standard input");
        if (self->no_lambdas && self->only_lambdas)
            argp_error(state, "--no-lambdas and --only-lambdas exclude each other");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* --- Deferred retention --- */

static long call_deferral(const struct restore *self, const char *method, const json_t *body, json_t **out)
{
    return restore_site_call(&self->site, (struct restore_call){.method = method,
                                                                .route = "/v1/objects/",
                                                                .name = DEFERRAL_KEY,
                                                                .body = body,
                                                                .quiet = {404, body == NULL ? 403 : 0},
                                                                .out = out});
}

static json_t *deferral_of(const struct restore *self)
{
    return cli_must(
        json_pack("{s:s, s:I}", "backup", backup_text(restore_last(self->begins), "id"), "at", (json_int_t)self->at));
}

/* --- Runs --- */

static uint64_t until(const struct restore *self, uint64_t backup_at)
{
    return self->at != 0 && self->at < backup_at ? self->at : backup_at;
}

/* `name` and `id`: the parameter that links the run to another backup; an empty ID is left out. */
static int send_step(struct restore *self, const char *step, uint64_t until_ns, bool final, const char *name,
                     const char *id)
{
    struct http_answer answer = {0};
    struct bytes path = {0};
    cli_must_status(bytes_printf(&path, "/v1/restore?step=%s&until=%llu&final=%s", step, (unsigned long long)until_ns,
                                 final ? "true" : "false"));
    cli_query(&path, "backup", self->run);
    cli_query(&path, name, id[0] != '\0' ? id : NULL);
    struct http_request request = {
        .method = "POST", .path = cli_text(&path), .repeatable = true, .silence_s = SILENCE_SECONDS, .quiet = {409}};
    int code = http_call(&self->common, &request, &answer);
    if (answer.status == 409) {
        /* The overdue windows of an earlier run may have written. */
        self->finishing = json_array_size(self->begins) == 0 && call_deferral(self, "GET", NULL, NULL) == 200;
        self->only_lambdas = self->finishing;
        if (self->finishing)
            code = CLI_OK;
        else
            http_complain(&self->common, &request, &answer, CURLE_OK);
    }
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int begin_run(struct restore *self, const json_t *begin, const char *since, uint64_t last_at, bool final)
{
    snprintf(self->run, sizeof(self->run), "%s", backup_text(begin, "id"));
    return send_step(self, "begin", until(self, last_at), final, "since", since);
}

static int end_run(struct restore *self, bool final)
{
    const json_t *begin;
    const char *whole = "";
    uint64_t at = 0;
    size_t i;
    json_array_foreach(self->begins, i, begin)
    {
        at = backup_time(begin, "at_ns");
        if (until(self, at) == at)
            whole = backup_text(begin, "id");
    }
    return send_step(self, "end", until(self, at), final, "last", whole);
}

/* --- Blocks --- */

static int send_block(void *arg, const struct backup_block *block, const struct bytes *body, uint64_t cut)
{
    struct restore *self = arg;
    struct http_answer answer = {0};
    struct bytes path = {0}, whole = {0};
    cli_must_status(bytes_reserve(&whole, sizeof(*block) + body->size));
    cli_must_status(bytes_append(&whole, block, sizeof(*block)));
    cli_must_status(bytes_append(&whole, body->data, body->size));
    cli_must_status(bytes_printf(&path, "/v1/restore?cut=%llu", (unsigned long long)cut));
    cli_query(&path, "backup", self->run);
    cli_query(&path, "all_keys", self->chain.all_keys ? "true" : NULL);
    struct http_request request = {.method = "POST",
                                   .path = cli_text(&path),
                                   .what = self->chain.file.path,
                                   .body = whole.data,
                                   .body_size = whole.size,
                                   .repeatable = true};
    http_add(&self->common, &request, "Content-Type", "application/vnd.sluice.backup");
    const int code = http_call(&self->common, &request, &answer);
    http_answer_free(&answer);
    bytes_free(&path);
    bytes_free(&whole);
    return code;
}

/* A key that lacks all its versions up to the restored time leaves no trace, even if it was never deleted. */
static void presume_incomplete(const struct restore *self, json_t *notes)
{
    const uint64_t after = until(self, backup_time(self->chain.file.begin, "at_ns")) + 1;
    json_t *pools = self->notes.incomplete;
    for (void *at = json_object_iter(pools); at != NULL; at = json_object_iter_next(pools, at))
        if (json_is_true(json_object_iter_value(at))) {
            json_array_append_new(notes,
                                  cli_must(json_pack("{s:s, s:o, s:[], s:o}", "note", VANISHED_NOTE, "folder",
                                                     vanished_folder(json_object_iter_key(at)), "except", "time_ns",
                                                     json_sprintf("%llu", (unsigned long long)after))));
            json_object_iter_set_new(pools, at, json_false()); /* the chain's later backups lack nothing */
        }
}

static int send_presumed_notes(struct restore *self)
{
    const struct backup_chain *chain = &self->chain;
    json_auto_t *notes = cli_must(vanished_presume(chain->file.begin, chain->gaps));
    presume_incomplete(self, notes);
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < json_array_size(notes); i++) {
        if (!backup_chain_heeds(chain, json_array_get(notes, i)))
            continue;
        char *text = cli_must(json_dumps(json_array_get(notes, i), JSON_COMPACT));
        const struct bytes body = {.data = (uint8_t *)text, .size = strlen(text)};
        const struct backup_block block =
            backup_block_make(BACKUP_NOTE, chain->file.block.id, chain->file.block.number, text, body.size, 0);
        code = send_block(self, &block, &body, 0);
        free(text);
    }
    return code;
}

static int send_versions(struct restore *self, const struct backup_file *file)
{
    int code = send_block(self, &file->block, &file->body, self->chain.cut);
    restore_count_trimmed(self->trimmed, file);
    self->progress.versions += file->block.count;
    self->progress.bytes += sizeof(file->block) + file->body.size;
    backup_progress(&self->progress, false);
    return code;
}

/* Call it right after the step "begin", in which the gateway checks that no client has written to the store. */
static int clear_pool(const struct restore *self, const char *pool)
{
    int code = restore_pools_clear(&self->common, pool);
    if (code != CLI_OK)
        cli_complain(&self->common, "a backup replaces the pool \"%s\", which cannot be emptied here", pool);
    (void)json_object_del(self->trimmed, pool);
    return code;
}

static int begin_site(struct restore *self, const json_t *begins)
{
    int code = restore_site_begin(&self->site, begins);
    self->chain.drops_held = self->site.hold_count == 0;
    return code;
}

/* Begins the run, unless this store's retention forbids it. A store with a deferral may have been in use since. Its
 * cutoffs then do not matter, because it takes no more versions. */
static int begin_checked(struct restore *self, const json_t *begins, const json_t *first, json_t *early)
{
    const bool files = early != NULL, may_finish = call_deferral(self, "GET", NULL, NULL) == 200;
    int code = may_finish ? CLI_OK : restore_shared_check(&self->chain, begins, early);
    if (code == CLI_OK)
        code = files ? begin_run(self, first, "", self->last_at, true)
                     : begin_run(self, first, backup_text(first, "since"), backup_time(first, "at_ns"), false);
    if (code != CLI_OK || self->finishing)
        return code;
    if (may_finish)
        code = restore_shared_check(&self->chain, begins, early);
    const bool whole = backup_text(first, "since")[0] == '\0';
    return code == CLI_OK ? restore_find_trimmed(&self->common, restore_last(begins), whole, self->trimmed) : code;
}

/* Pools of later backups are created first: afterwards the enclosing pool might hold versions under their prefixes. */
static int begin_files(struct restore *self)
{
    const struct backup_chain *chain = &self->chain;
    json_auto_t *begins = cli_must(json_array()), *early = cli_must(json_array());
    for (size_t i = 0; i < chain->length; i++)
        json_array_append_new(begins, restore_begin_dup(chain->links[i]->begin, !self->no_selectors));
    /* The root pool cannot be emptied. Under this name, a store that has what came before its replacement refuses. */
    int code = begin_checked(self, begins, chain->links[backup_chain_replaces(chain, "")]->begin, early);
    if (self->finishing)
        return code;
    for (size_t i = 0; code == CLI_OK && i < json_array_size(early); i++)
        code = restore_shared_put(&self->common, json_string_value(json_array_get(early, i)));
    for (void *at = json_object_iter(chain->replaced); code == CLI_OK && at != NULL;
         at = json_object_iter_next(chain->replaced, at))
        if (json_object_iter_key(at)[0] != '\0')
            code = clear_pool(self, json_object_iter_key(at));
    for (size_t i = 0; code == CLI_OK && i < chain->length; i++)
        code = restore_pools_create(chain, i, json_array_get(begins, i));
    return code == CLI_OK ? begin_site(self, begins) : code;
}

/* A backup that was not known in advance: from standard input, or appended to a file. */
static int begin_streamed(struct restore *self, const json_t *begin)
{
    int code = self->run[0] != '\0' ? end_run(self, false) : CLI_OK;
    json_auto_t *begins = cli_must(json_copy(self->begins));
    json_array_append_new(begins, cli_must(json_deep_copy(begin)));
    if (code == CLI_OK)
        code = begin_checked(self, begins, begin, NULL);
    return code == CLI_OK && !self->finishing ? restore_pools_create(&self->chain, self->chain.length, begin) : code;
}

static int take_begin(struct restore *self, const json_t *original)
{
    const struct backup_chain *chain = &self->chain;
    self->known = chain->links != NULL && json_equal(original, chain->links[chain->next - 1]->begin);
    json_t *begin = restore_begin_dup(original, !self->no_selectors);
    int code = self->known || self->only_lambdas ? CLI_OK : begin_streamed(self, begin);
    json_array_append_new(self->begins, begin);
    if (code == CLI_OK && !self->known && !self->only_lambdas)
        code = begin_site(self, self->begins);
    if (!self->only_lambdas || self->finishing)
        backup_notes_take_removals(&self->notes, &self->common, begin, self->at);
    if (!json_equal(begin, original))
        restore_site_omit(&self->site, "the selectors of pools and lambdas: --no-selectors");
    backup_lambdas_free(&self->earlier);
    self->earlier = self->lambdas;
    self->lambdas = (struct backup_lambdas){.keep = true};
    backup_lambdas_start(&self->lambdas, begin);
    return code;
}

static int take_note(struct restore *self, const json_t *note)
{
    const char *pool = backup_text(note, "pool");
    backup_notes_take(&self->notes, &self->common, note, self->at);
    if (backup_note_is(note, "unheld") && self->site.hold_count > 0)
        restore_site_omit(&self->site, "held objects of the pool \"%s\", which the original store had lost",
                          backup_text(note, "prefix"));
    if (self->chain.file.block.kind == BACKUP_KEYS && !self->finishing)
        return restore_keys_take(&self->keys);
    if (backup_note_is(note, VANISHED_NOTE) && !self->finishing)
        return send_block(self, &self->chain.file.block, &self->chain.file.body, 0);
    if (!backup_note_is(note, "replaced") || self->known || self->finishing)
        return CLI_OK;
    if (pool[0] != '\0') {
        /* The run may have begun hours ago. As a final step, this also refuses a store that has a later backup. */
        const json_t *begin = self->chain.file.begin;
        int code = begin_run(self, begin, backup_text(begin, "since"), backup_time(begin, "at_ns"), true);
        if (code == CLI_OK)
            code = clear_pool(self, pool);
        return code == CLI_OK ? begin_site(self, self->begins) : code;
    }
    cli_complain(&self->common,
                 "the backup of %s replaces the root pool; restore its chain from separate files into an empty store",
                 backup_text(self->chain.file.begin, "at"));
    return CLI_ERROR;
}

static int take_blocks(struct restore *self)
{
    const struct backup_file *file = &self->chain.file;
    int more = 1, code = CLI_OK;
    while (code == CLI_OK && (more = backup_chain_next(&self->chain)) == 1) {
        if (self->at != 0 && self->at <= backup_time(self->chain.previous, "at_ns"))
            continue; /* the rest of a stream is later than --at */
        if (file->block.kind == BACKUP_BEGIN)
            code = take_begin(self, file->begin);
        else if (backup_chain_note(&self->chain) != NULL && (!self->only_lambdas || self->finishing))
            code = take_note(self, file->note);
        else if (file->block.kind == BACKUP_LAMBDAS && !self->no_lambdas)
            backup_lambdas_take(&self->lambdas, file->body.data, file->body.size, self->at);
        else if (file->block.kind == BACKUP_END && !self->only_lambdas)
            code = send_presumed_notes(self);
        else if ((file->block.count > 0 || self->chain.chunk_wanted) && !self->only_lambdas)
            code = send_versions(self, file);
    }
    if (code == CLI_OK && more == 0 && self->at > backup_time(self->chain.previous, "at_ns")) {
        cli_complain(&self->common, "no backup here reaches that time; the last is of %s",
                     backup_text(self->chain.previous, "at"));
        return CLI_ERROR;
    }
    return code != CLI_OK ? code : more == 0 ? CLI_OK : CLI_ERROR;
}

/* --- The whole --- */

/* A backup has the lambdas of the moment at which it was made. Code uploaded after --at may be the mistake. */
static bool lambdas_too_new(const struct restore *self)
{
    return self->at != 0 && (self->lambdas.newest_ns > self->at || self->images.versions.lacks_lambda);
}

static const struct backup_lambdas *chosen_lambdas(const struct restore *self)
{
    return lambdas_too_new(self) && backup_lambdas_list(&self->earlier, "lambdas") != NULL ? &self->earlier
                                                                                           : &self->lambdas;
}

static int install_lambdas(struct restore *self)
{
    const struct backup_lambdas *chosen = chosen_lambdas(self);
    json_auto_t *state = NULL;
    size_t lambdas = json_array_size(backup_lambdas_list(chosen, "lambdas"));
    size_t graphs = json_array_size(backup_lambdas_list(chosen, "graphs"));
    size_t keys = json_array_size(backup_lambdas_list(chosen, "keys"));
    if (backup_lambdas_list(chosen, "lambdas") == NULL) {
        cli_complain(&self->common, "the backup of %s was made without lambdas", backup_text(chosen->begin, "at"));
        return self->only_lambdas ? CLI_ERROR : CLI_OK;
    }
    if (lambdas_too_new(self))
        cli_complain(&self->common, "a lambda was %s after that time; lambdas are taken from the backup of %s",
                     self->lambdas.newest_ns > self->at ? "uploaded" : "removed", backup_text(chosen->begin, "at"));
    if (lambdas + graphs + keys == 0)
        return CLI_OK;
    if (self->at != 0 && self->at != backup_time(chosen->begin, "at_ns") && json_object_size(chosen->state) > 0)
        cli_complain(&self->common, "the state of lambdas is that of the backup of %s, not that of the restored time",
                     backup_text(chosen->begin, "at"));
    int code = restore_defaults(&self->common, chosen);
    if (code == CLI_OK)
        code = restore_timers_suspend(&self->site, chosen, self->only_lambdas, &state);
    if (code == CLI_OK)
        code = restore_state(&self->common, state, self->only_lambdas);
    if (code == CLI_OK) {
        int installed = restore_lambdas(&self->common, chosen);
        if (installed == CLI_OK)
            installed = restore_waiting(&self->site, chosen);
        if (installed != CLI_OK && json_object_size(chosen->waiting) > 0)
            cli_complain(&self->common, "the lambdas that have waiting events stay disabled for now");
        code = restore_timers_start(&self->site, chosen);
        if (installed == CLI_OK)
            installed = restore_upcoming(&self->common, chosen);
        if (installed == CLI_OK)
            installed = restore_replacing(&self->common, chosen);
        code = installed != CLI_OK ? installed : code;
    }
    if (code == CLI_OK)
        fprintf(stderr, "installed %zu lambdas, %zu graphs and %zu signing keys\n", lambdas, graphs, keys);
    else
        cli_complain(&self->common,
                     "not all lambdas were installed; fix the cause and run sluice restore --only-lambdas");
    return code;
}

static void list_lambdas_omitted(struct restore *self)
{
    const json_t *lambdas = backup_lambdas_list(chosen_lambdas(self), "lambdas");
    const json_t *waiting = backup_site_list(chosen_lambdas(self)->begin, "waiting");
    if (self->no_lambdas || lambdas == NULL) {
        restore_site_omit(&self->site, "any lambdas, graphs and signing keys: %s",
                          self->no_lambdas ? "--no-lambdas" : "the backup does not record them");
        restore_site_omit(&self->site, "any work of lambdas: their state, their waiting and parked events, and their "
                                       "writes that were refused or not applied yet");
        return;
    }
    if (self->images.versions.backlog != NULL) {
        image_backlog_list_lost(&self->site, self->images.versions.backlog);
        return;
    }
    if (backup_lambdas_list(chosen_lambdas(self), "waiting") != NULL &&
        (self->at == 0 || self->at == backup_time(chosen_lambdas(self)->begin, "at_ns"))) {
        json_auto_t *omitted = backup_lambdas_omitted(chosen_lambdas(self));
        for (size_t i = 0; i < json_array_size(omitted); i++)
            restore_site_omit(&self->site, "%s", json_string_value(json_array_get(omitted, i)));
        return;
    }
    for (size_t i = 0; i < json_array_size(waiting); i++)
        restore_site_omit(&self->site, "the backlog of the lambda %s, which was behind or did not run",
                          backup_text(json_array_get(waiting, i), "name"));
    if (json_array_size(lambdas) > 0 && self->at != 0 && self->at < backup_time(chosen_lambdas(self)->begin, "at_ns"))
        restore_site_omit(&self->site, "any events that waited at the restored time, and ran before the next backup");
    if (json_array_size(lambdas) > 0)
        restore_site_omit(&self->site, "any runs of lambdas that were unfinished at the time of the backup");
}

/* The earlier backups of a chain have versions that the original store removed afterwards. */
static void await_retention(struct restore *self)
{
    if ((backup_text(restore_last(self->begins), "since")[0] != '\0' || self->images.versions.overlap.is_needed) &&
        !self->site.awaits_sources)
        restore_retention_await(&self->site);
}

/* Retention stays deferred until all lambdas are installed. */
static int finish_lambdas(struct restore *self, bool deferred)
{
    if (!deferred)
        await_retention(self);
    int code = self->no_lambdas ? CLI_OK : install_lambdas(self);
    if (code != CLI_OK)
        restore_timers_list_pending(&self->site, chosen_lambdas(self));
    if (code == CLI_OK && deferred) {
        restore_waiting_await(&self->site, chosen_lambdas(self), "retention");
        restore_timers_await(&self->site, chosen_lambdas(self));
        code = restore_pools_finish(&self->chain, self->begins, NULL);
        if (code == CLI_OK)
            await_retention(self);
    }
    self->site.lacks_retention = code != CLI_OK && deferred;
    if (self->site.lacks_retention)
        restore_site_omit(&self->site, "the retention of pools%s, until you repeat the restore",
                          self->chain.has_waiting ? "" : " with a lateness");
    else if (call_deferral(self, "GET", NULL, NULL) == 200 && call_deferral(self, "DELETE", NULL, NULL) != 200)
        code = CLI_ERROR;
    return code;
}

static int conclude(struct restore *self, bool deferred, bool lacks_history)
{
    const int code = finish_lambdas(self, deferred);
    const int pools = restore_pools_compare(&self->chain, self->begins, &self->site);
    const int inputs = restore_inputs(&self->site, restore_last(self->begins), !self->no_lambdas) |
                       restore_rules(&self->site, restore_last(self->begins));
    if (self->notes.incomplete != NULL || self->notes.unreadable > 0)
        restore_site_omit(&self->site, "the versions and objects that are named above, also under holds");
    list_lambdas_omitted(self);
    restore_site_print_omitted(&self->site, false);
    return code != CLI_OK ? code : lacks_history || inputs != CLI_OK ? CLI_ERROR : pools;
}

static int finish_only_lambdas(struct restore *self)
{
    json_auto_t *stored = NULL, *own = deferral_of(self);
    const long status = call_deferral(self, "GET", NULL, &stored);
    if (status != 200 && status != 404 && status != 403)
        return CLI_ERROR;
    if (!json_equal(json_object_get(stored, "of"), own)) {
        if (!self->finishing)
            return install_lambdas(self);
        cli_complain(&self->common, "the store has an unfinished restore of another backup or time; repeat that one, "
                                    "or restore into an empty store");
        return CLI_ERROR;
    }
    cli_complain(&self->common, "an earlier run has restored the versions; finishing its lambdas and retention");
    json_decref(self->site.left_out);
    self->site.left_out = json_incref(json_object_get(stored, "left_out"));
    return conclude(self, true, json_is_true(json_object_get(stored, "lacks_history")));
}

/* Lambdas come last, because no version can be restored once they have written. `deferred`: pools still lack
 * their retention, which could remove the versions of overdue windows. */
static int finish(struct restore *self, bool deferred)
{
    printf("%llu versions are restored\n", (unsigned long long)self->progress.versions);
    bool lacks_history = restore_holds_check(&self->site, self->begins) != CLI_OK;
    lacks_history |= restore_report_trimmed(&self->site, self->trimmed);
    restore_joins_check(&self->site, chosen_lambdas(self));
    int code = restore_site_finish(&self->site, self->begins);
    json_auto_t *deferral = cli_must(json_pack("{s:o, s:O*, s:b}", "of", deferral_of(self), "left_out",
                                               self->site.left_out, "lacks_history", lacks_history));
    if (code == CLI_OK && deferred && call_deferral(self, "PUT", deferral, NULL) != 200)
        code = CLI_ERROR;
    if (code != CLI_OK) {
        cli_complain(&self->common, "the restore has stopped before the lambdas; fix the cause and run it again");
        restore_site_print_omitted(&self->site, false);
        return code;
    }
    return conclude(self, deferred, lacks_history);
}

/* A copy out of images is one backup. This gives it a predecessor, with the lambdas and policies from before --at. */
static int take_earlier_definitions(struct restore *self, const char *path)
{
    struct backup_file file;
    int more = backup_file_open(&self->common, &file, path) ? backup_file_next(&self->common, &file) : -1;
    if (more == 1) {
        json_array_append_new(self->begins, restore_begin_dup(file.begin, !self->no_selectors));
        self->lambdas.keep = true;
        backup_lambdas_start(&self->lambdas, restore_last(self->begins));
    }
    while (more == 1 && (more = backup_file_next(&self->common, &file)) == 1)
        if (file.block.kind == BACKUP_LAMBDAS)
            backup_lambdas_take(&self->lambdas, file.body.data, file.body.size, self->at);
    backup_file_close(&file);
    return more == 0 ? CLI_OK : CLI_ERROR;
}

static int restore(struct restore *self)
{
    const struct image_versions *unpacked = &self->images.versions;
    bool deferred = false;
    int code = self->chain.links != NULL && !self->only_lambdas ? begin_files(self) : CLI_OK;
    if (code == CLI_OK && unpacked->earlier != NULL)
        code = take_earlier_definitions(self, unpacked->earlier);
    if (code == CLI_OK && unpacked->overlap.is_needed && !self->only_lambdas)
        code = image_overlap_restore(&unpacked->overlap, unpacked->earlier, send_block, self, &self->progress.versions);
    if (code == CLI_OK)
        code = take_blocks(self);
    backup_progress(&self->progress, true);
    if (code == CLI_OK && unpacked->backlog != NULL)
        backup_lambdas_take_backlog(chosen_lambdas(self) == &self->earlier ? &self->earlier : &self->lambdas,
                                    unpacked->backlog, until(self, self->last_at));
    self->chain.has_waiting = json_object_size(chosen_lambdas(self)->waiting) > 0;
    if (code == CLI_OK && !self->only_lambdas)
        code = end_run(self, true);
    if (code == CLI_OK && !self->only_lambdas) {
        const uint64_t last = backup_time(restore_last(self->begins), "at_ns");
        restore_site_know(&self->site, last, until(self, last));
        restore_site_claim_folder(&self->site);
        code = restore_pools_finish(&self->chain, self->begins,
                                    self->chain.has_waiting || restore_timers_overdue(chosen_lambdas(self)) ? &deferred
                                                                                                            : NULL);
    }
    if (code != CLI_OK) {
        cli_complain(&self->common, self->progress.versions == 0
                                        ? "nothing was restored"
                                        : "the restore is incomplete; fix the cause and run the same command again");
        return code;
    }
    code = self->only_lambdas ? finish_only_lambdas(self) : finish(self, deferred);
    return code == CLI_OK ? backup_notes_verdict(&self->notes, &self->common, "the restored store") : code;
}

/* Every file is checked before the first version is sent. */
static int restore_files(struct restore *self, char *const *paths, size_t path_count)
{
    struct backup_link *links;
    const struct backup_link **chain = NULL;
    size_t count;
    int code = CLI_ERROR;
    if (backup_links_read(&self->common, paths, path_count, &links, &count))
        self->chain.length = backup_links_choose(&self->common, links, count, self->at, &chain);
    if (self->chain.length > 0 && self->at == 0)
        backup_owner_name_other(&self->common, links, count, chain[0]);
    if (self->chain.length > 0)
        restore_site_know(&self->site, backup_owner_latest_beside(chain[0]),
                          until(self, chain[self->chain.length - 1]->at));
    self->chain.links = chain;
    const struct backup_link **before = cli_must(calloc(count + 1, sizeof(*before)));
    const bool is_before_full = self->chain.length == 1 && self->at != 0 && self->at < chain[0]->at;
    const size_t length =
        is_before_full && !self->only_lambdas ? backup_links_before(links, count, chain[0], self->at, before) : 0;
    if (length > 0 && !chain[0]->image)
        backup_notes_compare_pools(&self->notes, &self->common, before[length - 1]->begin, chain[0]->begin);
    self->images.before = (struct backup_links){before, length};
    if (self->chain.length > 0 && chain[0]->image)
        code = restore_images_in_files(&self->images, chain, self->chain.length);
    else if (self->chain.length > 0 && (self->last_at = backup_chain_check(&self->chain, false, NULL)) != 0)
        code = restore(self);
    else
        cli_complain(&self->common, "nothing was restored");
    free(before);
    free(chain);
    backup_links_free(links, count);
    return code;
}

int cli_restore(int argc, char **argv)
{
    static const struct argp argp = {
        .options = restore_options,
        .parser = parse_restore,
        .children = cli_common_child,
        .args_doc = "FOLDER|FILE...|-",
        .doc =
            "Restores backups into an empty store with any number of nodes, which must all be up. The site then goes "
            "on as after a power cut at the time of the backup, with its mirrors paused. The command ends with a list "
            "of what it left out.\v"
            "From a folder, the latest backup is restored together with those that it continues. Files are checked "
            "before the store changes; standard input is checked block by block. A store that has data is refused, "
            "unless it holds an earlier part of the same restore: after an interruption, run the same command "
            "again. The token needs the admin role. --timeout applies to each request (default: 60 seconds).\n"
            "With --only-lambdas, an --at between two backups, or a store whose pools differ from the backup's, the "
            "command moves versions instead, without their causes. It then needs at least twice the size "
            "of the backups in $TMPDIR or /var/tmp.\n" CLI_TIME_DOC "Examples:\n"
            "  sluice restore /backups/farm\n"
            "  sluice restore --at 2026-11-23T02:40:00Z /backups/farm\n"
            "  zstdcat hour-ago.zst | sluice restore -\n" CLI_EXIT_DOC};
    struct restore self = {.common.timeout_ms = CLI_PATIENCE_MS, .progress = {.verb = "restored"}};
    cli_parse(&argp, argc, argv, &self);
    if (self.at_text[0] != '\0' && !clock_parse(self.at_text, strlen(self.at_text), &self.at)) {
        cli_complain(&self.common, "--at must be a time, not \"%s\"", self.at_text);
        return CLI_USAGE;
    }
    self.chain = (struct backup_chain){.common = &self.common, .at = self.at};
    self.keys = (struct restore_keys){.chain = &self.chain, .send = send_block, .arg = &self};
    self.site.common = &self.common;
    self.site.at = self.at;
    self.begins = cli_must(json_array());
    self.trimmed = cli_must(json_object());
    bool piped = self.path_count == 1 && strcmp(self.paths[0], "-") == 0;
    self.images = (struct restore_images){.site = &self.site,
                                          .no_lambdas = self.no_lambdas,
                                          .only_lambdas = self.only_lambdas,
                                          .no_selectors = self.no_selectors,
                                          .skip_backlog = self.skip_backlog};
    int code = !piped                       ? restore_files(&self, self.paths, self.path_count)
               : restore_images_are_piped() ? restore_images_piped(&self.images)
                                            : restore(&self);
    self.chain.is_preceded = self.images.versions.overlap.is_needed;
    if (code == CLI_OK && self.images.versions.copy != NULL)
        code = restore_files(&self, &self.images.versions.copy, 1);
    restore_images_free(&self.images);
    backup_chain_close(&self.chain);
    backup_lambdas_free(&self.lambdas);
    backup_lambdas_free(&self.earlier);
    backup_notes_free(&self.notes);
    restore_keys_free(&self.keys);
    restore_site_free(&self.site);
    json_decref(self.begins);
    json_decref(self.trimmed);
    return code;
}
