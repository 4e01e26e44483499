/* How answers are shown, and values read and coded. */
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/common/cli.h"
#include "core/base/panic.h"
#include "core/base/text.h"
#include "protocol/text/base64.h"
#include "protocol/wire.h"

void cli_print_json(const json_t *json)
{
    if (json_dumpf(json, stdout, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION(15)) != 0)
        cli_must(NULL);
    putchar('\n');
}

void cli_print_text(FILE *file, const char *text, size_t size)
{
    for (size_t at = 0, length; at < size; at += length) {
        const unsigned char first = (unsigned char)text[at];
        length = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : first >= 0x80 ? 2 : 1;
        const bool valid = length <= size - at && text_utf8_valid(text + at, length);
        const bool c0 = (first < 0x20 && first != '\n' && first != '\t') || first == 0x7f;
        const bool c1 = valid && first == 0xc2 && (unsigned char)text[at + 1] < 0xa0;
        if (!valid)
            length = 1;
        if (!valid || c0 || c1)
            (void)putc('?', file);
        else
            (void)fwrite(text + at, 1, length, file);
    }
}

void cli_print_line(FILE *file, const char *text, size_t size)
{
    size_t start = 0;
    for (size_t at = 0; at < size; at++) {
        if (text[at] != '\n' && text[at] != '\r' && text[at] != '\t')
            continue;
        cli_print_text(file, text + start, at - start);
        (void)putc(' ', file);
        start = at + 1;
    }
    cli_print_text(file, text + start, size - start);
}

void cli_printf(FILE *file, const char *format, ...)
{
    char *text = NULL;
    va_list arguments;
    va_start(arguments, format);
    const int size = vasprintf(&text, format, arguments);
    va_end(arguments);
    cli_print_text(file, cli_must(size < 0 ? NULL : text), (size_t)size);
    free(text);
}

const char *cli_member(const json_t *object, const char *name, char scratch[CLI_NUMBER_BYTES])
{
    const json_t *member = json_object_get(object, name);
    if (json_is_string(member))
        return json_string_value(member);
    if (json_is_integer(member)) {
        snprintf(scratch, CLI_NUMBER_BYTES, "%lld", (long long)json_integer_value(member));
        return scratch;
    }
    if (json_is_real(member)) {
        snprintf(scratch, CLI_NUMBER_BYTES, "%.3g", json_real_value(member));
        return scratch;
    }
    if (json_is_boolean(member))
        return json_is_true(member) ? "yes" : "no";
    return "-";
}

void cli_size_text(uint64_t size, char out[CLI_NUMBER_BYTES])
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    if (size < 1024) {
        snprintf(out, CLI_NUMBER_BYTES, "%llu B", (unsigned long long)size);
        return;
    }
    double value = (double)size / 1024;
    size_t unit = 0;
    for (; value >= 1023.95; unit++)
        value /= 1024;
    snprintf(out, CLI_NUMBER_BYTES, "%.1f %s", value, units[unit]);
}

void cli_member_size(const json_t *object, const char *name, char out[CLI_NUMBER_BYTES])
{
    char scratch[CLI_NUMBER_BYTES], *end = NULL;
    const char *text = cli_member(object, name, scratch);
    unsigned long long size = strtoull(text, &end, 10);
    if (*text < '0' || *text > '9' || *end != '\0')
        snprintf(out, CLI_NUMBER_BYTES, "-");
    else
        cli_size_text(size, out);
}

/* --- tables ------------------------------------------------------------------------------------------------------ */

void cli_table_cell(struct cli_table *self, const char *text)
{
    if (self->count == self->capacity) {
        self->capacity = self->capacity == 0 ? 64 : self->capacity * 2;
        self->cells = cli_must(reallocarray(self->cells, self->capacity, sizeof(*self->cells)));
    }
    self->cells[self->count++] = cli_must(strdup(text));
}

/* Columns on a screen, for UTF-8 of one column a character. */
static size_t width(const char *text)
{
    size_t columns = 0;
    for (; *text != '\0'; text++)
        columns += ((unsigned char)*text & 0xc0) != 0x80;
    return columns;
}

void cli_table_print(struct cli_table *self)
{
    ASSERT(self->columns > 0 && self->count % self->columns == 0);
    size_t *widest = cli_must(calloc(self->columns, sizeof(*widest)));
    for (size_t i = 0; i < self->count; i++)
        if (width(self->cells[i]) > widest[i % self->columns])
            widest[i % self->columns] = width(self->cells[i]);
    for (size_t i = 0; i < self->count; i++) {
        bool last = (i + 1) % self->columns == 0;
        cli_print_line(stdout, self->cells[i], strlen(self->cells[i]));
        if (last)
            putchar('\n');
        else
            printf("%*s", (int)(widest[i % self->columns] - width(self->cells[i]) + 2), "");
        free(self->cells[i]);
    }
    free(widest);
    free(self->cells);
    *self = (struct cli_table){.columns = self->columns};
}

/* --- values ------------------------------------------------------------------------------------------------------ */

void cli_base64_encode(const void *data, size_t size, struct bytes *out)
{
    cli_must_status(bytes_reserve(out, BASE64_TEXT_BYTES(size)));
    out->size += base64_encode(BASE64_PADDED, data, size, (char *)out->data + out->size);
}

bool cli_base64_decode(const char *text, struct bytes *out)
{
    size_t length = strlen(text), size = 0;
    cli_must_status(bytes_reserve(out, length * 3 / 4 + 1));
    const bool good = base64_decode(BASE64_LENIENT, text, length, out->data + out->size, &size);
    out->size += size;
    return good;
}

bool cli_read_up_to(const struct cli_common *common, const char *path, uint64_t limit, struct bytes *out)
{
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "rb");
    if (file == NULL) {
        cli_complain(common, "%s cannot be read: %s", path, strerror(errno));
        return false;
    }
    struct stat about;
    bool good =
        fstat(fileno(file), &about) != 0 || !S_ISREG(about.st_mode) || about.st_size - ftello(file) <= (off_t)limit;
    for (size_t got = 1; good && got > 0;) {
        cli_must_status(bytes_reserve(out, 1u << 16));
        errno = 0;
        got = fread(out->data + out->size, 1, 1u << 16, file);
        out->size += got;
        good = out->size <= limit;
    }
    if (!good) {
        cli_complain(common, "%s is too large: this command reads at most %llu MiB (%llu bytes)",
                     file == stdin ? "the input" : path, (unsigned long long)limit >> 20, (unsigned long long)limit);
    } else if (ferror(file)) {
        cli_complain(common, "%s cannot be read: %s", path, strerror(errno));
        good = false;
    }
    if (file != stdin)
        fclose(file);
    return good;
}

bool cli_read_file(const struct cli_common *common, const char *path, struct bytes *out)
{
    return cli_read_up_to(common, path, WIRE_VALUE_BYTES_MAX, out);
}
