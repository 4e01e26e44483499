/* The syntax of a site file: one YAML document within limits, whose references to variables are marked. */
#ifndef CLI_APPLY_SOURCE_H
#define CLI_APPLY_SOURCE_H

#include <yaml.h>

#include "cli/common/cli.h"

#define SOURCE_BYTES_MAX (1U << 20)
#define SOURCE_DEPTH_MAX 32U
/* In the document, ${NAME} is NAME between two of these. YAML would take its braces for those of a mapping. */
#define SOURCE_MARK       "\xef\xb7\x90" /* U+FDD0, a noncharacter */
#define SOURCE_MARK_BYTES (sizeof(SOURCE_MARK) - 1)

struct source_error {
    size_t line; /* from 1 */
    char text[512];
};
/* Returns false. */
bool source_fail(struct source_error *error, size_t line, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Converts UTF-16 to UTF-8, and drops a byte order mark. False: it is not text in either encoding. */
bool source_decode(struct bytes *text, struct source_error *error);
/* Decodes `text` in place. After success, the caller deletes the document, whose root is a mapping. */
bool source_parse(struct bytes *text, yaml_document_t *out, struct source_error *error);
/* The length of the variable's name with which the text begins, or 0. */
size_t source_name_length(const char *text);
/* `names` are separated by ", ". */
bool source_is_among(const char *name, const char *names);

#endif
