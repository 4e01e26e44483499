/* sluice import. */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "cli/table/command.h"
#include "cli/table/convert.h"
#include "cli/table/cut_row.h"
#include "cli/table/keys.h"
#include "cli/table/layout_options.h"
#include "cli/table/overlap.h"
#include "cli/table/read/input.h"
#include "cli/table/spool.h"
#include "core/base/clock.h"

struct import {
    struct cli_common common;
    struct conversion conversion;
    struct spool spool;
    struct import_keys keys;
    struct overlap overlap;
    bool may_overlap; /* the store has keys like those of the file */
    const char *encoding;
    bool has_time, replace, store_removed, dry_run, quiet;
    uint64_t stored, skipped, removed; /* `skipped` includes `removed` */
    uint64_t displaced, replaced, conflicts;
    uint64_t completed; /* rows that were stored ahead of the others, and are then skipped */
    uint64_t shown_ns;  /* when progress was last shown */
};

enum {
    OPTION_KEY = 0x200,
    OPTION_TIME_COLUMN,
    OPTION_VALUE_COLUMN,
    OPTION_ENCODING,
    OPTION_SKIP_INVALID,
    OPTION_BACKFILL,
    OPTION_REPLACE,
    OPTION_STORE_REMOVED,
    OPTION_DRY_RUN,
};

static const struct argp_option options[] = {
    {"key", OPTION_KEY, "KEY", 0, "Key of each row; it may name columns: barn/{sensor}", 1},
    {"time-column", OPTION_TIME_COLUMN, "NAME", 0, "Column with the event time; repeat it for a date and a time of day",
     1},
    {"value-column", OPTION_VALUE_COLUMN, "NAME", 0, "Store only this column's value, instead of an object", 1},
    {"encoding", OPTION_ENCODING, "NAME", 0, "Such as windows-1252 (default: UTF-8 or UTF-16)", 3},
    {"skip-invalid", OPTION_SKIP_INVALID, NULL, 0, "Leave out invalid rows, instead of refusing the file", 4},
    {"replace", OPTION_REPLACE, NULL, 0, "Rows supersede their key's other readings of the same event time", 4},
    {"backfill", OPTION_BACKFILL, NULL, OPTION_HIDDEN, NULL, 4},
    {"evict", OPTION_STORE_REMOVED, NULL, 0,
     "Store all rows, also those that retention has removed before, even if they push newer readings out", 4},
    {"dry-run", OPTION_DRY_RUN, NULL, 0, "Print the records, and store nothing", 4},
    {"quiet", 'q', NULL, 0, "Show no progress", 4},
    {0},
};

static error_t parse_option(int key, char *arg, struct argp_state *state)
{
    struct import *self = state->input;
    struct conversion *conversion = &self->conversion;
    const char *why = NULL;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = conversion;
        break;
    case OPTION_KEY:
        why = conversion_set_key(conversion, arg);
        break;
    case OPTION_TIME_COLUMN:
        self->has_time = true;
        why = conversion_name_column(conversion, arg, ROLE_TIME);
        break;
    case OPTION_VALUE_COLUMN:
        why = conversion_name_column(conversion, arg, ROLE_VALUE);
        break;
    case OPTION_ENCODING:
        self->encoding = arg;
        break;
    case OPTION_SKIP_INVALID:
        conversion->skip_invalid = true;
        break;
    case OPTION_REPLACE:
        self->replace = true;
        break;
    case OPTION_BACKFILL:
        break;
    case OPTION_STORE_REMOVED:
        self->store_removed = true;
        break;
    case OPTION_DRY_RUN:
        self->dry_run = self->quiet = true;
        break;
    case 'q':
        self->quiet = true;
        break;
    case ARGP_KEY_ARG:
        why = conversion->table.path != NULL ? "expected one FILE" : NULL;
        conversion->table.path = arg;
        break;
    case ARGP_KEY_END:
        if (conversion->table.path == NULL || conversion->key_parts == NULL || !self->has_time)
            why = "expected a FILE, --key and --time-column";
        break;
    default:
        return ARGP_ERR_UNKNOWN;
    }
    if (why != NULL)
        argp_error(state, "%s", why);
    return 0;
}

/* On a terminal, the cursor returns to the start of the line, so that the next output replaces it. */
static void show_progress(struct import *self)
{
    const bool terminal = isatty(STDERR_FILENO);
    const uint64_t now = clock_monotonic_ns(), done = self->stored + self->skipped, rows = self->conversion.rows;
    if (self->quiet || now - self->shown_ns < (terminal ? NS_PER_S / 5 : 2 * NS_PER_S))
        return;
    self->shown_ns = now;
    const char *end = terminal ? "\033[K\r" : "\n";
    if (done == 0)
        (void)fprintf(stderr, "%" PRIu64 " rows checked%s", rows, end);
    else
        (void)fprintf(stderr, "%" PRIu64 " of %" PRIu64 " rows (%" PRIu64 "%%)%s", done, rows, 100 * done / rows, end);
}

static bool on_record(void *arg, struct json_text record, uint64_t time_ns)
{
    struct import *self = arg;
    if (self->conversion.rows % 16384 == 0)
        show_progress(self);
    return import_keys_add_row(&self->keys, cli_text(&self->conversion.key), time_ns) == CLI_OK &&
           (self->may_overlap ? overlap_add(&self->overlap, record, time_ns)
                              : spool_add(&self->spool, record, time_ns));
}

static bool keeps_bare(void *arg, uint64_t time_ns, bool *out)
{
    struct import *self = arg;
    return import_keys_is_bare(&self->keys, cli_text(&self->conversion.key), time_ns, out) == CLI_OK;
}

static uint64_t count_of(const json_t *counts, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(counts, name));
}

static int post(const struct import *self, const struct bytes *body, bool replace, struct http_answer *answer)
{
    struct bytes path = {0};
    append_text(&path, "/v1/bulk");
    cli_query(&path, "evict", self->store_removed ? "true" : NULL);
    cli_query(&path, "replace", replace ? "true" : NULL);
    struct http_request request = {.method = "POST",
                                   .path = cli_text(&path),
                                   .body = body->data,
                                   .body_size = body->size,
                                   .repeatable = true,
                                   .resumes = self->stored + self->skipped > 0};
    http_add(&self->common, &request, "Content-Type", "application/x-ndjson");
    const int code = http_call(&self->common, &request, answer);
    bytes_free(&path);
    return code;
}

static int send_body(struct import *self, struct bytes *body)
{
    const uint64_t removed = import_keys_drop_removed(&self->keys, body);
    self->removed += removed;
    self->skipped += removed;
    if (body->size == 0)
        return CLI_OK;
    struct http_answer answer = {0};
    int code = post(self, body, self->replace, &answer);
    json_auto_t *counts = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    self->stored += count_of(counts, "stored");
    self->skipped += count_of(counts, "skipped");
    self->removed += count_of(counts, "left_out");
    self->displaced += count_of(counts, "displaced");
    self->replaced += count_of(counts, "replaced");
    self->conflicts += count_of(counts, "conflicts");
    if (answer.status == 422 && strstr(cli_text(&answer.body), "option evict") != NULL)
        cli_complain(&self->common,
                     "sluice pool set raises a limit; --evict stores the rows at the cost of newer ones");
    http_answer_free(&answer);
    return code == CLI_OK && counts == NULL ? CLI_ERROR : code;
}

/* Sending these rows without replacing would double them, so a failure stops the import. */
static int complete_rows(struct import *self)
{
    const struct table *table = &self->conversion.table;
    struct http_answer answer = {0};
    int code = post(self, &self->overlap.completions, true, &answer);
    json_auto_t *counts = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    http_answer_free(&answer);
    self->completed = count_of(counts, "stored");
    if (counts == NULL) {
        (void)table_complain(table, self->overlap.completed_line,
                             "the row was stored while it was half written, and cannot be replaced; to import only the "
                             "rows after it, give --header-line %" PRIu64 " --lines %" PRIu64 "-",
                             table->header_line, self->overlap.completed_line + 1);
        return code == CLI_OK ? CLI_ERROR : code;
    }
    (void)table_complain(table, self->overlap.completed_line,
                         "the row was stored while it was half written; it now supersedes that reading, as with "
                         "--replace");
    return CLI_OK;
}

static int send_all(struct import *self)
{
    /* A key's latest version should be its newest reading, also if the file begins with that. */
    const bool reversed = self->keys.rises + self->keys.falls > 0 ? self->keys.falls > 2 * self->keys.rises
                                                                  : self->conversion.falls > 2 * self->conversion.rises;
    struct bytes body = {0};
    int code = self->overlap.completions.size > 0 ? complete_rows(self) : CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < spool_count(&self->spool); i++) {
        show_progress(self);
        if (!spool_read(&self->spool, i, reversed, &body))
            code = CLI_ERROR;
        else if (self->dry_run)
            (void)fwrite(body.data, 1, body.size, stdout);
        else
            code = send_body(self, &body);
    }
    bytes_free(&body);
    const uint64_t completed = MIN(self->completed, self->skipped - self->removed);
    self->stored += completed;
    self->skipped -= completed;
    return code;
}

static void report(const struct import *self, int code)
{
    const uint64_t rows = self->conversion.rows, ignored = self->conversion.ignored;
    if (self->removed > 0)
        cli_complain(&self->common,
                     "skipped %" PRIu64 " rows that precede the history which their keys still have; --evict "
                     "stores them, which can push newer readings out",
                     self->removed);
    if (self->displaced > 0)
        cli_complain(&self->common,
                     "%" PRIu64
                     " rows exceed their pools' limits, so retention removes about as many of the oldest versions",
                     self->displaced);
    if (self->overlap.kept > 0)
        cli_complain(&self->common,
                     "%" PRIu64 " rows, such as line %" PRIu64 ", were stored with another interpretation of their "
                     "cells, and stay as they are; to supersede those readings, run the import again with --replace",
                     self->overlap.kept, self->overlap.kept_line);
    if (self->conflicts > 0)
        cli_complain(&self->common,
                     "%" PRIu64 " rows have the time of a reading with another value, and both count; to supersede "
                     "those readings, run the import again with --replace",
                     self->conflicts);
    char replaced[48] = "";
    if (self->replace)
        (void)snprintf(replaced, sizeof(replaced),
                       self->common.json ? ",\"replaced\":%" PRIu64 : "; readings: %" PRIu64 " replaced",
                       self->replaced);
    if (code != CLI_OK)
        cli_complain(&self->common,
                     "stopped with at least %" PRIu64 " of %" PRIu64 " rows stored; another run skips what is stored",
                     self->stored + self->skipped, rows);
    else if (self->common.json)
        (void)printf("{\"stored\":%" PRIu64 ",\"skipped\":%" PRIu64 ",\"ignored\":%" PRIu64 "%s}\n", self->stored,
                     self->skipped, ignored, replaced);
    else
        (void)printf("rows: %" PRIu64 " stored, %" PRIu64 " stored already, %" PRIu64 " left out%s\n", self->stored,
                     self->skipped - self->removed, ignored + self->removed, replaced);
}

static int run(struct import *self)
{
    self->spool = (struct spool){.common = &self->common, .file = scratch_create(&self->common)};
    self->keys.common = &self->common;
    if (self->spool.file == NULL || !conversion_survey(&self->conversion))
        return CLI_ERROR;
    int code = self->dry_run ? CLI_OK : import_keys_begin(&self->keys, self->conversion.key_parts);
    if (code != CLI_OK)
        return code;
    self->may_overlap = self->keys.asks_store;
    self->conversion.keeps_bare = self->may_overlap ? keeps_bare : NULL;
    self->overlap = (struct overlap){.conversion = &self->conversion, .spool = &self->spool, .replaces = self->replace};
    self->keys.asks_store &= !self->store_removed && !self->replace;
    self->conversion.labels_last_line = !self->dry_run && last_line_can_move(&self->conversion.table);
    const struct date_pattern unread = self->conversion.pattern;
    if (!conversion_run(&self->conversion) || !overlap_flush(&self->overlap))
        return self->overlap.code != CLI_OK ? self->overlap.code : CLI_ERROR;
    self->conversion.pattern = unread;
    code = cut_rows_remove(&self->conversion, (const uint64_t *)(const void *)self->overlap.resumed.data,
                           self->overlap.resumed.size / sizeof(uint64_t));
    if (code == CLI_OK)
        code = send_all(self);
    const char *overtaken = code == CLI_OK && self->stored > 0 ? import_keys_overtaken(&self->keys) : NULL;
    if (overtaken != NULL)
        cli_complain(&self->common,
                     "the pool of %s has already removed some of the imported rows; to keep them all, use a persistent "
                     "pool whose retention has room for them",
                     overtaken);
    if (!self->dry_run)
        report(self, code);
    return code;
}

int cli_import(int argc, char **argv)
{
    const struct argp_child children[] = {{&table_layout_argp, 0, NULL, 10}, cli_common_child[0], {0}};
    const struct argp argp = {
        .options = options,
        .parser = parse_option,
        .children = children,
        .args_doc = "FILE --key KEY --time-column NAME",
        .doc =
            "Stores each row of a CSV or JSON Lines file as a version with an event time.\v"
            "A row becomes a JSON object of its other columns, but the lone column value stays bare in a key with bare "
            "values. FILE may be - for standard input. The whole file is "
            "checked before the first write. Rows that are stored already are skipped, so an import can be repeated.\n"
            "Example:\n"
            "  sluice import barn.csv --key 'barn/{sensor}' --time-column time\n" CLI_EXIT_DOC};
    struct import self = {.common.timeout_ms = CLI_PATIENCE_MS,
                          .conversion = {.table.common = &self.common,
                                         .dates.now_ns = clock_realtime_ns(),
                                         .emit = on_record,
                                         .arg = &self},
                          .shown_ns = clock_monotonic_ns()};
    struct table *table = &self.conversion.table;
    cli_parse(&argp, argc, argv, &self);
    table->file = input_open(&self.common, table->path, self.encoding, &table->activity);
    const int code = table->file != NULL ? run(&self) : CLI_ERROR;
    if (table->file != NULL)
        (void)fclose(table->file);
    overlap_deinit(&self.overlap);
    spool_deinit(&self.spool);
    import_keys_deinit(&self.keys);
    conversion_deinit(&self.conversion);
    return code;
}
