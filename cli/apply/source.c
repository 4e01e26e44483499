#include "cli/apply/source.h"

#include <ctype.h>
#include <stdarg.h>

#include "core/base/text.h"
#include "core/base/text_file.h"

#define ANCHORS_MAX    256U
#define DIRECTIVES_MAX 256U

bool source_fail(struct source_error *error, size_t line, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(error->text, sizeof(error->text), format, arguments);
    va_end(arguments);
    error->line = line;
    return false;
}

bool source_is_among(const char *name, const char *names)
{
    for (size_t size; *names != '\0'; names += size + strspn(names + size, ", ")) {
        size = strcspn(names, ",");
        if (size == strlen(name) && memcmp(name, names, size) == 0)
            return true;
    }
    return false;
}

size_t source_name_length(const char *text)
{
    return strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-");
}

static size_t line_at(const struct bytes *text, size_t offset)
{
    size_t line = 1;
    for (size_t i = 0; i < offset && i < text->size; i++)
        line += text->data[i] == '\n';
    return line;
}

bool source_decode(struct bytes *text, struct source_error *error)
{
    const char *why = text_file_decode(text);
    if (why != NULL)
        return source_fail(error, line_at(text, text->size), "%s", why);
    const char *all = cli_text(text);
    for (size_t at = 0, size = 0; at < text->size; at += size + 1) {
        size = strcspn(all + at, "\n");
        if (!text_utf8_valid(all + at, size))
            return source_fail(error, line_at(text, at), "this is not text in UTF-8; save the file in that encoding");
    }
    return true;
}

/* A malformed reference gets one mark, and is refused unless it is in a comment. */
static void mark_references(const char *text, struct bytes *out)
{
    while (*text != '\0') {
        const bool opens = strncmp(text, "${", 2) == 0;
        const size_t size = opens ? source_name_length(text + 2) : 0;
        if (strncmp(text, "$${", 3) == 0) {
            cli_must_status(bytes_append(out, "${", 2));
            text += 3;
        } else if (size > 0 && text[2 + size] == '}') {
            cli_must_status(bytes_printf(out, SOURCE_MARK "%.*s" SOURCE_MARK, (int)size, text + 2));
            text += size + 3;
        } else {
            if (opens)
                cli_must_status(bytes_append(out, SOURCE_MARK, SOURCE_MARK_BYTES));
            cli_must_status(bytes_append(out, text++, 1));
        }
    }
}

static void parser_init(yaml_parser_t *parser, struct bytes *text)
{
    if (!yaml_parser_initialize(parser))
        cli_must(NULL);
    yaml_parser_set_input_string(parser, (const unsigned char *)cli_text(text), text->size);
}

/* YAML joins a line whose colon has a no-break space with the next one that is not blank or a comment, and fails there.
 * Returns the number of such a line, or 0. */
static size_t find_no_break_space(const struct bytes *text, size_t failed_line)
{
    const char *at = (const char *)text->data, *const end = at + text->size;
    size_t found = 0;
    for (size_t line = 1; line <= failed_line && at < end; line++) {
        const size_t size = strcspn(at, "\n");
        const bool has_content = strchr("#\r\n", at[strspn(at, " ")]) == NULL;
        if (has_content && memmem(at, size, ":\u00a0", 3) != NULL)
            found = line;
        else if (has_content && line < failed_line)
            found = 0;
        at += size + 1;
    }
    return found;
}

static bool syntax_error(const yaml_parser_t *parser, const struct bytes *text, struct source_error *error)
{
    if (parser->error == YAML_MEMORY_ERROR)
        cli_must(NULL);
    if (parser->error == YAML_READER_ERROR)
        return source_fail(error, line_at(text, parser->problem_offset), "invalid YAML: %s", parser->problem);
    const size_t line = parser->problem_mark.line + 1;
    if (parser->error == YAML_SCANNER_ERROR && parser->unread > 0 && *parser->buffer.pointer == '\t')
        return source_fail(error, line, "invalid YAML: indent with spaces, not with tabs");
    if (parser->error == YAML_SCANNER_ERROR && parser->unread > 0 && *parser->buffer.pointer == '`')
        return source_fail(error, line, "invalid YAML: remove the backticks, or put the text in quotes");
    const size_t space_line = find_no_break_space(text, line);
    if (space_line != 0)
        return source_fail(error, space_line, "invalid YAML: replace the no-break space after the colon");
    if (parser->context == NULL)
        return source_fail(error, line, "invalid YAML: %s", parser->problem);
    return source_fail(error, line, "invalid YAML: %s (%s at line %zu)", parser->problem, parser->context,
                       parser->context_mark.line + 1);
}

struct counts {
    size_t depth, anchors, roots;
};

static const char *event_error(const yaml_event_t *event, struct counts *counts)
{
    const bool opens = event->type == YAML_MAPPING_START_EVENT || event->type == YAML_SEQUENCE_START_EVENT;
    counts->depth -= event->type == YAML_MAPPING_END_EVENT || event->type == YAML_SEQUENCE_END_EVENT;
    if (!opens && event->type != YAML_SCALAR_EVENT)
        return NULL;
    if (counts->depth == 0 && counts->roots++ > 0 && (opens || event->data.scalar.length > 0))
        return "expected one YAML document; remove the --- above this line";
    /* All three kinds of node begin with these two members. */
    if (event->data.scalar.tag != NULL)
        return "YAML tags are not supported; put quotes around a text that begins with !";
    if (event->data.scalar.anchor != NULL && ++counts->anchors > ANCHORS_MAX)
        return "the file has more than 256 anchors";
    return opens && ++counts->depth > SOURCE_DEPTH_MAX ? "this is nested more than 32 levels deep" : NULL;
}

/* libyaml compares all %TAG directives with each other before it reports the first. A directive follows a line break,
 * which is a control character or ends in a byte above 127. */
static bool check_directives(struct bytes *text, struct source_error *error)
{
    const char *all = cli_text(text);
    size_t count = 0;
    for (const char *at = all; (at = strstr(at, "%TAG")) != NULL; at++)
        if ((at == all || !isprint((unsigned char)at[-1])) && ++count > DIRECTIVES_MAX)
            return source_fail(error, line_at(text, (size_t)(at - all)),
                               "the file has more than 256 %%TAG lines; remove them, since tags are not supported");
    return true;
}

/* libyaml's time grows with the square of the depth and of the anchors, so those are limited before it loads a file. */
static bool check_limits(struct bytes *text, struct source_error *error)
{
    yaml_parser_t parser;
    struct counts counts = {0};
    bool good = true;
    parser_init(&parser, text);
    for (bool ended = false; good && !ended;) {
        yaml_event_t event;
        good = yaml_parser_parse(&parser, &event) || syntax_error(&parser, text, error);
        if (!good)
            break;
        const char *why = event_error(&event, &counts);
        good = why == NULL || source_fail(error, event.start_mark.line + 1, "%s", why);
        ended = event.type == YAML_STREAM_END_EVENT;
        yaml_event_delete(&event);
    }
    yaml_parser_delete(&parser);
    return good;
}

bool source_parse(struct bytes *text, yaml_document_t *out, struct source_error *error)
{
    struct bytes marked = {0};
    yaml_parser_t parser;
    if (!source_decode(text, error) || !check_directives(text, error))
        return false;
    mark_references(cli_text(text), &marked);
    parser_init(&parser, &marked);
    bool good =
        check_limits(&marked, error) && (yaml_parser_load(&parser, out) || syntax_error(&parser, &marked, error));
    const yaml_node_t *root = good ? yaml_document_get_root_node(out) : NULL;
    if (good && (root == NULL || root->type != YAML_MAPPING_NODE)) {
        good =
            source_fail(error, root != NULL ? root->start_mark.line + 1 : 1, "expected lines of the form NAME: VALUE");
        yaml_document_delete(out);
    }
    yaml_parser_delete(&parser);
    bytes_free(&marked);
    return good;
}
