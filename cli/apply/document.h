/* A site file as JSON, with its variables replaced, and with the line of each member. */
#ifndef CLI_APPLY_DOCUMENT_H
#define CLI_APPLY_DOCUMENT_H

#include "cli/apply/source.h"

/* These sections give command lines, so their scalars stay texts, as they were typed. */
#define DOCUMENT_SERVICE_SECTIONS "cameras, mqtt, backups"

#define DOCUMENT_MESSAGES_MAX 100U /* errors, and as many warnings */

/* Zero-initialize it. */
struct document {
    /* Reads the file of a secret. */
    bool (*read_secret)(void *arg, const char *path, struct bytes *out, struct source_error *error);
    void *arg;
    json_t *sections; /* without variables, secrets and x-*. NULL: the file could not be read to its end */
    json_t *secrets;  /* a list of their texts, and of what shows of them once they are escaped */
    json_t *messages; /* maps "LINE: TEXT" of each error and warning to its line. The caller may clear it */
    json_t *naming;   /* the given variables on which the names of entries depend, with their values */

    /* Private. A variable is a text, {"plain": TEXT} if it had no quotes, {"value": COLLECTION, "texts": COLLECTION},
     * or false after an error. */
    json_t *given, *variables;
    json_t *origins, *used; /* the given variables behind each variable, and behind the text that is being read */
    json_t *lines;
    yaml_document_t yaml;
    size_t bytes, failures, errors, warnings;
    bool stopped;
    struct source_error error; /* not yet among the messages */
};

/* These two replace the values of the site file's variables, from NAME=VALUE or from a YAML mapping. The first returns
 * false if it is not of that form, in UTF-8 and with a value. */
bool document_set_variable(struct document *self, const char *assignment);
bool document_read_variables(struct document *self, struct bytes *text);
/* Goes on after an error where it can. Returns false if there was one. */
bool document_read(struct document *self, struct bytes *text);
void document_deinit(struct document *self);

/* The line of an object's member, or of a list's item by its index in decimal. 0: it is not from the site file. */
size_t document_line(const struct document *self, const json_t *parent, const char *name);
/* Is an error in this member among the messages? Then parts of its value are missing. */
bool document_is_broken(const struct document *self, const json_t *parent, const char *name);

#endif
