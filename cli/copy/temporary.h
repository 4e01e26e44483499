/* Files and links that get their name only when they are complete. Any thread may have one at a time. */
#ifndef CLI_COPY_TEMPORARY_H
#define CLI_COPY_TEMPORARY_H

struct temporary {
    int folder; /* borrowed */
    int file;   /* open for writing; -1 for a link */
    char name[32];
    struct temporary *next;
};

/* Makes SIGINT, SIGTERM and SIGHUP delete all temporary files before they end the process. Call it before any other
 * thread starts. */
void temporary_guard(void);

/* These return 0 or an errno value. */

/* Creates an empty file in `folder`, or a symbolic link if `link_target` is not NULL. */
int temporary_init(struct temporary *self, int folder, const char *link_target);
/* Closes it and renames it to `name`. It is deleted instead if `name` is NULL or a step fails. */
int temporary_deinit(struct temporary *self, const char *name);

#endif
