#include "cli/table/cut_row.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"

#define CUT_BYTES_MAX 256U  /* of a cell; each byte can cost a request */
#define TIES_MAX      1024U /* readings of one key and time */

struct search {
    struct conversion *conversion;
    const uint64_t *lines, *end;
    uint32_t checksum; /* of the rows so far */
    int code;
};

/* The readings of the conversion's key at one time, oldest first. NULL: there are too many. */
static json_t *fetch(struct search *self, uint64_t time_ns)
{
    const struct cli_common *common = self->conversion->table.common;
    const char *key = cli_text(&self->conversion->key);
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_key_path(&path, "/v1/history/", key);
    cli_must_status(bytes_printf(&path, "?clock=object&data=true&limit=%u&from=%" PRIu64 "ns&to=%" PRIu64 "ns",
                                 TIES_MAX + 1, time_ns, time_ns));
    struct http_request request = {.method = "GET", .path = cli_text(&path), .what = key, .quiet = {403, 404, 410}};
    http_add(common, &request, "Accept", "application/x-ndjson");
    const int code = http_call(common, &request, &answer);
    if (answer.status != 403 && answer.status != 404 && answer.status != 410)
        self->code = code;
    json_auto_t *readings = cli_must(json_array());
    const char *line = code == CLI_OK ? cli_text(&answer.body) : "";
    for (const char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        json_auto_t *reading = json_loadb(line, (size_t)(end - line), 0, NULL);
        if (json_object_get(reading, "object_time_ns") != NULL)
            json_array_append(readings, reading);
    }
    http_answer_free(&answer);
    bytes_free(&path);
    return json_array_size(readings) <= TIES_MAX ? json_incref(readings) : NULL;
}

static bool has_checksum(const json_t *reading, uint32_t checksum)
{
    const char *label = json_string_value(json_object_get(json_object_get(reading, "labels"), LAST_LINE_LABEL));
    return label != NULL && strtoul(label, NULL, 16) == checksum;
}

static void append_reading(struct bytes *out, const char *key, uint64_t time_ns, const json_t *reading)
{
    json_auto_t *record = cli_must(json_pack(
        "{s:s, s:o, s:O*, s:O*, s:O*, s:O*}", "key", key, "object_time", json_sprintf("%" PRIu64 "ns", time_ns), "data",
        json_object_get(reading, "data"), "content_type", json_object_get(reading, "content_type"), "content_encoding",
        json_object_get(reading, "content_encoding"), "labels", json_object_get(reading, "labels")));
    char *text = cli_must(json_dumps(record, JSON_COMPACT));
    cli_must_status(bytes_printf(out, "%s\n", text));
    free(text);
}

/* A correction supersedes all readings of its time, so it stores the others again. */
static int supersede(const struct search *self, uint64_t time_ns, const struct bytes *others)
{
    const struct cli_common *common = self->conversion->table.common;
    const char *key = cli_text(&self->conversion->key);
    struct bytes path = {0};
    struct http_answer answer = {0};
    if (others->size > 0) {
        append_text(&path, "/v1/bulk?replace=true");
    } else {
        cli_key_path(&path, "/v1/withdraw/", key);
        cli_must_status(bytes_printf(&path, "?from=%" PRIu64 "ns&to=%" PRIu64 "ns", time_ns, time_ns));
    }
    struct http_request request = {
        .method = "POST", .path = cli_text(&path), .what = key, .body = others->data, .body_size = others->size};
    if (others->size > 0)
        http_add(common, &request, "Content-Type", "application/x-ndjson");
    const int code = http_call(common, &request, &answer);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static void remove_at(struct search *self, uint64_t time_ns, uint32_t checksum)
{
    const struct table *table = &self->conversion->table;
    const char *key = cli_text(&self->conversion->key);
    json_auto_t *readings = fetch(self, time_ns);
    struct bytes others = {0};
    bool found = false;
    for (size_t i = 0; i < json_array_size(readings); i++) {
        if (has_checksum(json_array_get(readings, i), checksum))
            found = true;
        else
            append_reading(&others, key, time_ns, json_array_get(readings, i));
    }
    if (found)
        self->code = supersede(self, time_ns, &others);
    if (found && self->code == CLI_OK)
        (void)table_complain(table, table->line,
                             "the row was stored in %s while its time or key was half written; that reading is now "
                             "superseded",
                             key);
    else if (found)
        (void)table_complain(table, table->line,
                             "the row was stored in %s while its time or key was half written, and cannot be removed; "
                             "to import the rest all the same, give --header-line %" PRIu64 " --lines %" PRIu64 "-",
                             key, table->header_line, table->line);
    bytes_free(&others);
}

/* Converts the current row as if the file ended at each byte of its last cell. */
static void try_cuts(struct search *self)
{
    struct conversion *conversion = self->conversion;
    struct column *column = conversion->table.row[conversion->table.row_size - 1];
    const char *whole = column->cell;
    const struct date_pattern unread = conversion->pattern;
    char cut[CUT_BYTES_MAX + 1];
    column->cell = cut;
    for (size_t size = 1; self->code == CLI_OK && size < strlen(whole) && size <= CUT_BYTES_MAX; size++) {
        uint64_t instants[2];
        *(char *)mempcpy(cut, whole, size) = '\0';
        const bool valid = conversion__read_key(conversion) == NULL && conversion__instants(conversion, instants);
        conversion->pattern = unread;
        for (size_t i = 0; valid && self->code == CLI_OK && i < (instants[0] == instants[1] ? 1U : 2U); i++)
            remove_at(self, instants[i], last_line_checksum(self->checksum, &conversion->table));
    }
    column->cell = whole;
}

static bool visit_row(void *arg)
{
    struct search *self = arg;
    const struct table *table = &self->conversion->table;
    uint64_t instants[2];
    if (self->lines == self->end)
        return true;
    if (table->line == *self->lines) {
        self->lines++;
        try_cuts(self);
    }
    if (self->conversion->pattern.text != NULL) /* a format without a year follows the rows */
        (void)conversion__instants(self->conversion, instants);
    self->checksum = last_line_checksum(self->checksum, table);
    return self->code == CLI_OK;
}

int cut_rows_remove(struct conversion *conversion, const uint64_t *lines, size_t count)
{
    if (count == 0)
        return CLI_OK;
    struct search self = {.conversion = conversion, .lines = lines, .end = lines + count};
    const bool good = table_read(&conversion->table, visit_row, &self);
    return good || self.code != CLI_OK ? self.code : CLI_ERROR;
}
