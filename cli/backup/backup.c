/* backup: the store as it is or was, as one checked stream, into a folder or to standard output. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "cli/backup/backup_chain.h"
#include "cli/backup/backup_lambdas.h"
#include "cli/backup/backup_notes.h"
#include "cli/backup/backup_owner.h"
#include "cli/backup/backup_rotation.h"
#include "cli/backup/backup_site.h"
#include "cli/backup/backup_verify.h"
#include "cli/backup/command.h"
#include "cli/common/http.h"
#include "cli/common/partial.h"
#include "core/base/clock.h"
#include "core/base/system/files.h"
#include "core/base/text_file.h"

#define SILENCE_SECONDS 600 /* a block may be of many shards' answers, each of which may take the timeout */
#define ATTEMPTS_MAX    3
#define IMAGE_NEXT      "image-" /* begins the "next" of an image */

enum {
    OPTION_AT = 256,
    OPTION_HISTORY,
    OPTION_NO_HISTORY,
    OPTION_NO_TOKENS,
    OPTION_NO_MIRRORS,
    OPTION_SINCE,
    OPTION_MANIFEST,
    OPTION_VERIFY,
    OPTION_NO_LAMBDAS,
    OPTION_OR_FULL,
    OPTION_TOKENS,
    OPTION_MIRRORS,
    OPTION_KEEP,
    OPTION_FULL_EVERY
};

struct backup {
    struct cli_common common;
    char at[CLI_TIME_BYTES];
    bool verify, or_full, no_history, no_lambdas, no_tokens, no_mirrors;
    bool tokens, mirrors; /* they are required, not only included if the token has the admin role */
    const char *since, *manifest;
    struct backup_rotation rotation;
    json_t *made; /* with a rotation, the BEGIN document of the backup that was written */
    char **paths;
    size_t path_count;

    FILE *out;
    struct backup_stream stream;
    struct bytes held; /* whole blocks behind the last mark: written with the next one */
    uint64_t held_versions;
    char *mark; /* from where the stream can be had again; NULL: only from its start */
    struct backup_reader marked;
    json_t *begin, *end;
    struct backup_lambdas lambdas;
    struct backup_notes notes;
    json_t *held_notes; /* of `held` */
    struct backup_progress progress;
    bool failed;
    bool only_image; /* give up without a word if the store offers a copy of versions instead */
    bool declined;   /* that has happened */
    bool gone;       /* what was asked for is kept no longer */
};

const struct argp_option backup_options[] = {
    {"at", OPTION_AT, "TIME", 0, "Back up the store as it was at TIME (default: now)", 0},
    {"since", OPTION_SINCE, "MANIFEST", 0,
     "Make an incremental backup that continues this one: a manifest, or a folder for its latest backup", 0},
    {"or-full", OPTION_OR_FULL, NULL, 0,
     "With --since: make a full backup if that backup is missing or cannot be continued", 0},
    {"keep", OPTION_KEEP, "N", 0,
     "Continue the folder's latest chain or begin a new one, and then delete all but the latest N chains", 0},
    {"full-every", OPTION_FULL_EVERY, "DURATION", 0, "With --keep: begin a new chain this often (default: 7d)", 0},
    {"history", OPTION_HISTORY, NULL, 0, "Include every retained version (the default)", 0},
    {"no-history", OPTION_NO_HISTORY, NULL, 0, "Leave older versions out of a full backup", 0},
    {"no-lambdas", OPTION_NO_LAMBDAS, NULL, 0, "Leave out lambdas, graphs and signing keys", 0},
    {"no-tokens", OPTION_NO_TOKENS, NULL, 0, "Leave out the hashes and grants of stored tokens", 0},
    {"no-mirrors", OPTION_NO_MIRRORS, NULL, 0, "Leave out mirrors, whose tokens for other clusters are plain text", 0},
    {"tokens", OPTION_TOKENS, NULL, 0, "Without the admin role, fail instead of leaving out the tokens", 0},
    {"mirrors", OPTION_MIRRORS, NULL, 0, "Without the admin role, fail instead of leaving out the mirrors", 0},
    {"manifest", OPTION_MANIFEST, "FILE", 0, "Write the manifest to FILE (default: beside the backup)", 0},
    {"verify", OPTION_VERIFY, NULL, 0, "Check that the given backups can be restored; needs no store", 0},
    {0},
};

static error_t parse_backup(int key, char *arg, struct argp_state *state)
{
    struct backup *self = state->input;
    switch (key) {
    case OPTION_AT:
        cli_store_time(state, arg, self->at);
        return 0;
    case OPTION_HISTORY:
    case OPTION_NO_HISTORY:
        self->no_history = key == OPTION_NO_HISTORY;
        return 0;
    case OPTION_NO_TOKENS:
        self->no_tokens = true;
        return 0;
    case OPTION_NO_MIRRORS:
        self->no_mirrors = true;
        return 0;
    case OPTION_SINCE:
        self->since = arg;
        return 0;
    case OPTION_KEEP:
        self->rotation.chains = cli_number(state, "--keep", arg, 1, BACKUP_CHAINS_MAX);
        return 0;
    case OPTION_FULL_EVERY:
        if (!duration_parse(arg, DURATION_NEEDS_UNIT, &self->rotation.period_ns) || self->rotation.period_ns == 0)
            argp_error(state, "--full-every: expected a duration with its unit, such as 7d; got: %s", arg);
        return 0;
    case OPTION_MANIFEST:
        self->manifest = arg;
        return 0;
    case OPTION_VERIFY:
        self->verify = true;
        return 0;
    case OPTION_NO_LAMBDAS:
        self->no_lambdas = true;
        return 0;
    case OPTION_OR_FULL:
        self->or_full = true;
        return 0;
    case OPTION_TOKENS:
        self->tokens = true;
        return 0;
    case OPTION_MIRRORS:
        self->mirrors = true;
        return 0;
    case ARGP_KEY_ARGS:
        self->paths = state->argv + state->next;
        self->path_count = (size_t)(state->argc - state->next);
        return 0;
    case ARGP_KEY_END:
        if (self->path_count == 0)
            argp_error(state, "expected a folder for the backup, or - for standard output");
        if (!self->verify && self->path_count > 1)
            argp_error(state, "expected one destination for the backup; got another: %s", self->paths[1]);
        if (self->no_history && self->since != NULL && !self->or_full)
            argp_error(state, "--no-history and --since exclude each other: an incremental backup has all versions");
        if ((self->tokens && self->no_tokens) || (self->mirrors && self->no_mirrors))
            argp_error(state, "--tokens excludes --no-tokens, and --mirrors excludes --no-mirrors");
        if (self->or_full && self->since == NULL)
            argp_error(state, "--or-full needs --since");
        if (self->rotation.period_ns != 0 && self->rotation.chains == 0)
            argp_error(state, "--full-every needs --keep");
        if (self->rotation.chains != 0 && (self->since != NULL || self->at[0] != '\0' || self->manifest != NULL ||
                                           self->verify || strcmp(self->paths[0], "-") == 0))
            argp_error(state, "--keep needs a folder, and excludes --since, --at, --manifest and --verify");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* --- What comes --------------------------------------------------------------------------------------------------- */

/* A node that shares the disk waits in each sync for what is being written. The backup therefore keeps only one piece
 * under way. */
static bool write_in_pieces(FILE *out, const struct bytes *data)
{
    constexpr size_t piece = 256U << 10;
    for (size_t at = 0; at < data->size; at += piece) {
        const size_t size = MIN(piece, data->size - at);
        if (fwrite(data->data + at, 1, size, out) != size || fflush(out) != 0 ||
            (!files_write_behind(fileno(out)) && errno != ESPIPE))
            return false;
    }
    return true;
}

static bool write_held(struct backup *self)
{
    if (!write_in_pieces(self->out, &self->held)) {
        cli_complain(&self->common, "the backup cannot be written: %s", strerror(errno));
        self->failed = true;
        return false;
    }
    for (size_t i = 0; i < json_array_size(self->held_notes); i++)
        backup_notes_take(&self->notes, &self->common, json_array_get(self->held_notes, i), 0);
    json_array_clear(self->held_notes);
    if (self->end != NULL && self->stream.reader.image)
        backup_notes_take_end(&self->notes, &self->common, self->end);
    self->progress.bytes += self->held.size;
    self->progress.versions += self->held_versions;
    self->held.size = 0;
    self->held_versions = 0;
    backup_progress(&self->progress, false);
    return true;
}

/* One whole block, checked already. */
static bool take_block(void *arg, const struct backup_block *block, const uint8_t *body)
{
    struct backup *self = arg;
    json_error_t error;
    self->declined = self->only_image && !self->stream.reader.image;
    if (self->declined)
        return false;
    cli_must_status(bytes_append(&self->held, block, sizeof(*block)));
    cli_must_status(bytes_append(&self->held, body, block->body_size));
    self->held_versions += block->count;
    if (block->kind == BACKUP_BEGIN) {
        self->begin = json_loadb((const char *)body, block->body_size, 0, &error);
        self->held_notes = cli_must(json_array());
        backup_lambdas_start(&self->lambdas, self->begin);
        self->failed =
            strcmp(self->paths[0], "-") != 0 && !backup_owner_check(&self->common, self->paths[0], self->begin);
        if (self->failed)
            return false;
        backup_notes_take_removals(&self->notes, &self->common, self->begin, 0);
        json_auto_t *omitted = backup_lambdas_omitted(&self->lambdas);
        for (size_t i = 0; i < json_array_size(omitted); i++)
            cli_complain(&self->common, "the backup lacks %s", json_string_value(json_array_get(omitted, i)));
        /* A token without the admin role does not learn whether the store has lambdas. */
        const json_t *lambdas = backup_lambdas_list(&self->lambdas, "lambdas");
        if (json_is_false(backup_lambdas_list(&self->lambdas, "work_in_progress")) &&
            (lambdas != NULL ? json_array_size(lambdas) > 0 : !self->no_lambdas))
            cli_complain(
                &self->common,
                "this backup is a copy of versions, so it lacks the work in progress of lambdas, "
                "such as waiting events and writes that are not applied yet; a backup that leaves nothing out has it");
    }
    if (block->kind == BACKUP_NOTE)
        json_array_append_new(self->held_notes, json_loadb((const char *)body, block->body_size, 0, &error));
    if (block->kind == BACKUP_LAMBDAS)
        backup_lambdas_take(&self->lambdas, body, block->body_size, 0);
    if (block->kind == BACKUP_END)
        self->end = json_loadb((const char *)body, block->body_size, 0, &error);
    if (block->kind == BACKUP_END && self->stream.reader.image)
        (void)json_object_update(self->begin, self->end); /* only now is its time known */
    if (block->kind == BACKUP_MARK) {
        free(self->mark);
        self->mark = cli_must(strndup((const char *)body, block->body_size));
        self->marked = self->stream.reader;
    }
    return (block->kind != BACKUP_BEGIN && block->kind != BACKUP_LAMBDAS && block->kind != BACKUP_MARK &&
            block->kind != BACKUP_END) ||
           write_held(self);
}

static bool on_data(void *arg, const char *data, size_t size)
{
    struct backup *self = arg;
    return backup_stream_feed(&self->stream, &self->common, data, size, take_block, self);
}

static bool continues_image(const char *since)
{
    return since != NULL && strncmp(since, IMAGE_NEXT, strlen(IMAGE_NEXT)) == 0;
}

/* `admin`: ask for the parts that need that role, too. */
static void request_path(const struct backup *self, const char *since, bool admin, struct bytes *path)
{
    cli_must_status(bytes_printf(path, "/v1/backup"));
    if (self->mark != NULL) {
        cli_query(path, "cursor", self->mark);
        return;
    }
    cli_query(path, "at", self->at[0] != '\0' ? self->at : NULL);
    cli_query(path, "since", since);
    cli_query(path, "whole_site", "true"); /* for a gateway of 0.7.0, during a rolling upgrade */
    cli_query(path, "history", since == NULL && !self->no_history ? "true" : "false");
    cli_query(path, "lambdas", admin && !self->no_lambdas ? "true" : "false");
    cli_query(path, "tokens", self->tokens || (admin && !self->no_tokens) ? "true" : "false");
    cli_query(path, "mirrors", self->mirrors || (admin && !self->no_mirrors) ? "true" : "false");
}

static void warn_not_admin(const struct backup *self)
{
    const struct {
        const char *name;
        bool lacking;
    } parts[] = {
        {"lambdas", !self->no_lambdas},
        {"tokens", !self->no_tokens},
        {"mirrors", !self->no_mirrors && json_array_size(backup_site_list(self->begin, "mirrors")) > 0},
    };
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
        if (parts[i].lacking)
            cli_complain(&self->common,
                         "the backup has no %s: they need a token with the admin role; --no-%s turns this warning off",
                         parts[i].name, parts[i].name);
}

/* Asks until the end has come; a stream that broke is gone on with from its last mark, as long as blocks come. */
static int transfer(struct backup *self, const char *since)
{
    int code = CLI_OK;
    bool admin = true;
    uint64_t heard_ns = clock_monotonic_ns(), patience_ns = 2 * self->common.timeout_ms * NS_PER_MS;
    while (self->end == NULL && !self->failed) {
        struct bytes path = {0};
        struct http_answer answer = {0};
        uint64_t before = self->progress.bytes;
        request_path(self, since, admin, &path);
        struct http_request request = {
            .method = "GET", .path = cli_text(&path), .silence_s = SILENCE_SECONDS, .sink = on_data, .arg = self};
        /* A token without the admin role still gives a backup of the objects. */
        const bool may_retry = admin && self->mark == NULL;
        request.quiet[0] = may_retry ? 403 : 0;
        code = http_call(&self->common, &request, &answer);
        long status = answer.status;
        bool refused = status >= 400 && status < 500 && status != 429;
        self->gone = status == 410 || (status == 403 && !admin && continues_image(since));
        http_answer_free(&answer);
        bytes_free(&path);
        if (self->declined || (self->only_image && may_retry && status == 403)) {
            self->declined = true;
            return CLI_ERROR;
        }
        if (may_retry && status == 403) {
            admin = false;
            continue;
        }
        if (self->end != NULL || self->failed || refused || self->mark == NULL)
            break;
        self->stream.reader = self->marked;
        json_array_clear(self->held_notes);
        self->stream.pending.size = self->held.size = 0;
        self->held_versions = 0;
        if (self->progress.bytes > before)
            heard_ns = clock_monotonic_ns();
        if (clock_monotonic_ns() - heard_ns > patience_ns)
            break;
        nanosleep(&(struct timespec){.tv_sec = 1}, NULL);
    }
    if (self->end != NULL && !admin)
        warn_not_admin(self);
    return self->failed ? CLI_ERROR : self->end != NULL ? CLI_OK : code != CLI_OK ? code : CLI_UNAVAILABLE;
}

/* What went wrong has been said; this is what can be done. */
static void complain_none(const struct backup *self, const char *since, int code)
{
    if (since != NULL && self->gone)
        cli_complain(&self->common,
                     "there is no backup: the previous one cannot be continued; make a full one, without --since");
    else if (code == CLI_UNAVAILABLE)
        cli_complain(&self->common,
                     "there is no backup: the store sent nothing for %g s. \"sluice cluster\" shows whether a shard "
                     "has no leader; if it is only busy, try later or raise --timeout (at most 60)",
                     self->common.timeout_ms / 1000.0);
    else
        cli_complain(&self->common, "there is no backup");
}

/* --- Where it goes ------------------------------------------------------------------------------------------------ */

static char *next_of(const struct cli_common *common, const struct backup_link *link)
{
    struct bytes text = {0};
    const uint64_t history = backup_time(link->begin, "history");
    if (link->image && json_object_get(link->begin, "next") == NULL) {
        cli_complain(common, "%s is corrupt: it ends before the backup does", link->path);
        return NULL;
    }
    if (link->image)
        return cli_must(strdup(backup_text(link->begin, "next")));
    cli_must_status(bytes_printf(&text, "%s-%llu", link->id, (unsigned long long)link->at));
    if (history != 0)
        cli_must_status(bytes_printf(&text, "-%llu", (unsigned long long)history));
    char *next = cli_must(strdup(cli_text(&text)));
    bytes_free(&text);
    return next;
}

/* "next" of a manifest, or of a folder's latest backup; heap, NULL after a complaint. */
static char *read_since(struct backup *self)
{
    struct stat about;
    struct bytes text = {0};
    char *next = NULL;
    if (stat(self->since, &about) == 0 && S_ISDIR(about.st_mode)) {
        struct backup_link *links;
        size_t count;
        char *paths[] = {(char *)(uintptr_t)self->since};
        if (backup_links_read(&self->common, paths, 1, &links, &count))
            next = next_of(&self->common, &links[count - 1]);
        backup_links_free(links, count);
    } else if (cli_read_file(&self->common, self->since, &text)) {
        json_error_t error;
        json_t *manifest = text_file_decode(&text) == NULL ? json_loads(cli_text(&text), 0, &error) : NULL;
        const char *found = json_string_value(json_object_get(manifest, "next"));
        if (found != NULL)
            next = cli_must(strdup(found));
        else
            cli_complain(&self->common, "%s is not a backup manifest", self->since);
        json_decref(manifest);
    }
    bytes_free(&text);
    return next;
}

/* A backup holds every object, so only its owner may read it, whatever the folder and the umask allow. */
static FILE *create_private(const char *path, int flags)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0600);
    return fd < 0 ? NULL : cli_must(fdopen(fd, "w"));
}

static bool write_private_json(const json_t *json, const char *path)
{
    FILE *file = create_private(path, O_TRUNC);
    if (file == NULL)
        return false;
    bool good = json_dumpf(json, file, JSON_INDENT(2)) == 0;
    return fclose(file) == 0 && good;
}

static bool sync_folder(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return errno == EACCES; /* a drop box can be written but not opened */
    bool good = fsync(fd) == 0 || errno == EINVAL;
    (void)close(fd);
    return good;
}

static bool write_manifest(const struct backup *self, const char *path, const char *file)
{
    json_t *manifest = json_copy(self->begin);
    json_object_del(manifest, "content");
    json_object_del(manifest, "map");
    json_object_update(manifest, self->end);
    json_object_set_new(manifest, "bytes", json_sprintf("%llu", (unsigned long long)self->progress.bytes));
    if (self->notes.unreadable > 0)
        json_object_set_new(manifest, "unreadable", json_sprintf("%llu", (unsigned long long)self->notes.unreadable));
    if (file != NULL)
        json_object_set_new(manifest, "file", json_string(file));
    bool good = path == NULL || write_private_json(manifest, path);
    if (!good)
        cli_complain(&self->common, "%s cannot be written: %s", path, strerror(errno));
    if (self->common.json && strcmp(self->paths[0], "-") != 0)
        cli_print_json(manifest);
    json_decref(manifest);
    return good;
}

/* The file gets its name once it is whole and on the disk. */
static int finish(struct backup *self, const char *partial)
{
    struct bytes name = {0}, path = {0}, manifest = {0};
    const char *at = json_string_value(json_object_get(self->begin, "at"));
    const char *kind = json_string_value(json_object_get(self->begin, "kind"));
    cli_must_status(bytes_printf(&name, "%s-%s.sluice", at != NULL ? at : "backup", kind != NULL ? kind : "backup"));
    for (char *c = (char *)name.data; c < (char *)name.data + name.size; c++)
        if (*c == ':') /* not every file system and archiver takes it */
            *c = '-';
    cli_must_status(bytes_printf(&path, "%s/%s", self->paths[0], cli_text(&name)));
    if (access(cli_text(&path), F_OK) == 0) { /* another backup of the same time, which later ones may continue */
        name.size -= strlen(".sluice");
        path.size = 0;
        cli_must_status(bytes_printf(&name, "-%.8s.sluice", backup_text(self->begin, "id")));
        cli_must_status(bytes_printf(&path, "%s/%s", self->paths[0], cli_text(&name)));
    }
    cli_must_status(bytes_printf(&manifest, "%.*s.json", (int)(path.size - strlen(".sluice")), cli_text(&path)));
    bool good = fflush(self->out) == 0 && fsync(fileno(self->out)) == 0 && rename(partial, cli_text(&path)) == 0 &&
                sync_folder(self->paths[0]);
    if (!good)
        cli_complain(&self->common, "%s cannot be written: %s", cli_text(&path), strerror(errno));
    good = good && write_manifest(self, self->manifest != NULL ? self->manifest : cli_text(&manifest), cli_text(&name));
    if (good && !self->common.json)
        printf("%s: %llu versions as of %s\n", cli_text(&path), (unsigned long long)self->progress.versions,
               at != NULL ? at : "?");
    bytes_free(&name);
    bytes_free(&path);
    bytes_free(&manifest);
    return good ? CLI_OK : CLI_ERROR;
}

static int make(struct backup *self, const char *since)
{
    struct bytes partial = {0};
    bool piped = strcmp(self->paths[0], "-") == 0;
    if (!piped && mkdir(self->paths[0], 0700) != 0 && errno != EEXIST) {
        cli_complain(&self->common, "%s: %s%s", self->paths[0], strerror(errno),
                     errno == ENOENT ? "; create or mount its parent folder first" : "");
        return CLI_ERROR;
    }
    cli_must_status(bytes_printf(&partial, "%s/" BACKUP_PARTIAL "%d", self->paths[0], (int)getpid()));
    self->out = piped ? stdout : create_private(cli_text(&partial), O_EXCL);
    if (self->out == NULL) {
        cli_complain(&self->common, "%s: %s", cli_text(&partial), strerror(errno));
        bytes_free(&partial);
        return CLI_ERROR;
    }
    if (!piped)
        backup_rotation_protect(self->out);
    partial_guard(piped ? NULL : cli_text(&partial));
    int code = transfer(self, since);
    if (!self->declined)
        backup_progress(&self->progress, true);
    if (code == CLI_OK && piped && fflush(stdout) != 0) {
        cli_complain(&self->common, "the backup cannot be written: %s", strerror(errno));
        code = CLI_ERROR;
    } else if (code == CLI_OK && piped)
        code = write_manifest(self, self->manifest, NULL) ? CLI_OK : CLI_ERROR;
    else if (code == CLI_OK)
        code = finish(self, cli_text(&partial));
    if (!piped) {
        fclose(self->out);
        if (code != CLI_OK)
            (void)unlink(cli_text(&partial));
    }
    partial_guard(NULL);
    if (code == CLI_OK && !backup_lambdas_complete(&self->common, &self->lambdas, "the backup has every object, but"))
        code = CLI_ERROR;
    bytes_free(&partial);
    return code == CLI_OK ? backup_notes_verdict(&self->notes, &self->common, "the backup") : code;
}

static void free_attempt(struct backup *self)
{
    backup_lambdas_free(&self->lambdas);
    backup_notes_free(&self->notes);
    json_decref(self->held_notes);
    json_decref(self->begin);
    json_decref(self->end);
    free(self->mark);
    bytes_free(&self->stream.pending);
    bytes_free(&self->held);
}

/* Retention or a pool removal can overtake a running backup. One of the present can start again, unless part of it has
 * gone to standard output. */
static int make_with_retries(struct backup *options, const char *since)
{
    bool repeatable = options->at[0] == '\0' && strcmp(options->paths[0], "-") != 0;
    for (unsigned attempts = 1;;) {
        struct backup self = *options;
        int code = make(&self, since);
        bool started = self.begin != NULL, made = self.end != NULL;
        if (made && self.rotation.chains != 0)
            options->made = json_incref(self.begin);
        free_attempt(&self);
        options->declined = self.declined;
        if (self.declined)
            return code;
        if (self.gone && started && repeatable && attempts++ < ATTEMPTS_MAX) {
            cli_complain(&self.common, "starting again");
        } else if (self.gone && !started && since != NULL && self.or_full) {
            cli_complain(&self.common, "making a full backup instead");
            since = NULL;
        } else {
            if (!made)
                complain_none(&self, since, code);
            return code;
        }
    }
}

/* A chain has backups of one kind. Whether an image can be had depends on the token and the store too, so it is tried.
 */
static int make_of_wanted_kind(struct backup *self, const char *since)
{
    const bool wants_image =
        self->at[0] == '\0' && !self->no_history && !self->no_lambdas && !self->no_tokens && !self->no_mirrors;
    if (since == NULL || !self->or_full || wants_image == continues_image(since))
        return make_with_retries(self, since);
    self->only_image = wants_image;
    const int code = make_with_retries(self, NULL);
    if (!self->declined) {
        if (code == CLI_OK)
            cli_complain(&self->common, "this backup begins a new chain, because the previous one is %s",
                         wants_image ? "a copy of versions" : "an image, which leaves nothing out");
        return code;
    }
    self->only_image = self->declined = false;
    return make_with_retries(self, since);
}

/* With --or-full, a backup is made even if the previous one cannot be read. The exit code still reports that. */
static int make_since(struct backup *self)
{
    const bool first = self->or_full && strcmp(self->since, "-") != 0 && backup_is_absent(self->since);
    char *since = first ? NULL : read_since(self);
    const bool unreadable = !first && since == NULL;
    if (unreadable && !self->or_full)
        return CLI_ERROR;
    if (since == NULL)
        cli_complain(&self->common, "%s %s; making a full backup", self->since,
                     first ? "has no backup yet" : "cannot be continued");
    const int code = make_of_wanted_kind(self, since);
    free(since);
    if (code != CLI_OK || !unreadable)
        return code;
    cli_complain(&self->common, "the full backup is written; repair or remove the file that could not be read");
    return CLI_ERROR;
}

/* Old chains go only after a backup that lacks nothing. */
static int make_in_rotation(struct backup *self)
{
    const char *folder = self->paths[0];
    backup_rotation_sweep(folder);
    self->or_full = true;
    self->since = folder;
    const int code =
        backup_rotation_needs_full(&self->rotation, folder) ? make_with_retries(self, NULL) : make_since(self);
    json_auto_t *made = self->made;
    return code == CLI_OK && !backup_rotation_prune(&self->rotation, &self->common, folder, made) ? CLI_ERROR : code;
}

static void read_arguments(struct backup *self, int argc, char **argv)
{
    static const struct argp argp = {
        .options = backup_options,
        .parser = parse_backup,
        .children = cli_common_child,
        .args_doc = "FOLDER|-",
        .doc =
            "Backs up the whole store as of one instant, while it keeps serving. The backup is an image: after its "
            "restore, the site goes on as after a power cut.\v"
            "A backup is one file with checksums, readable only by its owner, and a manifest beside it. A folder "
            "takes the backups of only one store, and of the stores that were restored from it. An "
            "incremental backup holds what has changed since the previous one. After a restore, the next backup must "
            "be a full one.\n"
            "With --at, an option that leaves something out, or a token without the admin role, the backup is a copy "
            "of versions instead. It has objects and definitions, but no waiting events and no causes.\n"
            "--timeout limits "
            "each read of a shard, not the whole backup. A broken transfer resumes until it has made no progress for "
            "twice that time. A silent connection counts as broken after 10 minutes.\n" CLI_TIME_DOC "Examples:\n"
            "  sluice backup /backups/farm\n"
            "  sluice backup --keep 4 /backups/farm\n"
            "  sluice backup --since /backups/farm --or-full /backups/farm\n"
            "  sluice backup --at -1h - | zstd > hour-ago.zst\n"
            "  sluice backup --verify /backups/farm\n"
            "  zstdcat hour-ago.zst | sluice backup --verify -\n" CLI_EXIT_DOC};
    *self = (struct backup){.common.timeout_ms = CLI_PATIENCE_MS, .progress = {.verb = "backed up"}};
    cli_parse(&argp, argc, argv, self);
}

void backup_check_arguments(int argc, char **argv)
{
    struct backup self;
    read_arguments(&self, argc, argv);
}

int cli_backup(int argc, char **argv)
{
    struct backup self;
    read_arguments(&self, argc, argv);
    if (self.verify)
        return backup_verify(&self.common, self.paths, self.path_count, !self.no_lambdas);
    if (self.rotation.chains != 0)
        return make_in_rotation(&self);
    return self.since != NULL ? make_since(&self) : make_with_retries(&self, NULL);
}
