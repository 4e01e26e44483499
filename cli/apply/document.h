/* A site file as JSON, with its variables replaced, and with the line of each member. */
#ifndef CLI_APPLY_DOCUMENT_H
#define CLI_APPLY_DOCUMENT_H

#include "cli/apply/source.h"

/* These sections give command lines, so their scalars stay texts, as they were typed. */
#define DOCUMENT_SERVICE_SECTIONS "cameras, mqtt, backups"

/* Zero-initialize it. A function that returns false has set `error`. */
struct document {
    /* Reads the file of a secret. */
    bool (*read_secret)(void *arg, const char *path, struct bytes *out, struct source_error *error);
    void *arg;
    json_t *sections; /* without variables, secrets and x-* */
    json_t *secrets;  /* a list of their texts, and of what shows of them once they are escaped */
    struct source_error error;

    /* Private. */
    json_t *given, *variables; /* by name: a text, or {"plain": TEXT} if it had no quotes, or {"value": COLLECTION} */
    json_t *lines;
    yaml_document_t yaml;
    size_t bytes;
};

/* These two replace the values of the site file's variables, from NAME=VALUE or from a YAML mapping. */
bool document_set_variable(struct document *self, const char *assignment);
bool document_read_variables(struct document *self, struct bytes *text);
bool document_read(struct document *self, struct bytes *text);
void document_deinit(struct document *self);

/* The line of an object's member, or of a list's item by its index in decimal. 0: it is not from the site file. */
size_t document_line(const struct document *self, const json_t *parent, const char *name);

#endif
