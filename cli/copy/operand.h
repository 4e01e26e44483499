/* A SOURCE or TARGET as the user typed it. */
#ifndef CLI_COPY_OPERAND_H
#define CLI_COPY_OPERAND_H

#include <stdbool.h>

struct operand {
    const char *typed; /* borrowed */
    bool in_store;
    char *path; /* a local path as typed; or a key without empty and "." segments, "" for the top of the store */
    char *name; /* the last segment; NULL if the operand stands for a folder's contents, as "a/." does */
    bool slash; /* it can only be a folder, as "a/" and "a/." */
};

/* Returns NULL, or why the text is no operand. Call operand_deinit in both cases. */
const char *operand_init(struct operand *self, const char *typed);
void operand_deinit(struct operand *self);

/* What follows the last slash; borrowed. */
const char *path_last(const char *path);
/* What precedes the last slash, on the heap: "" if there is none, and "/" for a name at the root. */
char *path_parent(const char *path);
/* Returns NULL, or why a store cannot have this key. */
const char *path_key_error(const char *key);

#endif
