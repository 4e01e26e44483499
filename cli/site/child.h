/* Child processes of a program without threads. */
#ifndef CLI_SITE_CHILD_H
#define CLI_SITE_CHILD_H

#include <sys/types.h>

#include "cli/common/cli.h"

/* Like fork. The child has a process group of its own, no input, and no blocked signal. It ignores SIGHUP, and gets
 * SIGTERM when this process ends. */
pid_t child_fork(void);
/* The same. With `capture`, the file `*output` collects what the child prints; otherwise it is -1. */
pid_t child_fork_captured(bool capture, int *output);
/* Logs and closes what it has collected. */
void child_log_output(int *output, const char *component, bool failed);
/* A list of texts as an argument vector that lasts until the process exits. */
char **child_argv(const json_t *texts);
/* Changes to the folder of a file. False after a complaint. */
bool child_enter_folder_of(const struct cli_common *common, const char *path);

/* An unnamed file in memory that holds these bytes, and that a child keeps across exec. */
int child_memory_file(const void *data, size_t size);
/* Appends all of such a file. */
void child_read_file(int fd, struct bytes *out);

#endif
