/* sluice cp: the options, and where each source goes. docs/guides/files/copying.md has the rules. */
#include "cli/copy/command.h"

#include <errno.h>
#include <fcntl.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/copy/copy.h"
#include "cli/copy/temporary.h"
#include "core/base/text.h"
#include "core/base/timestamp.h"

#define JOBS_DEFAULT       8
#define TIMEOUT_MS_DEFAULT 30000

struct command {
    struct cli_common common;
    bool recursive, exact, verbose, quiet;
    size_t jobs;
    char at[CLI_TIME_BYTES];
    struct operand *operands; /* the sources, then the target */
    size_t count;

    struct copy copy;
    struct copy_entry *base;
    bool into;      /* each source goes into the base under its own name */
    char *new_name; /* otherwise the one source gets this name in the base, or without one is merged into it */
    void *names;    /* a tsearch tree of the sources' names so far */
};

static const struct operand *target_of(const struct command *self)
{
    return &self->operands[self->count - 1];
}

/* --- Options --- */

enum { OPTION_AT = 256 };

static void check_operands(const struct argp_state *state, const struct command *self)
{
    bool reads_store = false;
    if (self->count < 2)
        argp_error(state, "expected a SOURCE and a TARGET");
    if (self->exact && self->count > 2)
        argp_error(state, "-T takes one SOURCE, but got %zu", self->count - 1);
    for (size_t i = 0; i + 1 < self->count; i++) {
        reads_store = reads_store || self->operands[i].in_store;
        if (!self->operands[i].in_store && !target_of(self)->in_store)
            argp_error(state, "a SOURCE and the TARGET are both local; write a path in the store as sluice://PATH");
    }
    if (self->at[0] != '\0' && !reads_store)
        argp_error(state, "--at needs a SOURCE in the store");
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct command *self = state->input;
    const char *error;
    switch (key) {
    case 'r':
    case 'R':
    case 'a':
        self->recursive = true;
        return 0;
    case 'p':
    case 'f':
        return 0;
    case 'T':
        self->exact = true;
        return 0;
    case 'v':
        self->verbose = true;
        return 0;
    case 'q':
        self->quiet = true;
        return 0;
    case 'j':
        self->jobs = cli_number(state, "--jobs", arg, 1, WORKERS_MAX);
        return 0;
    case OPTION_AT:
        cli_store_time(state, arg, self->at);
        return 0;
    case ARGP_KEY_ARG:
        error = operand_init(&self->operands[self->count++], arg);
        if (error != NULL) {
            cli_complain(&self->common, "\"%s\": %s", arg, error);
            exit(CLI_USAGE);
        }
        return 0;
    case ARGP_KEY_END:
        check_operands(state, self);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static const struct argp_option options[] = {
    {"recursive", 'r', NULL, 0, "Copy folders with their contents", 0},
    {NULL, 'R', NULL, OPTION_ALIAS, NULL, 0},
    {NULL, 'a', NULL, OPTION_ALIAS, NULL, 0},
    {NULL, 'p', NULL, OPTION_HIDDEN, NULL, 0},
    {NULL, 'f', NULL, OPTION_HIDDEN, NULL, 0},
    {"at", OPTION_AT, "TIME", 0, "Read the store as it was at this time", 0},
    {"no-target-directory", 'T', NULL, 0, "Make TARGET the copy itself, even if it is an existing folder", 0},
    {"jobs", 'j', "N", 0, "Run N transfers at once, at most 64 (default: 8)", 0},
    {"verbose", 'v', NULL, 0, "Print each file that was copied", 0},
    {"quiet", 'q', NULL, 0, "Print only errors", 0},
    {0},
};

static const struct argp argp = {
    .options = options,
    .parser = parse,
    .children = cli_common_child,
    .args_doc = "SOURCE... TARGET",
    .doc = "Copy files and folders to the store, from it, or inside it. A path in the store is sluice://PATH.\v"
           "As with cp, sources go into TARGET if it is a folder, and SOURCE/. stands for a folder's contents. Modes, "
           "mtimes, empty folders and symbolic links are kept. All sources in the store are read as one consistent "
           "cut. The default of --timeout is 30 here.\n\n"
           "Examples:\n"
           "  sluice cp -r photos sluice://farm/photos\n"
           "  sluice cp -r --at -1h sluice://farm/photos earlier\n"
           "  sluice cp sluice://farm/photos/1.jpg .\n\n" CLI_TIME_DOC CLI_EXIT_DOC,
};

/* --- The target --- */

static bool fail_target(struct command *self, const char *message)
{
    return copy_fail(&self->copy, target_of(self)->in_store, target_of(self)->path, CLI_ERROR, message);
}

/* False after a failure. */
static bool target_is_folder(struct command *self, bool *out)
{
    const struct operand *target = target_of(self);
    struct probe found;
    struct stat about;
    if (!target->in_store) {
        const int error = stat(target->path, &about) == 0 ? 0 : errno;
        *out = error == 0 && S_ISDIR(about.st_mode);
        return error == 0 || (error == ENOENT && target->name != NULL) ||
               copy_fail_errno(&self->copy, target->path, error);
    }
    const int error = copy_probe(&self->copy, target->path, 0, &found);
    remote_object_free(&found.object);
    *out = found.is_folder || target->name == NULL;
    return error == 0 || copy_fail_request(&self->copy, target->path, error);
}

static char *without_final_slashes(const char *path)
{
    size_t length = strlen(path);
    while (length > 1 && path[length - 1] == '/')
        length--;
    return cli_must(strndup(path, length));
}

/* Decides which folder is the base. `first` is the first source that exists. False after a failure. */
static bool open_base(struct command *self, const struct copy_entry *first)
{
    const struct operand *target = target_of(self);
    const bool several = self->count > 2, needs_folder = several || (target->slash && first->kind != COPY_FOLDER);
    bool is_folder = false;
    if (!target_is_folder(self, &is_folder))
        return false;
    if (needs_folder && !is_folder && !(target->in_store && target->slash))
        return fail_target(self, target->in_store ? "is not a folder; end it with a slash to create one"
                                                  : "is not a folder; create it first");
    is_folder = is_folder || needs_folder;
    if (is_folder && self->exact && first->kind != COPY_FOLDER)
        return fail_target(self, "is a folder, and is not replaced with a file");
    char *path = without_final_slashes(target->path);
    self->into = is_folder && !self->exact;
    self->new_name = is_folder ? NULL : cli_must(strdup(path_last(path)));
    self->base = entry_create(&self->copy, NULL, false, "");
    self->base->target = is_folder ? cli_must(strdup(path)) : path_parent(path);
    free(path);
    if (target->in_store)
        return true;
    const char *folder = self->base->target[0] != '\0' ? self->base->target : ".";
    self->copy.base_fd = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
    return self->copy.base_fd >= 0 || copy_fail_errno(&self->copy, folder, errno);
}

/* --- The sources --- */

static void set_name(const struct command *self, struct copy_entry *entry, const struct operand *source)
{
    entry->parent = self->base;
    if (self->new_name != NULL) {
        entry->segment = cli_must(strdup(self->new_name));
        entry->verbatim = true;
        entry->own = strcmp(self->new_name, LAYOUT_OWN_OBJECT) == 0;
    } else if (self->into && source->name != NULL && source->in_store) {
        entry->segment = cli_must(strdup(source->name));
    } else if (self->into && source->name != NULL) {
        local_set_name(entry, source->name);
    }
}

/* With --at, a copy onto itself brings back the past. */
static bool is_elsewhere(struct command *self, const struct copy_entry *entry)
{
    if (!entry->in_store || !self->copy.target->in_store || self->at[0] != '\0')
        return true;
    char *key = self->copy.target->path(entry);
    const bool same = strcmp(key, entry->source) == 0;
    const bool inside =
        entry->kind == COPY_FOLDER && text_prefix_holds(entry->source, strlen(entry->source), key, strlen(key));
    free(key);
    return (!same && !inside) || copy_fail(&self->copy, true, entry->source, CLI_ERROR,
                                           same ? "cannot be copied onto itself" : "cannot be copied into itself");
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Takes the entry. Sources that can write the same files are copied one after the other, as by cp. */
static void start(struct command *self, struct copy_entry *entry, const struct operand *source)
{
    const bool merges = entry->segment == NULL;
    const bool repeats = !merges && tfind(source->name, &self->names, compare_names) != NULL;
    if (repeats && entry->kind != COPY_FOLDER) {
        (void)copy_fail(&self->copy, source->in_store, source->path, CLI_ERROR, "an earlier source has the same name");
        entry_destroy(entry);
        return;
    }
    if (self->into && !merges && !repeats)
        (void)cli_must(tsearch(cli_must(strdup(source->name)), &self->names, compare_names));
    if (merges || repeats)
        workers_drain(self->copy.workers);
    if (entry->kind != COPY_FOLDER)
        copy_add(entry);
    else if (entry->in_store)
        store_walk(entry);
    else
        local_walk(entry);
    if (merges && source + 1 != target_of(self))
        workers_drain(self->copy.workers);
}

/* False if the target cannot take any source. */
static bool copy_source(struct command *self, const struct operand *source)
{
    struct copy *copy = &self->copy;
    struct copy_entry *entry = (source->in_store ? store_find : local_find)(copy, source, self->recursive);
    bool usable = true;
    if (entry == NULL)
        return true;
    if (entry->kind == COPY_FOLDER && !self->recursive) {
        (void)copy_fail(copy, source->in_store, source->path, CLI_ERROR, "is a folder; use -r to copy it");
    } else if (self->base != NULL || (usable = open_base(self, entry))) {
        set_name(self, entry, source);
        if (is_elsewhere(self, entry)) {
            start(self, entry, source);
            return true;
        }
    }
    entry_destroy(entry);
    return usable;
}

static bool choose_cut(struct command *self)
{
    struct timestamp time;
    if (self->at[0] != '\0') {
        const char *error = timestamp_parse(self->at, strlen(self->at), &time);
        if (error != NULL)
            return copy_fail(&self->copy, false, self->at, CLI_USAGE, error);
        self->copy.at_ns = time.ns != 0 ? time.ns : 1; /* 0 would mean the present */
        return true;
    }
    for (size_t i = 0; i + 1 < self->count; i++)
        if (self->operands[i].in_store && !store_advance_cut(&self->copy, self->operands[i].path))
            return false;
    return true;
}

static int run(struct command *self)
{
    struct copy *copy = &self->copy;
    *copy = (struct copy){.common = self->common,
                          .target = target_of(self)->in_store ? &copy_to_store : &copy_to_local,
                          .umask = umask(0),
                          .base_fd = -1};
    (void)umask(copy->umask);
    copy->common.divert = copy_keep_message;
    temporary_guard();
    copy->report = report_create(&self->common, self->verbose, self->quiet);
    copy->workers = workers_create(self->jobs, copy_run);
    bool continues = choose_cut(self);
    for (size_t i = 0; continues && i + 1 < self->count && !report_stopped(copy->report); i++)
        continues = copy_source(self, &self->operands[i]);
    report_found_all(copy->report);
    workers_destroy(copy->workers);
    if (copy->base_fd >= 0)
        (void)close(copy->base_fd);
    if (self->base != NULL)
        entry_destroy(self->base);
    tdestroy(self->names, free);
    free(self->new_name);
    return report_destroy(copy->report, copy->at_ns);
}

int cli_cp(int argc, char **argv)
{
    struct command self = {.common.timeout_ms = TIMEOUT_MS_DEFAULT,
                           .jobs = JOBS_DEFAULT,
                           .operands = cli_must(calloc((size_t)argc, sizeof(struct operand)))};
    cli_parse(&argp, argc, argv, &self);
    const int code = run(&self);
    for (size_t i = 0; i < self.count; i++)
        operand_deinit(&self.operands[i]);
    free(self.operands);
    return code;
}
