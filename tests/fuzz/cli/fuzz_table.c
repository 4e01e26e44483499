/* The files of `sluice import`: every record that comes out is one that the gateway accepts, and that a later import
 * recognizes as its row. An input that begins with % has a time format in its first line. Its size chooses the other
 * options. */
#include <stdlib.h>
#include <string.h>

#include "cli/bridge/event_time.h"
#include "cli/table/likeness.h"
#include "cli/table/write_csv.h"
#include "gateway/text/bulk_line.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void ignore(const char *message)
{
    (void)message;
}

static bool check_record(void *arg, struct json_text record, uint64_t time_ns)
{
    struct conversion *conversion = arg;
    struct bulk_line line;
    struct bytes cells = {0};
    char *storage = cli_must(malloc(record.size));
    ASSERT(bulk_line_read(record, storage, &line) == NULL && line.time.ns == time_ns);
    ASSERT(conversion__other_time(conversion, time_ns) != time_ns);
    (void)likeness_save_cells(conversion, &cells);
    const char *saved = cli_text(&cells);
    const struct json_text value = {record.data + conversion->value_start,
                                    record.size - conversion->value_start - strlen("}\n")};
    ASSERT(likeness_of(conversion, (struct json_text){saved, cells.size}, value) == LIKENESS_CELLS);
    bytes_free(&cells);
    free(storage);
    return true;
}

static void choose_layout(struct conversion *self, size_t choice)
{
    struct table *table = &self->table;
    switch (choice % 11) {
    case 1:
        table->aligned = true;
        table->delimiter = ' ';
        break;
    case 2:
        table->widths[table->width_count++] = 10;
        table->widths[table->width_count++] = 2;
        table->no_header = true;
        ASSERT(table_set_names(table, "t,k") == NULL);
        break;
    case 3:
        table->header_line = 2;
        table->lines = (struct line_range){3, 9};
        ASSERT(table_set_names(table, "t,3=k") == NULL);
        break;
    case 4:
        self->dates.unit = "min";
        ASSERT(conversion_set_start(self, "2024-10-27") == NULL);
        break;
    case 5:
        self->last_line = LAST_LINE_COMPLETE;
        ASSERT(conversion_add_missing(self, "-99") == NULL && conversion_name_column(self, "v", ROLE_NUMBER) == NULL);
        break;
    default:
        break;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct cli_common common = {.command = "", .divert = ignore};
    static FILE *nowhere;
    if (nowhere == NULL) {
        nowhere = cli_must(fopen("/dev/null", "we"));
        ASSERT(event_time_set_zone("Europe/Berlin"));
    }
    if (size == 0)
        return 0;
    struct conversion self = {
        .table = {.common = &common, .path = "", .file = cli_must(fmemopen((void *)data, size, "r"))},
        .dates = {.order = size % 4, .unit = size % 5 == 0 ? "excel" : NULL, .now_ns = UINT64_C(1) << 61},
        .has_zone = true,
        .repeated_hour = REPEATED_ORDER,
        .skip_invalid = true,
        .emit = check_record,
        .arg = &self};
    ASSERT(conversion_set_key(&self, "a/{k}") == NULL && conversion_name_column(&self, "t", ROLE_TIME) == NULL);
    char *format = cli_must(strndup((const char *)data, size));
    format[strcspn(format, "\n")] = '\0';
    const bool valid = format[0] != '%' || (date_pattern_init(&self.pattern, format) == NULL &&
                                            conversion_set_start(&self, "2024-10-27") == NULL);
    choose_layout(&self, size);
    if (valid && conversion_survey(&self) && conversion_run(&self) && self.table.format == TABLE_LINES)
        (void)table_write_csv(&self.table, (struct csv_style){.delimiter = ';', .decimal_mark = ','}, nowhere);
    (void)fclose(self.table.file);
    conversion_deinit(&self);
    free(format);
    return 0;
}
