/* An output file gets its name only when it is complete. Until then it can take many GiB under a temporary one. */
#ifndef CLI_PARTIAL_H
#define CLI_PARTIAL_H

/* If SIGINT, SIGTERM or SIGHUP ends the process, `path` is deleted first. It is borrowed until the next call; NULL
 * guards nothing. */
void partial_guard(const char *path);

#endif
