/* sluice export. The rows go through JSON Lines in a temporary file, because a header needs the members of all rows,
 * and pandas needs the same decimals in all times. Only JSON Lines for a terminal are written at once. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "cli/common/labels.h"
#include "cli/common/output.h"
#include "cli/table/command.h"
#include "cli/table/options.h"
#include "cli/table/read/input.h"
#include "cli/table/write_csv.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/text/json_members.h"

struct exporter {
    struct cli_common common;
    const char *source, *path, *time_column, *key_column; /* key_column NULL: none */
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES], at[CLI_TIME_BYTES];
    uint64_t from_ns, to_ns;
    struct sluice_labels filter;
    bool ranged;            /* it asks for a range with those times, also of a single key */
    json_t *gaps, *checked; /* the distinct gaps; by key, how many there were when it was last found intact */
    size_t early_gaps;      /* of those, before the first version */
    enum table_format format;
    struct csv_style style;
    FILE *lines;
    struct bytes pending, value, row, scratch;
    uint64_t versions, deletes;
    json_t *numbers; /* by key, its last version, negated if that is backdated; NULL while no pool has lost any */
    bool spools;     /* `lines` is the temporary file */
    bool stopped;    /* by take_line */
};

/* The members of a line of history, as JSON. */
struct version_line {
    struct json_text key, number, time, data, deleted, gap, labels;
};

enum {
    OPTION_FORMAT = 0x200,
    OPTION_FROM,
    OPTION_TO,
    OPTION_AT,
    OPTION_LABEL,
    OPTION_TIME_COLUMN,
    OPTION_KEY_COLUMN,
    OPTION_DELIMITER,
    OPTION_DECIMAL
};

static const struct argp_option options[] = {
    {"output", 'o', "FILE", 0, "Write to this file instead of standard output", 0},
    {"format", OPTION_FORMAT, "FORMAT", 0, "csv or jsonl (default: by the file's extension, else csv)", 0},
    {"from", OPTION_FROM, "TIME", 0, "Earliest event time", 0},
    {"to", OPTION_TO, "TIME", 0, "Latest event time", 0},
    {"at", OPTION_AT, "TIME", 0, "Export what was known at this commit timestamp (default: now)", 0},
    {"label", OPTION_LABEL, "FILTER", 0, CLI_LABEL_FILTER_DOC, 0},
    {"time-column", OPTION_TIME_COLUMN, "NAME", 0, "Column for the event time (default: time)", 0},
    {"key-column", OPTION_KEY_COLUMN, "NAME", 0, "Column for the key (default: key, for a prefix)", 0},
    {"delimiter", OPTION_DELIMITER, "CHAR", 0,
     "Delimiter of cells (default: a comma, or a semicolon with decimal commas)", 0},
    {"decimal", OPTION_DECIMAL, "MARK", 0, "point (the default) or comma", 0},
    {0},
};

static bool is_prefix(const struct exporter *self)
{
    return self->source[strlen(self->source) - 1] == '/';
}

static void refuse_other_formats(const struct argp_state *state, const char *extension)
{
    static const char *const tables[] = {
        ".parquet", ".parq",    ".pq",  ".arrow", ".arrows", ".feather", ".ipc",  ".orc", ".avro", ".duckdb", ".db",
        ".sqlite",  ".sqlite3", ".h5",  ".hdf5",  ".hdf",    ".nc",      ".zarr", ".npy", ".npz",  ".mat",    ".pkl",
        ".pickle",  ".rds",     ".dta", ".sav",   ".xml",    ".html",    ".yaml", ".yml", NULL};
    static const char *const sheets[] = {".xlsx", ".xls", ".xlsb", ".xlsm", ".ods", NULL};
    static const char *const archives[] = {".gz",     ".gzip", ".bz2", ".xz", ".zst", ".zstd", ".lz4",
                                           ".snappy", ".br",   ".zip", ".7z", ".tar", ".tgz",  NULL};
    const char *advice = NULL;
    if (cell_is_one_of(extension, tables))
        advice = "in Python, pass a tensor or a history to Polars, DuckDB or PyArrow, as in "
                 "polars.DataFrame(client.tensor(KEY, clock='event')).write_parquet(FILE)";
    else if (cell_is_one_of(extension, sheets))
        advice = "a spreadsheet opens a .csv file";
    else if (cell_is_one_of(extension, archives))
        advice = "compress it in a pipe, as in sluice export KEY | gzip >FILE";
    if (advice != NULL)
        argp_error(state, "an export is CSV or JSON Lines, not %s; %s", extension, advice);
}

static void complete_options(struct exporter *self, const struct argp_state *state)
{
    static const char *const lines[] = {".jsonl", ".ndjson", ".json", NULL}, *const tabs[] = {".tsv", NULL};
    const char *dot = self->path != NULL ? strrchr(self->path, '.') : NULL, *extension = dot != NULL ? dot : "";
    if (self->source == NULL || self->source[0] == '\0')
        argp_error(state, "expected a KEY, or a PREFIX that ends with a slash");
    else if (self->key_column == NULL && is_prefix(self))
        self->key_column = "key";
    refuse_other_formats(state, extension);
    if (self->format == TABLE_DETECT)
        self->format = self->common.json || cell_is_one_of(extension, lines) ? TABLE_LINES : TABLE_CSV;
    if (self->style.delimiter == '\0' && cell_is_one_of(extension, tabs))
        self->style.delimiter = '\t';
    if (self->style.delimiter == '\0')
        self->style.delimiter = self->style.decimal_mark == ',' ? ';' : ',';
    if (self->style.delimiter == self->style.decimal_mark)
        argp_error(state, "--delimiter and --decimal must differ");
    self->style.marks_utf8 = self->path != NULL;
}

static error_t parse_option(int key, char *arg, struct argp_state *state)
{
    struct exporter *self = state->input;
    switch (key) {
    case 'o':
        self->path = strcmp(arg, "-") == 0 ? NULL : arg;
        return 0;
    case OPTION_FORMAT:
        self->format = table_option_format(state, arg);
        return 0;
    case OPTION_FROM:
    case OPTION_TO:
        cli_store_time(state, arg, key == OPTION_FROM ? self->from : self->to);
        return 0;
    case OPTION_AT:
        cli_store_time(state, arg, self->at);
        return 0;
    case OPTION_LABEL:
        cli_label_filter_option(state, arg, &self->filter);
        return 0;
    case OPTION_TIME_COLUMN:
        self->time_column = arg;
        return 0;
    case OPTION_KEY_COLUMN:
        self->key_column = arg;
        return 0;
    case OPTION_DELIMITER:
        self->style.delimiter = table_option_delimiter(state, arg);
        return 0;
    case OPTION_DECIMAL:
        self->style.decimal_mark = table_option_decimal(state, arg);
        return 0;
    case ARGP_KEY_ARG:
        if (self->source != NULL)
            argp_error(state, "expected one KEY or PREFIX, but got another: %s", arg);
        self->source = arg;
        return 0;
    case ARGP_KEY_END:
        complete_options(self, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* --- A version as a row --- */

static bool starts_with(struct json_text text, const char *start)
{
    return text.size >= strlen(start) && memcmp(text.data, start, strlen(start)) == 0;
}

static struct version_line split_line(struct json_text line)
{
    struct version_line out = {0};
    for (struct json_members members = {.rest = line}; json_members_next(&members);) {
        if (starts_with(members.name, "\"key\""))
            out.key = members.value;
        else if (starts_with(members.name, "\"object_time_ns\""))
            out.time = members.value;
        else if (starts_with(members.name, "\"version\""))
            out.number = members.value;
        else if (starts_with(members.name, "\"labels\""))
            out.labels = members.value;
        else if (starts_with(members.name, "\"gap\""))
            out.gap = members.value;
        else if (starts_with(members.name, "\"data\""))
            out.data = members.value;
        else if (starts_with(members.name, "\"deleted\""))
            out.deleted = members.value;
    }
    return out;
}

static bool refuse(const struct exporter *self, const struct version_line *version, const char *why)
{
    cli_complain(&self->common, "%.*s: %s", (int)version->key.size, version->key.data, why);
    return false;
}

static void append_name(struct bytes *row, const char *name)
{
    append_text(row, row->size == 0 ? "{" : ",");
    append_quoted(row, name, strlen(name));
    append_text(row, ":");
}

/* With 0, 3, 6 or 9 decimals. */
static void append_time(struct exporter *self, uint64_t time_ns)
{
    char text[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(time_ns, text);
    size_t size = strlen(text) - 1;
    while (memcmp(text + size - 3, "000", 3) == 0)
        size -= 3;
    size -= text[size - 1] == '.';
    text[size] = 'Z';
    append_quoted(&self->row, text, size + 1);
    self->style.time_size = MAX(self->style.time_size, size);
}

static bool append_members(struct exporter *self, const struct version_line *version, struct json_text object)
{
    for (struct json_members members = {.rest = object}; json_members_next(&members);) {
        const char *name = cli_must((void *)decode_string(members.name, &self->scratch).data);
        if (strcmp(name, self->time_column) == 0)
            return refuse(self, version, "a member has the name of the time column; give another with --time-column");
        if (self->key_column != NULL && strcmp(name, self->key_column) == 0)
            return refuse(self, version, "a member has the name of the key column; give another with --key-column");
        append_name(&self->row, name);
        append_compact(&self->row, members.value);
    }
    return true;
}

static bool append_value(struct exporter *self, const struct version_line *version)
{
    const char *base64 = decode_string(version->data, &self->scratch).data;
    self->value.size = 0;
    if (base64 == NULL || !cli_base64_decode(base64, &self->value))
        return refuse(self, version, "a value is corrupt on all replicas; leave it out with --from or --to");
    const char *text = cli_text(&self->value);
    const struct json_text value = {text, self->value.size};
    if (strlen(text) != value.size || !text_utf8_valid(text, value.size))
        return refuse(
            self, version,
            "a value is compressed, or neither JSON nor text; export other keys, or use sluice cp or sluice backup");
    const bool is_json = json_text_is_valid(value);
    if (is_json && text[strspn(text, " \t\r\n")] == '{')
        return append_members(self, version, value);
    append_name(&self->row, "value");
    if (is_json)
        append_compact(&self->row, value);
    else
        append_quoted(&self->row, text, value.size);
    return true;
}

static bool write_failed(const struct exporter *self)
{
    cli_complain(&self->common, "%s cannot be written: %s", self->path != NULL ? self->path : "standard output",
                 strerror(errno));
    return false;
}

static bool overtaken(const struct exporter *self)
{
    cli_complain(&self->common,
                 "%s: versions were removed during the export, which is incomplete; run it again, or "
                 "relax the pool's retention first",
                 self->source);
    return false;
}

static bool has_label(const struct version_line *version, const char *quoted_name)
{
    for (struct json_members members = {.rest = version->labels};
         version->labels.size > 0 && json_members_next(&members);)
        if (starts_with(members.name, quoted_name))
            return true;
    return false;
}

static bool is_filtered(const struct exporter *self)
{
    return self->from_ns > 0 || self->to_ns < UINT64_MAX || self->filter.size > 0;
}

/* Has a filter made the hole after this version? Retention would have removed the version first. */
static bool is_still_kept(struct exporter *self, struct json_text key, json_int_t number)
{
    const json_int_t gaps = (json_int_t)json_object_size(self->gaps);
    if (json_integer_value(json_object_getn(self->checked, key.data, key.size)) == gaps)
        return true;
    if (json_object_setn_new_nocheck(self->checked, key.data, key.size, json_integer(gaps)) != 0)
        cli_must_status(SLUICE_MEMORY);
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/objects/", cli_must((void *)decode_string(key, &self->scratch).data));
    cli_must_status(bytes_printf(&path, "?version=%lld", (long long)number));
    struct http_request request = {
        .method = "HEAD", .path = cli_text(&path), .what = self->source, .quiet = {404, 410}};
    CURL *stream = http_swap_handle(NULL);
    const bool kept = http_call(&self->common, &request, &answer) == CLI_OK || answer.status == 404; /* a delete */
    curl_easy_cleanup(http_swap_handle(stream));
    http_answer_free(&answer);
    bytes_free(&path);
    return kept;
}

/* A pool with retention nearly always reports a gap. Only a hole in a key's numbers shows that rows are missing. */
static bool follows(struct exporter *self, const struct version_line *version)
{
    if (self->numbers == NULL)
        return true;
    const json_int_t number = strtoll(version->number.data, NULL, 10);
    const json_t *last = json_object_getn(self->numbers, version->key.data, version->key.size);
    const json_int_t step = number - llabs(json_integer_value(last));
    /* A history leaves out the restatement that follows a backdated version. */
    if (last != NULL && step != 1 && (step != 2 || json_integer_value(last) > 0) &&
        !(is_filtered(self) && is_still_kept(self, version->key, number - step)))
        return overtaken(self);
    const bool backdated = has_label(version, "\"" BACKDATED_LABEL "\"");
    if (json_object_setn_new_nocheck(self->numbers, version->key.data, version->key.size,
                                     json_integer(backdated ? -number : number)) != 0)
        cli_must_status(SLUICE_MEMORY);
    return true;
}

/* With a filter, no later row may come to show the hole. */
static bool ends_are_kept(struct exporter *self)
{
    const char *key = NULL;
    const json_t *last = NULL;
    if (!is_filtered(self) || json_object_size(self->gaps) == self->early_gaps)
        return true;
    json_object_foreach(self->numbers, key, last)
    {
        if (!is_still_kept(self, (struct json_text){key, strlen(key)}, llabs(json_integer_value(last))))
            return overtaken(self);
    }
    return true;
}

static bool take_gap(struct exporter *self, struct json_text gap)
{
    if (json_object_setn_new_nocheck(self->gaps, gap.data, gap.size, json_true()) != 0)
        cli_must_status(SLUICE_MEMORY);
    if (self->versions == 0)
        self->early_gaps = json_object_size(self->gaps);
    if (self->numbers == NULL && self->versions > 0)
        return overtaken(self);
    if (self->numbers == NULL)
        self->numbers = cli_must(json_object());
    return true;
}

static bool take_line(struct exporter *self, struct json_text line)
{
    const struct version_line version = split_line(line);
    if (version.gap.size > 0)
        return take_gap(self, version.gap);
    if (version.key.size == 0 || version.number.size == 0 || version.time.size == 0) {
        cli_complain(&self->common, "expected a version from the gateway, but got: %.200s", line.data);
        return false;
    }
    const uint64_t time_ns = strtoull(version.time.data + 1, NULL, 10);
    self->versions++;
    if (!follows(self, &version))
        return false;
    if (time_ns < self->from_ns || time_ns > self->to_ns || has_label(&version, "\"" SUPERSEDED_LABEL "\""))
        return true;
    if (starts_with(version.deleted, "true")) {
        self->deletes++;
        return true;
    }
    self->row.size = 0;
    append_name(&self->row, self->time_column);
    append_time(self, time_ns);
    if (self->key_column != NULL) {
        append_name(&self->row, self->key_column);
        append_json(&self->row, version.key);
    }
    if (!append_value(self, &version))
        return false;
    append_text(&self->row, "}\n");
    return fwrite(self->row.data, self->row.size, 1, self->lines) == 1 ||
           (self->spools ? scratch_failed(&self->common) : write_failed(self));
}

/* --- The transfer --- */

static bool on_data(void *arg, const char *data, size_t size)
{
    struct exporter *self = arg;
    const char *end = data + size;
    for (const char *newline; (newline = memchr(data, '\n', (size_t)(end - data))) != NULL; data = newline + 1) {
        append_json(&self->pending, (struct json_text){data, (size_t)(newline - data)});
        const char *line = cli_text(&self->pending);
        self->stopped = self->pending.size > 0 && !take_line(self, (struct json_text){line, self->pending.size});
        if (self->stopped)
            return false;
        self->pending.size = 0;
    }
    append_json(&self->pending, (struct json_text){data, (size_t)(end - data)});
    return true;
}

static void history_path(const struct exporter *self, bool ranged, struct bytes *path)
{
    if (!is_prefix(self) && !ranged) {
        cli_key_path(path, "/v1/history/", self->source);
        return;
    }
    append_text(path, "/v1/history");
    cli_query(path, "prefix", self->source);
    cli_query(path, "gaps", "true");
    cli_query(path, "exact", is_prefix(self) ? NULL : "true");
    if (ranged && self->from_ns > 0)
        cli_must_status(bytes_printf(path, "&object_from=%" PRIu64 "ns", self->from_ns));
    if (ranged && self->to_ns < UINT64_MAX)
        cli_must_status(bytes_printf(path, "&object_to=%" PRIu64 "ns", self->to_ns));
}

static int read_history(struct exporter *self, struct http_answer *answer)
{
    struct bytes path = {0};
    history_path(self, self->ranged, &path);
    cli_query(&path, "data", "true");
    cli_query(&path, "to", self->at[0] != '\0' ? self->at : NULL);
    cli_label_filter_query(&path, &self->filter);
    struct http_request request = {.method = "GET",
                                   .path = cli_text(&path),
                                   .what = self->source,
                                   .quiet = {self->ranged ? 403 : 0},
                                   .sink = on_data,
                                   .arg = self};
    http_add(&self->common, &request, "Accept", "application/x-ndjson");
    const int code = http_call(&self->common, &request, answer);
    bytes_free(&path);
    return code;
}

/* An export that matches nothing is empty, but one of an unknown name fails. */
static int find_any_version(const struct exporter *self)
{
    struct bytes path = {0};
    json_t *page = NULL;
    history_path(self, false, &path);
    cli_query(&path, "limit", "1");
    int code = http_get_json(&self->common, cli_text(&path), self->source, &page);
    if (code == CLI_OK && json_array_size(json_object_get(page, "versions")) == 0)
        code = CLI_NOT_FOUND;
    json_decref(page);
    bytes_free(&path);
    return code;
}

static int write_lines(struct exporter *self, FILE *out)
{
    struct http_answer answer = {0};
    self->lines = out;
    int code = read_history(self, &answer);
    /* A token for just one key allows no range. */
    if (answer.status == 403) {
        self->ranged = false;
        http_answer_free(&answer);
        code = read_history(self, &answer);
    }
    bool unknown = (code == CLI_OK && self->versions == 0) || answer.status == 404;
    if (unknown && code == CLI_OK && (is_filtered(self) || self->at[0] != '\0')) {
        code = find_any_version(self);
        unknown = code == CLI_NOT_FOUND;
    }
    if (unknown) {
        cli_complain(&self->common, "%s has no versions%s", self->source,
                     is_prefix(self) ? "" : "; a prefix ends with a slash");
        code = CLI_NOT_FOUND;
    }
    if (code != CLI_OK && self->versions > 0 && !self->stopped)
        cli_complain(&self->common, "the export is incomplete: the connection broke, or retention overtook it");
    http_answer_free(&answer);
    return code == CLI_OK && !ends_are_kept(self) ? CLI_ERROR : code;
}

static bool copy_as_csv(struct exporter *self, FILE *out)
{
    struct table table = {.common = &self->common, .path = self->source, .file = self->lines, .format = TABLE_LINES};
    const bool good = table_open(&table) && table__column(&table, self->time_column) != NULL &&
                      table_write_csv(&table, self->style, out);
    table_deinit(&table);
    return good;
}

static bool copy_as_lines(struct exporter *self, FILE *out)
{
    char *line = NULL;
    size_t capacity = 0;
    self->row.size = 0;
    append_name(&self->row, self->time_column);
    const size_t before_time = self->row.size + 1;
    while (getline(&line, &capacity, self->lines) > (ssize_t)before_time) {
        (void)fwrite(line, 1, before_time, out);
        (void)fputs(table_write_time(line + before_time, self->style.time_size, out), out);
    }
    free(line);
    return feof(self->lines) || scratch_failed(&self->common);
}

static int write_rows(struct exporter *self, FILE *out)
{
    self->spools = self->format == TABLE_CSV || !isatty(fileno(out));
    if (!self->spools)
        return write_lines(self, out);
    FILE *spool = scratch_create(&self->common);
    if (spool == NULL)
        return CLI_ERROR;
    int code = write_lines(self, spool);
    if (code == CLI_OK &&
        !((fseek(spool, 0, SEEK_SET) == 0 || scratch_failed(&self->common)) &&
          (self->format == TABLE_CSV ? copy_as_csv : copy_as_lines)(self, out) && (!ferror(out) || write_failed(self))))
        code = CLI_ERROR;
    (void)fclose(spool);
    return code;
}

static int run(struct exporter *self)
{
    struct output output = {.common = &self->common, .path = self->path, .file = self->path == NULL ? stdout : NULL};
    int code = CLI_ERROR;
    if (self->path == NULL || output_open(&output))
        code = write_rows(self, output.file);
    if (self->path != NULL && !output_end(&output, code == CLI_OK) && code == CLI_OK)
        code = CLI_ERROR;
    if (code == CLI_OK && self->deletes > 0)
        cli_complain(&self->common, "deletes have no rows: %" PRIu64 " left out", self->deletes);
    return code;
}

static uint64_t time_or(const char *text, uint64_t otherwise)
{
    uint64_t time_ns = 0;
    return clock_parse(text, strlen(text), &time_ns) ? time_ns : otherwise;
}

int cli_export(int argc, char **argv)
{
    static const struct argp argp = {
        .options = options,
        .parser = parse_option,
        .children = cli_common_child,
        .args_doc = "KEY\nPREFIX/",
        .doc = "Writes the versions of a key, or of all keys under a prefix, as CSV or JSON Lines.\v"
               "Rows are in commit order. Each has the event time and the members of a JSON object; any other value is "
               "in the "
               "column value. In CSV, an apostrophe precedes text that a spreadsheet would take for a formula or a "
               "number.\n"
               "Example:\n"
               "  sluice export barn/ --from -7d -o week.csv\n" CLI_TIME_DOC CLI_EXIT_DOC};
    struct exporter self = {.common.timeout_ms = CLI_PATIENCE_MS, .time_column = "time", .style.decimal_mark = '.'};
    cli_parse(&argp, argc, argv, &self);
    self.from_ns = time_or(self.from, 0);
    self.to_ns = time_or(self.to, UINT64_MAX);
    if (self.from_ns > self.to_ns) {
        cli_complain(&self.common, "--from is later than --to");
        return CLI_USAGE;
    }
    self.ranged = true;
    self.gaps = cli_must(json_object());
    self.checked = cli_must(json_object());
    const int code = run(&self);
    json_decref(self.checked);
    json_decref(self.gaps);
    json_decref(self.numbers);
    bytes_free(&self.scratch);
    bytes_free(&self.row);
    bytes_free(&self.value);
    bytes_free(&self.pending);
    return code;
}
