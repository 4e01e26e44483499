/* Site files: a refusal has a line and a reason, and an accepted file reads the same when it is written as JSON. */
#include "cli/apply/document.h"
#include "core/base/panic.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool read_secret(void *arg, const char *path, struct bytes *out, struct source_error *error)
{
    (void)arg;
    cli_must_status(bytes_printf(out, "%s\n", path + 1));
    return path[0] != '/' || source_fail(error, 1, "no such file");
}

static json_t *read_as(bool (*read)(struct document *, struct bytes *), const void *data, size_t size)
{
    struct document document = {.read_secret = read_secret};
    struct bytes text = {0};
    cli_must_status(bytes_append(&text, data, size));
    const bool good = read(&document, &text);
    const char *message;
    json_t *line;
    ASSERT(good || json_object_size(document.messages) > 0);
    json_object_foreach(document.messages, message, line)
    {
        ASSERT(json_integer_value(line) >= 1 && (size_t)json_integer_value(line) <= size + 2 && *message != '\0');
    }
    json_t *sections = good ? json_incref(document.sections) : NULL;
    document_deinit(&document);
    bytes_free(&text);
    return sections;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    (void)read_as(document_read_variables, data, size);
    json_auto_t *sections = read_as(document_read, data, size);
    if (sections == NULL)
        return 0;
    char *text = cli_must(json_dumps(sections, JSON_ENSURE_ASCII));
    /* libyaml refuses some JSON, such as long names and surrogate pairs. */
    json_auto_t *again = strstr(text, "${") == NULL ? read_as(document_read, text, strlen(text)) : NULL;
    ASSERT(again == NULL || json_equal(sections, again));
    free(text);
    return 0;
}
