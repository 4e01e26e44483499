#include "cli/doctor/report.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "core/base/panic.h"
#include "core/base/text.h"

#define COLUMNS 120
#define INDENT  26

static const char *const status_names[] = {"ok", "note", "skipped", "warning", "failure"};

/* Paths and server messages can hold any bytes. The result is one line of UTF-8. */
__attribute__((format(printf, 1, 0))) static char *format_text(const char *format, va_list arguments)
{
    char *text = NULL;
    if (vasprintf(&text, format, arguments) < 0)
        return cli_must(NULL);
    for (char *at = text; *at != '\0';) {
        size_t size = 1;
        while (size <= 4 && !text_utf8_valid(at, strnlen(at, size)))
            size++;
        if (size > 4 || (unsigned char)*at < ' ') {
            *at = '?';
            size = 1;
        }
        at += size;
    }
    return text;
}

static void append(struct findings *self, struct finding finding)
{
    self->items = cli_must(reallocarray(self->items, self->count + 1, sizeof(*self->items)));
    self->items[self->count++] = finding;
}

void findings_add(struct findings *self, enum finding_status status, const char *check, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    append(self, (struct finding){status, self->scope, check, format_text(format, arguments), NULL});
    va_end(arguments);
}

void findings_advise(struct findings *self, const char *format, ...)
{
    ASSERT(self->count > 0 && self->items[self->count - 1].action == NULL);
    va_list arguments;
    va_start(arguments, format);
    self->items[self->count - 1].action = format_text(format, arguments);
    va_end(arguments);
}

void findings_pass(struct findings *self, const char *check, const char *format, ...)
{
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->items[i].check, check) == 0)
            return;
    va_list arguments;
    va_start(arguments, format);
    append(self, (struct finding){FINDING_OK, self->scope, check, format_text(format, arguments), NULL});
    va_end(arguments);
}

void findings_take(struct findings *self, struct findings *other)
{
    for (size_t i = 0; i < other->count; i++)
        append(self, other->items[i]);
    other->count = 0;
    findings_deinit(other);
}

size_t findings_count(const struct findings *self, enum finding_status status)
{
    size_t count = 0;
    for (size_t i = 0; i < self->count; i++)
        count += self->items[i].status == status;
    return count;
}

/* The length of the next line. It ends at a space, but not inside a `command`, which people copy. */
static size_t line_length(const char *text, size_t width)
{
    size_t end = 0;
    bool in_command = false;
    for (size_t i = 0; end == 0 || i <= width; i++) {
        if (text[i] == '\0')
            return i;
        in_command ^= text[i] == '`';
        if (text[i] == ' ' && !in_command)
            end = i;
    }
    return end;
}

/* The cursor is at column `indent`. */
static void print_wrapped(const char *text, int indent)
{
    for (;;) {
        const size_t length = line_length(text, (size_t)(COLUMNS - indent));
        cli_print_line(stdout, text, length);
        putchar('\n');
        if (text[length] == '\0')
            return;
        text += length + 1;
        printf("%*s", indent, "");
    }
}

static void print_text(const struct findings *self)
{
    for (size_t i = 0; i < self->count; i++) {
        const struct finding *finding = &self->items[i];
        if (i == 0 || strcmp(finding->scope, self->items[i - 1].scope) != 0)
            cli_printf(stdout, "%s%s\n", i == 0 ? "" : "\n", finding->scope);
        printf("  %-8s %-*s", finding->status == FINDING_FAILURE ? "FAILURE" : status_names[finding->status],
               INDENT - 11, finding->check);
        print_wrapped(finding->message, INDENT);
        if (finding->action != NULL) {
            printf("%*s-> ", INDENT, "");
            print_wrapped(finding->action, INDENT + 3);
        }
    }
    const size_t failures = findings_count(self, FINDING_FAILURE), warnings = findings_count(self, FINDING_WARNING);
    printf("\n%zu failure%s, %zu warning%s, %zu skipped\n", failures, failures == 1 ? "" : "s", warnings,
           warnings == 1 ? "" : "s", findings_count(self, FINDING_SKIPPED));
}

void findings_print(const struct findings *self, bool json)
{
    if (!json)
        print_text(self);
    for (size_t i = 0; json && i < self->count; i++) {
        const struct finding *finding = &self->items[i];
        json_t *line =
            cli_must(json_pack("{s:s, s:s, s:s, s:s, s:s*}", "scope", finding->scope, "check", finding->check, "status",
                               status_names[finding->status], "message", finding->message, "action", finding->action));
        cli_print_json(line);
        json_decref(line);
    }
}

void findings_deinit(struct findings *self)
{
    for (size_t i = 0; i < self->count; i++) {
        free(self->items[i].message);
        free(self->items[i].action);
    }
    free(self->items);
    *self = (struct findings){0};
}
