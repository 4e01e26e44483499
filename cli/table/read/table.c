#include "cli/table/read/table.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "protocol/text/bom.h"

bool table_complain(const struct table *self, uint64_t line, const char *format, ...)
{
    char message[1024];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    if (line == 0)
        cli_complain(self->common, "%s: %s", self->path, message);
    else
        cli_complain(self->common, "%s, line %" PRIu64 ": %s", self->path, line, message);
    return false;
}

/* Ends with LF, CR or both. `out` has room for TABLE_ROW_BYTES_MAX + 2 bytes. */
static size_t read_line(FILE *file, char *out)
{
    size_t size = 0;
    int c = 0;
    while (c != '\n' && c != '\r' && size <= TABLE_ROW_BYTES_MAX && (c = getc_unlocked(file)) != EOF)
        out[size++] = (char)c;
    if (c != '\r')
        return size;
    c = getc_unlocked(file);
    if (c == '\n')
        out[size++] = '\n';
    else if (c != EOF)
        (void)ungetc(c, file);
    return size;
}

enum row_end table__row_end(struct json_text line)
{
    const char last = line.size > 0 ? line.data[line.size - 1] : '\n';
    return last == '\n' || last == '\r' ? ROW_ENDED : last == '"' ? ROW_AFTER_CELL : ROW_IN_CELL;
}

static bool is_utf8(const char *text, size_t size)
{
    uint64_t word = 0;
    for (; size >= sizeof(word); text += sizeof(word), size -= sizeof(word)) {
        memcpy(&word, text, sizeof(word));
        if ((word & UINT64_C(0x8080808080808080)) != 0)
            break;
    }
    return text_utf8_valid(text, size);
}

bool table__each_line(struct table *self, struct line_range lines,
                      bool (*take)(void *arg, struct json_text line, uint64_t number), void *arg)
{
    char *line = cli_must(malloc(TABLE_ROW_BYTES_MAX + 2));
    bool good = fseeko(self->file, 0, SEEK_SET) == 0 || table_complain(self, 0, "%s", strerror(errno));
    uint64_t left = self->size;
    for (uint64_t number = 1; good && (lines.last == 0 || number <= lines.last); number++) {
        const size_t found = read_line(self->file, line), size = MIN(found, left), mark = bom_size(line, size);
        if (size == 0)
            break;
        left -= size;
        if (size > TABLE_ROW_BYTES_MAX)
            good = table_complain(self, number, "the line is longer than the limit of 1 MiB");
        else if (number < lines.first)
            continue;
        else if (!is_utf8(line, size))
            good = table_complain(self, number,
                                  "the text is not UTF-8; give its encoding, such as --encoding windows-1252");
        else
            good = take(arg, (struct json_text){line + mark, size - mark}, number);
    }
    free(line);
    return good && (!ferror(self->file) || table_complain(self, 0, "%s", strerror(errno)));
}

static size_t trim(const char **text)
{
    *text += strspn(*text, " #");
    size_t size = strlen(*text);
    while (size > 0 && (*text)[size - 1] == ' ')
        size--;
    return size;
}

bool table__same_name(const char *a, const char *b)
{
    const size_t size = trim(&a);
    return size == trim(&b) && strncasecmp(a, b, size) == 0;
}

/* An exact match wins over one in another letter case. */
static void bind_names(struct table *self, struct column *column)
{
    for (struct named_column *named = self->named; named < self->named + self->named_count; named++) {
        if (named->column == NULL ? !table__same_name(named->name, column->name)
                                  : strcmp(named->name, column->name) != 0)
            continue;
        if (named->column != NULL)
            named->column->roles &= ~(unsigned)named->role;
        named->column = column;
        column->roles |= named->role;
    }
}

struct column *table__column(struct table *self, const char *name)
{
    const json_t *position = json_object_get(self->positions, name);
    if (position != NULL)
        return self->columns[json_integer_value(position)];
    if (self->column_count == TABLE_COLUMNS_MAX || strlen(name) > KEY_BYTES_MAX) {
        (void)table_complain(self, self->line, "the limit is %d columns, with names of %d bytes", TABLE_COLUMNS_MAX,
                             KEY_BYTES_MAX);
        return NULL;
    }
    struct column *column = cli_must(calloc(1, sizeof(*column)));
    column->name = cli_must(strdup(name));
    if (json_object_set_new_nocheck(self->positions, name, json_integer((json_int_t)self->column_count)) != 0)
        cli_must_status(SLUICE_MEMORY);
    self->columns[self->column_count++] = column;
    bind_names(self, column);
    return column;
}

void table__clear_row(struct table *self)
{
    while (self->row_size > 0)
        self->row[--self->row_size]->cell = NULL;
    self->defect = NULL;
}

const char *table_set_names(struct table *self, const char *list)
{
    size_t position = 1;
    if (!text_utf8_valid(list, strlen(list)))
        return "--columns must be UTF-8";
    do {
        list += strspn(list, " ");
        const size_t digits = strspn(list, "0123456789");
        if (digits > 0 && list[digits] == '=') {
            position = strtoul(list, NULL, 10);
            list += digits + 1;
        }
        if (position == 0 || position > TABLE_COLUMNS_MAX || self->names[position - 1] != NULL)
            return "--columns can name each of the columns 1 to 4096 once";
        const size_t size = strcspn(list, ",");
        self->names[position - 1] = cli_must(strndup(list, size));
        self->name_count = MAX(self->name_count, position);
        position++;
        list += size;
    } while (*list++ == ',');
    return NULL;
}

bool table_open(struct table *self)
{
    char start[256];
    self->positions = cli_must(json_object());
    if (fseeko(self->file, 0, SEEK_END) != 0)
        return table_complain(self, 0, "%s", strerror(errno));
    self->size = (uint64_t)ftello(self->file);
    const size_t size = fseeko(self->file, 0, SEEK_SET) == 0 ? fread(start, 1, sizeof(start), self->file) : 0;
    const size_t mark = bom_size(start, size);
    struct json_text rest = {start + mark, size - mark};
    const struct json_text first = json_scan_token(&rest), second = json_scan_token(&rest);
    if (second.size > 0 && first.data[0] == '[' && second.data[0] == '{')
        return table_complain(self, 0,
                              "this is a JSON array, not one object on each line; convert it with jq -c '.[]'");
    if (self->format == TABLE_DETECT)
        self->format = first.size > 0 && first.data[0] == '{' ? TABLE_LINES : TABLE_CSV;
    if (self->format == TABLE_LINES && (self->name_count > 0 || self->header_line > 0 || self->width_count > 0))
        return table_complain(self, 0, "--columns, --header-line and --widths do not apply to JSON Lines");
    return self->format == TABLE_LINES || csv__find_header(self);
}

bool table_read(struct table *self, table_visit visit, void *arg)
{
    return self->format == TABLE_LINES ? jsonl__read(self, visit, arg) : csv__read(self, visit, arg);
}

void table_deinit(struct table *self)
{
    for (size_t i = 0; i < self->column_count; i++) {
        free(self->columns[i]->name);
        free(self->columns[i]->heading);
        bytes_free(&self->columns[i]->member);
        free(self->columns[i]);
    }
    for (size_t i = 0; i < self->name_count; i++)
        free(self->names[i]);
    json_decref(self->positions);
}
