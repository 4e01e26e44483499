/* How many files and connections this process may have open, and syncing files. Any thread may call. */
#ifndef BASE_FILES_H
#define BASE_FILES_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

/* As many as the system allows, for this process and those that it starts. Where it refuses, the limit stays. */
void files_raise_limit(void);
/* What a store may keep open: a quarter of the limit, and 65,536 at most. */
uint32_t files_for_store(void);
/* How many shared values may exist, with up to two descriptors each: a sixteenth of the limit, and 2,048 at most. */
uint32_t files_for_values(void);
/* What is left for clients' connections beside links and logs, and beside a store where this process has one. */
uint32_t files_for_connections(bool with_store);
/* Makes the creations, renames and removals in a directory durable. False: errno says why not. */
bool files_sync_directory(const char *path);
/* Waits for the file's writes that are under way, and starts the others. False: errno says why not; a later sync no
 * longer reports that error. */
bool files_write_behind(int fd);
/* The path of this program, also after an upgrade has replaced its file. False: errno says why not. */
bool files_own_program(char out[PATH_MAX]);

#endif
